// Tests the Redis tier with client options that change how commands are sent, or how replies are decoded.

import { Cluster as IoredisCluster, Redis } from 'ioredis'
import { createClient, createCluster, RESP_TYPES } from 'redis'
import { describe, expect, onTestFinished, test } from 'vitest'
import { redisTier } from '../../dist/adapters/redis.js'
import { commandsOf } from '../../dist/adapters/redis-tier/client.js'
import { confirmPrimaries } from '../../dist/adapters/redis-tier/topology.js'
import { hasRedis, startRedis, startRedisCluster } from './redis-servers.js'

const { path = '' } = hasRedis ? await startRedis() : {}
const [port = 0] = hasRedis ? await startRedisCluster() : []
const host = '127.0.0.1'
const { signal } = new AbortController()
const kept = { expiresAt: undefined, tags: ['tag'], isLoaded: false }

const ioredis = {
  enableAutoPipelining: true,
  protocol: 3,
  replyMapping: 'resp3',
} as const
const typeMapping = {
  [RESP_TYPES.BLOB_STRING]: Buffer,
  [RESP_TYPES.SIMPLE_STRING]: Buffer,
  [RESP_TYPES.NUMBER]: String,
  [RESP_TYPES.MAP]: Map,
}
const nodeRedis = { RESP: 3, commandOptions: { typeMapping }, clientSideCache: { ttl: 0 } } as const
const clients = {
  ioredis: () => new Redis(path, { ...ioredis, stringNumbers: true }),
  'an ioredis cluster': () =>
    new IoredisCluster([{ host, port }], { enableAutoPipelining: true, redisOptions: ioredis }),
  'node-redis': () => createClient({ socket: { path, tls: false }, ...nodeRedis }).connect(),
  'a node-redis cluster': () =>
    createCluster({ rootNodes: [{ socket: { host, port } }], ...nodeRedis }).connect(),
}

describe.skipIf(!hasRedis).each(Object.entries(clients))('the Redis tier on %s', (name, connect) => {
  async function open(prefix: string, process: string) {
    const client = await connect()
    const tier = redisTier<string>(client, { prefix, timeout: 30_000 })
    const changes: unknown[] = []
    const unwatch = tier.watch(
      // If two processes start the log at once, one reports the other's first entry, which names no tag.
      (change) => change.tags?.length === 0 || changes.push(change),
      () => {},
      process,
    )
    onTestFinished(() => {
      unwatch()
      return 'destroy' in client ? client.destroy() : client.disconnect()
    })
    return { tier, changes, redis: commandsOf(client) }
  }

  test('shares values and reports changes, whatever the batching and the reply types', async () => {
    const [here, there] = [await open(`${name} a:`, 'here'), await open(`${name} a:`, 'there')]
    expect(await there.tier.get('ann', signal)).toBeUndefined()
    await here.tier.set('ann', 'Oslo', kept, signal)
    expect((await there.tier.get('ann', signal))?.value).toBe('Oslo')
    // Keys and tags are reported independently, in either order.
    await expect.poll(() => there.changes, { timeout: 30_000 }).toEqual([{ keys: ['ann'] }])
    await here.tier.invalidate(['tag'], 'gone', signal)
    await expect
      .poll(() => there.changes, { timeout: 30_000 })
      .toEqual([{ keys: ['ann'] }, { tags: ['tag'], how: 'gone' }])
    await expect(confirmPrimaries(here.redis, 30_000)).resolves.toBeUndefined()
  })

  test("replaces another program's value of any type with a loaded one", async () => {
    const { tier, redis } = await open(`${name} b:`, 'here')
    for (const [command, ...args] of [
      ['HSET', 'a', 'b'],
      ['LPUSH', 'a'],
      ['SADD', 'a'],
      ['XADD', '*', 'a', 'b'],
    ]) {
      await redis.send([command], Buffer.from(`${name} b:${command}`), args)
      expect(await tier.get(command, signal)).toBeUndefined()
      await tier.set(command, 'loaded', { ...kept, isLoaded: true }, signal)
      expect((await tier.get(command, signal))?.value).toBe('loaded')
    }
  })
})
