// Tests the batches and cache calls that are in flight when their cluster closes.

import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import type { LoadMany } from '../../../dist/index.js'
import { Cluster } from '../../../dist/index.js'
import { folderOfFile } from '../../support/end-of-file.js'
import { expectRefused, small } from '../helpers.js'

const keys = Array.from({ length: 2_100 }, (_, at) => `k${at}`)

describe.each([
  ['an owned cluster', {}],
  ['a shared cluster', { shared: { lingerMs: 0 } }],
  ['a cluster behind a socket', { shared: { lingerMs: 0, memory: 'socket' } }],
] as const)('closing %s', (_name, options) => {
  async function open(dir: string) {
    const cluster = await Cluster.open({ ...small, nodes: 1, timeout: 60_000, dir, ...options })
    onTestFinished(() => cluster.close())
    const cache = cluster.cache<string>('pages', { keep: 'restart', ttl: 600_000 })
    return { cluster, cache, bucket: cluster.bucket('rows') }
  }

  test('finishes earlier batches and cache writes, and refuses later ones', async () => {
    const dir = folderOfFile('closing-')
    const { cluster, cache, bucket } = await open(dir)
    const hits = keys.slice(0, 300)
    await Promise.all([...hits, 'deleted', 'tagged'].map((key) => cache.set(key, key, { tags: [key] })))
    const written: string[] = []
    const tier = { get: async () => undefined, set: async (key: string) => void written.push(key) }
    const tiered = cluster.cache<string>('tiered', { tier: { ...tier, writes: { behind: 600_000 } } })
    const other = cluster.cache('other')
    const calls = [
      () => cache.getOrSetMany(hits, () => []),
      () => bucket.putMany(keys.map((key) => [key, 1])),
      () => bucket.deleteMany(keys.slice(1_000)),
      () => bucket.getMany(keys),
      () => cache.set('set', 'new'),
      () => cache.delete('deleted'),
      () => cache.invalidate('tagged', 'gone'),
      () => other.clear(),
      () => tiered.set('buffered', 'new'),
    ]
    const earlier = Promise.all([...calls.map((call) => call()), cluster.close()])
    await Promise.all([earlier, ...calls.map((call) => expectRefused(call, 'closed'))])
    expect([(await earlier)[0], written]).toEqual([hits, ['buffered']])

    const next = await open(dir)
    expect(await next.bucket.count()).toBe(1_000)
    const found = await Promise.all(['set', 'deleted', 'tagged'].map((key) => next.cache.get(key)))
    expect(found).toEqual(['new', undefined, undefined])
  })

  test('aborts the loaders, returns their values unstored, and gives up on one that hangs', async () => {
    const dir = folderOfFile('closing-')
    const { cluster, cache } = await open(dir)
    let started = 0
    const afterAbort =
      (end: () => unknown) =>
      async ({ signal }: LoadMany) => {
        started++
        await once(signal, 'abort')
        await setImmediate()
        return end() as string
      }
    const calls = [
      cache.getOrSet(
        'a',
        afterAbort(() => 'late'),
      ),
      cache.getOrSetMany(['b'], async (_keys, load) => [await afterAbort(() => 'late')(load)]),
      cache.getOrSet(
        'c',
        afterAbort(() => Promise.reject(new Error('aborted'))),
      ),
      cache.getOrSet(
        'd',
        afterAbort(() => cluster.close()),
      ),
    ].map((call) => call.catch(({ code }) => code))
    await expect.poll(() => started, { timeout: 30_000 }).toBe(4)
    await cluster.close()
    expect(await Promise.all(calls)).toEqual(['late', ['late'], 'closed', 'closed'])
    const names = ['a', 'b', 'c', 'd']
    expect(await (await open(dir)).cache.getOrSetMany(names, (missing) => missing)).toEqual(names)
  })
})
