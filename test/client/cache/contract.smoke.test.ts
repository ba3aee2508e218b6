// Tests the rows of "Cache calls" in docs/reference/guarantees.md, and the reasons for which an entry may
// leave.

import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as pause } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { holderOf, sharedDirectory } from '../../processes/members.js'
import { folderOfFile } from '../../support/end-of-file.js'
import { openSmall } from '../helpers.js'

const MiB = 1024 * 1024
const large = 'x'.repeat(300_000)
const keysOf = (count: number, name = 'key') => Array.from({ length: count }, (_, at) => `${name} ${at}`)
const found = async (cache, keys: string[]) => (await cache.getMany(keys)).filter(Boolean).length

/** Opens one node that stays down once `kill` has returned. */
async function openOne(options = {}) {
  const cluster = await openSmall({ threads: 0, nodes: 1, memory: 8 * MiB, ...options })
  const kill = async () => {
    const { exited } = cluster.machine.incarnations.get(1)
    cluster.faults.kill(1, 600_000)
    await exited
  }
  return { cluster, kill }
}

describe.concurrent('beside a paused node', () => {
  test.for(['process', 'restart'] as const)(
    'a set by message replaces a value in the front, with keep %s',
    async (keep, { expect, onTestFinished }) => {
      const options = { nodes: 1, threads: 1, partitions: 8, timeout: 60_000, log: () => {} }
      const cluster = await Cluster.open({ ...options, dir: folderOfFile('contract-') })
      onTestFinished(() => cluster.close())
      await cluster.cache('pages').set('warm', large)
      await cluster.faults.stall(1, 800)
      await cluster.cache('pages').set('home', 'old')
      const cache = cluster.cache('pages', { keep })
      await cache.set('home', large)
      // A miss is allowed if the machine is so busy that the node counts as stuck.
      expect(await cache.get('home')).not.toBe('old')
    },
  )
})

test('reads do not wait for a node that is down, and overwrites beside it spare the other entries', async () => {
  const { cluster, kill } = await openOne()
  const cache = cluster.cache<string>('pages', { ttl: 600_000 })
  const [untouched, replaced] = [keysOf(1_000, 'untouched'), keysOf(4_000)]
  await Promise.all([...untouched, ...replaced].map((key) => cache.set(key, 'old')))
  await cluster.storedBucket('@cache:pages', {}).count()
  await kill()
  await Promise.all(replaced.map((key) => cache.set(key, 'new'.repeat(2_000))))
  for (let round = 0; round < 300; round++) await cache.set('hot', `${round}`)
  expect(cache.stats().skippedRequests).toBeGreaterThan(2_000)
  expect(cache.context.tables.invalidations.hasKeys).toBe(false)
  expect(await found(cache, untouched)).toBe(untouched.length)
  expect((await cache.getMany([...replaced, 'hot'])).filter((value) => value === 'old')).toEqual([])
  expect([cache.peek('untouched 1')?.value, await cache.has('hot')]).toEqual(['old', false])
  expect(await cache.getOrSet('missing', () => 'loaded')).toBe('loaded')
})

test('a burst that exceeds the front is stored whole', async () => {
  const { cluster } = await openOne({ memory: 64 * MiB })
  const cache = cluster.cache<string>('pages', { ttl: 600_000 })
  const keys = keysOf(250)
  await Promise.all(keys.map((key) => cache.set(key, 'x'.repeat(100_000))))
  expect([await found(cache, keys), cache.stats().skippedRequests]).toEqual([keys.length, 0])
})

test('a set that is retried does not overtake a later delete', async () => {
  const { cluster } = await openOne({ dir: folderOfFile('contract-'), timeout: 60_000 })
  const cache = cluster.cache<string>('pages', { keep: 'restart' })
  await cache.set('warm', 'value')
  const keys = keysOf(60)
  cluster.faults.kill(1)
  const setAndDelete = async (key: string, at: number) => {
    const set = cache.set(key, 'value')
    await pause(at % 30)
    await Promise.all([set, cache.delete(key)])
  }
  await Promise.all(keys.map(setAndDelete))
  expect(await found(cache, keys)).toBe(0)
})

test('changes keep their order in a tier whose calls take different times', async () => {
  const { cluster } = await openOne()
  const stored = new Map<string, string>()
  const tier = {
    get: async (key: string) => (stored.has(key) ? { value: stored.get(key) } : undefined),
    set: (key: string, value: string) => pause(20).then(() => void stored.set(key, value)),
    delete: async (key: string) => void stored.delete(key),
    invalidate: async () => stored.clear(),
  }
  const cache = cluster.cache<string>('pages', { tier })
  await Promise.all([cache.set('a', 'old'), cache.delete('a')])
  await Promise.all([cache.set('b', 'old', { tags: ['tag'] }), cache.invalidate('tag', 'gone')])
  await Promise.all([cache.delete('c'), cache.set('c', 'old'), cache.set('c', 'new')])
  expect(await cache.getMany(['a', 'b', 'c'])).toEqual([undefined, undefined, 'new'])
  expect([...stored]).toEqual([['c', 'new']])
})

test('a tier may take longer than the timeout, and may itself start a change of the key that it is storing', async () => {
  const { cluster } = await openOne({ timeout: 50 })
  const request = new AsyncLocalStorage<string>()
  const written: unknown[] = []
  const hooks: Promise<boolean>[] = []
  const set = async (key: string, value: { text: string }) => {
    if (key === 'hooked') hooks.push(cache.delete(key))
    await pause(100)
    written.push([value.text, request.getStore()])
  }
  const cache = cluster.cache('pages', { tier: { get: async () => undefined, set } })
  const reused = { text: 'second' }
  const calls = [
    request.run('a', () => cache.set('key', { text: 'first' })),
    request.run('b', () => cache.set('key', reused)),
  ]
  reused.text = 'changed'
  await Promise.all(calls)
  request.disable()
  expect(written).toEqual([
    ['first', 'a'],
    ['second', 'b'],
  ])
  await cache.set('hooked', { text: 'third' })
  await Promise.all(hooks)
  expect(await cache.getMany(['key', 'hooked'])).toEqual([{ text: 'second' }, undefined])
})

test('a change behind a load that cannot finish its write ends at its timeout', async () => {
  const { cluster } = await openOne({ timeout: 200 })
  const cache = cluster.cache<string>('pages')
  const { entries } = cache.context
  let store = () => {}
  const write = entries.write.bind(entries)
  vi.spyOn(entries, 'writeToFront').mockReturnValueOnce(false).mockReturnValueOnce(false)
  vi.spyOn(entries, 'write').mockImplementationOnce(
    (...entry) =>
      new Promise((resolve) => {
        store = () => resolve(write(...entry))
      }),
  )
  await cache.getOrSet('home', () => 'loaded')
  await expect(cache.set('home', 'set')).rejects.toMatchObject({ code: 'deadline' })
  await cache.delete('home')
  store()
  expect(await cache.get('home')).toBeUndefined()
})

test('beside a stopped holder, clear returns, and spares the values that are set afterwards', async () => {
  const options = { dir: sharedDirectory(), nodes: 1, partitions: 8, memory: 16 * MiB, log: () => {} }
  const cluster = await Cluster.open({ ...options, shared: { lingerMs: 0 } })
  onTestFinished(() => cluster.close())
  const cache = cluster.cache<string>('pages')
  await cache.set('before', 'value')
  const holder = holderOf(options.dir)
  process.kill(holder, 'SIGSTOP')
  try {
    await cache.clear()
    await cache.set('after', 'value')
  } finally {
    process.kill(holder, 'SIGCONT')
  }
  // The holder handles this request after the late one.
  await cluster.bucket('other').clear()
  expect(await cache.getMany(['before', 'after'])).toEqual([undefined, 'value'])
})

test.each(['process', 'restart'] as const)(
  'deleted keys evict nothing and are not counted, with keep %s',
  async (keep) => {
    const { cluster } = await openOne({ dir: folderOfFile('contract-'), memory: 32 * MiB })
    const cache = cluster.cache<string>('pages', { memory: MiB, keep, ttl: 600_000 })
    const keys = keysOf(500)
    await Promise.all(keys.map((key) => cache.set(key, 'x'.repeat(1_000))))
    await Promise.all(keysOf(1_000, 'missing'.repeat(150)).map((key) => cache.delete(key)))
    await Promise.all(keys.slice(0, 10).map((key) => cache.delete(key)))
    expect(cache.stats()).toMatchObject({ entries: 490, evictions: 0 })
    await cluster.storedBucket('@cache:pages', {}).count()
    expect(cache.stats()).toMatchObject({ entries: 490, evictions: 0 })
    await cache.set('key 0', 'again')
    expect([await found(cache, keys), cache.stats().entries]).toEqual([491, 491])
  },
)

test('deletes of missing keys take none of a disk budget', async () => {
  const options = { dir: folderOfFile('contract-'), memory: 32 * MiB }
  const open = async () => {
    const { cluster } = await openOne(options)
    return { cluster, cache: cluster.cache('pages', { keep: 'restart', disk: MiB, ttl: 600_000 }) }
  }
  const keys = keysOf(200)
  const first = await open()
  await Promise.all(keys.map((key) => first.cache.set(key, 'value')))
  await Promise.all([...keysOf(1_500, 'missing'.repeat(150)), 'key 0'].map((key) => first.cache.delete(key)))
  await first.cluster.close()
  expect(await found((await open()).cache, keys)).toBe(199)
})

test('a value that exceeds the budget removes only the old value of its key, with one warning', async () => {
  const logged: string[] = []
  const log = (level: string, text: string) => level === 'warn' && logged.push(text)
  const { cluster } = await openOne({ memory: 32 * MiB, valueBytesMax: 2 * MiB, log })
  const cache = cluster.cache<string>('pages', { memory: MiB })
  const keys = keysOf(100)
  for (const key of keys) await cache.set(key, 'old')
  expect(cache.stats().entries).toBe(100)
  await cache.set('fits', large)
  await cache.set('key 0', 'x'.repeat(MiB))
  expect(await cache.getOrSet('loaded', () => 'x'.repeat(MiB))).toHaveLength(MiB)
  expect(await cache.getMany(['key 0', 'loaded', 'fits'])).toEqual([undefined, undefined, large])
  expect(await found(cache, keys)).toBe(99)
  expect(cache.stats()).toMatchObject({ entries: 100, evictions: 2 })
  expect(logged).toEqual([expect.stringContaining('the cache pages does not keep a value')])
})

test('the clear of a kept cache excuses a pause of its own thread', async () => {
  const cluster = await openSmall({ threads: 0, nodes: 1, timeout: 500, dir: folderOfFile('paused-clear-') })
  const cache = cluster.cache('pages', { keep: 'restart' })
  await cache.set('a', 1)
  vi.spyOn(cluster.core.current, 'beginGeneration').mockImplementationOnce(async () => {
    await new Promise(setImmediate)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_600)
    return true
  })
  const { bucket } = cache.context.entries.valuePath
  vi.spyOn(bucket, 'put').mockImplementationOnce(() => new Promise((resolve) => setTimeout(resolve, 100)))
  await cache.clear()
  expect(await cache.get('a')).toBeUndefined()
})
