// Tests that `getOrSetMany` matches each key with its own value, in whatever form and order the loader
// returns them, and that batches of several windows behave like small ones.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { BatchStores, lanesMax } from '../../../dist/client/cache/loading/batch-stores.js'
import { expectRefused, openShared, openSmall } from '../helpers.js'

const cluster = await openShared()

const rows = [
  { id: 1, name: 'Ann' },
  { id: 2, name: 'Bob' },
  { id: 3, name: 'Cyd' },
]
/** Behaves like a database query: rows are returned in table order, and unknown ids are omitted. */
const find = (ids: readonly string[]) => rows.filter(({ id }) => ids.includes(String(id)))

test.each([
  ['a Map', (ids: readonly string[]) => new Map(find(ids).map((row) => [row.id, row]))],
  ['an object', (ids: readonly string[]) => Object.fromEntries(find(ids).map((row) => [row.id, row]))],
])('values returned as %s are matched with their keys', async (form, load) => {
  const cache = cluster.cache<object>(`users-of-${form.slice(-3)}`)
  expect(await cache.getOrSetMany(['3', '1'], load)).toEqual([rows[2], rows[0]])
  // On a busy machine, the values may be stored shortly after the call returns.
  const found = () => Promise.all(['1', '3'].map((key) => cache.get(key)))
  await expect.poll(found).toEqual([rows[0], rows[2]])
  // Only the key without a value fails. The other keys are still stored.
  const { message } = await expectRefused(
    () => cache.getOrSetMany(['constructor', '2'], load),
    'loader-empty',
  )
  expect(message).toContain('"constructor"')
  expect(await cache.getOrSet('2', () => ({ name: 'loaded again' }))).toEqual(rows[1])
})

test('an array must have a value for each key', async () => {
  const cache = cluster.cache('users')
  expect(await cache.getOrSetMany(['1', '2'], find)).toEqual([rows[0], rows[1]])
  const { message } = await expectRefused(() => cache.getOrSetMany(['3', '4'], find), 'loader-empty')
  expect(message).toContain('return a Map')
  await expectRefused(() => cache.getOrSetMany(['5'], () => 'text' as never), 'loader-empty')
})

const keysOf = (length: number) => Array.from({ length }, (_, at) => `k${at}`)

test('the largest batch calls its loader once, and keeps every value that was not changed meanwhile', async () => {
  const roomy = await openSmall({ nodes: 1, memory: 128 * 1024 * 1024 })
  const cache = roomy.cache('warm', { timeout: 120_000 })
  const keys = keysOf(limits.batchKeysMax)
  const load = vi.fn(async (missing: readonly string[]) => {
    await Promise.all([cache.delete('k99998'), cache.set('k99999', 'set')])
    return missing
  })
  expect((await cache.getOrSetMany(keys, load)).join() === keys.join()).toBe(true)
  expect(load.mock.calls.map(([missing]) => missing.join() === keys.join())).toEqual([true])
  const others = () => keys.filter((key) => cache.peek(key)?.value !== key).slice(0, 5)
  await expect.poll(others, { timeout: 30_000 }).toEqual(['k99998', 'k99999'])
}, 180_000)

test('overlapping batches of two cache objects load each key once', async () => {
  const keys = keysOf(600)
  const load = vi.fn((missing: readonly string[]) => missing)
  const lists = [keys, keys.toReversed()]
  expect(await Promise.all(lists.map((list) => cluster.cache('overlap').getOrSetMany(list, load)))).toEqual(
    lists,
  )
  expect(load.mock.calls.flatMap(([missing]) => missing).sort()).toEqual(keys.toSorted())
})

test.each(['aborted', 'loader-timeout'])(
  'a batch that fails with %s stops its loader and frees its keys',
  async (code) => {
    const cache = cluster.cache(code, { timeout: code === 'aborted' ? 60_000 : 20, retryAfter: 0 })
    const keys = keysOf(600)
    const controller = new AbortController()
    let given: AbortSignal | undefined
    const hang = (_keys: unknown, { signal }: { signal: AbortSignal }) => {
      given = signal
      if (code === 'aborted') controller.abort()
      return new Promise<never>(() => {})
    }
    await expect(cache.getOrSetMany(keys, hang, { signal: controller.signal })).rejects.toMatchObject({
      code,
    })
    await expect.poll(() => [given?.aborted, cache.stats().loadFailures]).toEqual([true, 600])
    await expect.poll(() => cache.getOrSetMany(keys, (missing) => missing)).toEqual(keys)
  },
)

test('a batch returns the values in grace when its patience ends, and stores the new ones later', async () => {
  const cache = cluster.cache('patient', { grace: 600_000, patience: 10 })
  const keys = keysOf(300)
  await Promise.all(keys.map((key) => cache.set(key, 'old')))
  await cache.clear('stale')
  const served: Promise<unknown[]> = cache.getOrSetMany(keys, (missing) => served.then(() => missing))
  expect(await served).toEqual(keys.map(() => 'old'))
  await expect.poll(() => keys.map((key) => cache.peek(key)?.value)).toEqual(keys)
})

test('a batch returns and stores all its values although its tier hangs', async () => {
  const set = vi.fn(() => new Promise<void>(() => {}))
  const cache = cluster.cache('hung-tier', { timeout: 60_000, tier: { get: async () => undefined, set } })
  const keys = keysOf(600)
  expect(await cache.getOrSetMany(keys, (missing) => missing)).toEqual(keys)
  await expect.poll(() => keys.map((key) => cache.peek(key)?.value)).toEqual(keys)
  expect(set).toHaveBeenCalledTimes(keys.length)
})

test('a batch never waits for its tier, waits only once for a hung node, and limits its writes', async () => {
  const stores = new BatchStores()
  const waits = () => Promise.race([stores.whenWritten().then(() => false), nextTurn(true)])
  let recover = () => {}
  const hung = new Promise<void>((resolve) => {
    recover = resolve
  })
  void stores.add((written) => {
    written()
    return hung
  })
  expect(await waits()).toBe(false)
  const write = vi.fn(() => hung)
  void stores.add(write)
  await stores.whenWritten()
  const later = Array.from({ length: lanesMax }, () => stores.add(write))
  expect(await waits()).toBe(false)
  expect(write).toHaveBeenCalledTimes(lanesMax - 1)
  recover()
  await Promise.all(later)
  expect(write).toHaveBeenCalledTimes(lanesMax + 1)
})

test('later calls join a batch that has not reached their keys yet', async () => {
  const keys = keysOf(3_000)
  const load = vi.fn((missing: readonly string[]) => missing)
  const cache = cluster.cache('prefetched')
  const last = keys.slice(-300)
  const results = await Promise.all([
    cache.getOrSetMany(keys, load),
    cache.getOrSetMany(['k2000'], load),
    cluster.cache('prefetched').getOrSet('k2001', () => 'alone'),
    ...last.map((key) => cache.getOrSet(key, () => 'alone')),
  ])
  expect(results).toEqual([keys, ['k2000'], 'k2001', ...last])
  expect(load).toHaveBeenCalledTimes(1)
})

test('a batch caches its rows as they were when the loader returned', async () => {
  const keys = keysOf(1_500)
  const row = { version: 1 }
  const values = await cluster.cache('snapshots').getOrSetMany(keys, (missing) => {
    setImmediate(() => row.version++)
    return new Map(missing.map((key) => [key, row]))
  })
  expect(values).toEqual(keys.map(() => ({ version: 1 })))
})
