// Two hosts concurrently load and change the same keys, with Redis as their tier. After each change, both
// converge on the new value.

import { Redis } from 'ioredis'
import { expect, onTestFinished, test } from 'vitest'
import { redisTier } from '../../dist/adapters/redis.js'
import { seededRandom } from '../../dist/base/random.js'
import { openSmall } from '../client/helpers.js'
import { runs } from '../support/runs.js'
import { hasRedis, startRedis } from './redis-servers.js'

const keys = Array.from({ length: 12 }, (_, i) => `key${i}`)
const readersEach = 4
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

test.skipIf(!hasRedis)(
  'no host keeps a value that another host has replaced',
  async () => {
    const { path } = await startRedis()
    const hosts = await Promise.all(
      [0, 1].map(async () => {
        const cluster = await openSmall()
        const client = new Redis(path)
        onTestFinished(() => client.disconnect())
        const tier = redisTier<number>(client, { prefix: 'raced:', timeout: 30_000 })
        return cluster.cache<number>('raced', { ttl: 600_000, tier })
      }),
    )
    const random = seededRandom(1)
    const draw = <T>(from: readonly T[]) => from[Math.floor(random() * from.length)] as T
    const origin = new Map(keys.map((key) => [key, 0]))
    const read = (cache: (typeof hosts)[0], key: string) =>
      cache.getOrSet(key, async ({ keep }) => {
        const value = origin.get(key) as number
        keep({ tags: [key] })
        await pause(random() * 6)
        return value
      })

    const readAll = (key: string) => Promise.all(hosts.map((cache) => read(cache, key)))

    let isOver = false
    const readers = hosts.flatMap((cache) =>
      Array.from({ length: readersEach }, async () => {
        for (; !isOver; await pause(random() * 2)) await read(cache, draw(keys))
      }),
    )
    // Change each key sequentially, since the cache cannot know the order of two concurrent changes.
    const changes = keys.map(async (key) => {
      for (let value = 1; value <= runs(400); value++) {
        await pause(random() * 20)
        origin.set(key, value)
        const cache = draw(hosts)
        await draw([
          () => cache.delete(key),
          () => cache.set(key, value, { tags: [key] }),
          () => cache.invalidate(key, 'gone'),
        ])()
        await expect.poll(() => readAll(key), { interval: 5, timeout: 10_000 }).toEqual([value, value])
      }
    })
    await Promise.all(changes)
    isOver = true
    await Promise.all(readers)
  },
  600_000,
)
