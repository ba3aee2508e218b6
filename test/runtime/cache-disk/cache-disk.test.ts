// Tests when a node evicts the entries of a kept cache from its disk, and which writes wait for that.

import { describe, expect, test, vi } from 'vitest'
import { invalidationRowPrefix } from '../../../dist/base/internal-key.js'
import { coordinatorSilentMs } from '../../../dist/core/protocol/write.js'
import { firstWritesMs } from '../../../dist/runtime/cache-disk/first-writes.js'
import { cacheSizesRow } from '../../../dist/storage/meta.js'
import { bucket, budget, CacheNode, keysOf } from './cache-node.js'

const old = keysOf('old', 45)
const lostSizes = [{ row: cacheSizesRow(bucket), value: undefined }]

/** Returns a node that has just started with more entries than `budget` allows. */
function overfull(pageMs = 0, writes = []): CacheNode {
  const cache = new CacheNode().set(old).flush()
  cache.pageMs = pageMs
  return cache.crash(writes).pass(1)
}

describe('an eviction', () => {
  test('removes the oldest entries from the disk, but no invalidation and nothing of another cache', () => {
    const [invalidation, other] = [`${invalidationRowPrefix}1`, `${bucket}2`]
    const cache = new CacheNode().set([invalidation]).set(['a'], 'a', { bucket: other }).set(old)
    expect(cache.limit().pass(100).found(old)).toEqual(old)
    expect(cache.disks.reclaims).toBe(1)
    expect(cache.crash().found([invalidation, ...old])).toEqual([invalidation, ...old.slice(-20)])
    expect(cache.get('a', other)).toBe('a')
  })

  test('skips a key that has changed since its page was read', () => {
    const cache = overfull(400).set(['first']).pass(firstWritesMs).limit().pass(10)
    cache.set(old, 'new').pass(5_000)
    expect(new Set(old.map((key) => cache.get(key)))).toEqual(new Set(['new']))
  })

  test('waits while another node may have an older version, and only new loads stay off the disk', () => {
    const cache = overfull()
    const { bytes } = cache
    cache.hasLeftovers = true
    expect(cache.limit().pass(1_000).bytes).toBe(bytes)
    cache.set(['set']).set(['load', 'old-0'], 'loaded', { dw: 0 }).flush().crash()
    expect(['set', 'load', 'old-0'].map((key) => cache.get(key))).toEqual(['set', undefined, 'loaded'])
    cache.hasLeftovers = false
    expect(cache.pass(1_000).bytes).toBeLessThan(budget)
  })

  test('stops as soon as leftovers appear', () => {
    const cache = overfull(100).limit().pass(150)
    const { bytes } = cache
    cache.hasLeftovers = true
    expect(cache.pass(2_000).bytes).toBe(bytes)
  })

  test.each([
    ['waits for the end of a ring change', { change: {} }, undefined, false],
    ['waits for a catch-up after a ring change', { epoch: 9 }, { since: 1 }, false],
    ['waits for a node that copies all its data', {}, { since: 0 }, false],
    ['does not wait for the catch-up after a crash', {}, { since: 1 }, true],
  ])('%s', (_, ring, catchUp, evicts) => {
    const cache = overfull()
    const { parts, ports } = cache.cacheDisk
    vi.spyOn(parts, 'ring').mockReturnValue({ ...cache.world.ring, ...ring })
    vi.spyOn(parts, 'isCatchingUp').mockReturnValue(catchUp !== undefined)
    Object.assign(ports.incarnationInfo.catchUp, catchUp)
    expect(cache.limit().pass(100).bytes < budget).toBe(evicts)
  })

  test('gives space back on a nearly full disk, even without a budget', () => {
    const cache = overfull()
    cache.disks.space = { freeBytes: 2 ** 27, sizeBytes: 2 ** 30 }
    cache.pass(100).set(['a']).pass(1_000).set(['b'])
    expect([cache.bytes, cache.get('b'), cache.cacheDisk.wasShortOfSpace]).toEqual([0, 'b', true])
  })
})

test('an entry that does not fit stays in memory, and the value that it replaces does not return', () => {
  const large = 'x'.repeat(5_000)
  const cache = new CacheNode().limit(4_000).set(['a']).flush().set(['a'], large)
  expect([cache.bytes, cache.get('a')]).toEqual([0, large])
  expect(cache.crash().get('a')).toBeUndefined()
})

describe('a short run', () => {
  test.each([
    ['saved sizes', []],
    ['a store of an earlier release', lostSizes],
  ])('keeps the budget and its own entries although it exits abruptly, with %s', (_, writes) => {
    const cache = overfull(40, writes).limit()
    for (let run = 0; run < 5; run++) {
      const keys = keysOf(`run${run}`, 8)
      expect(cache.set(keys).crash().bytes).toBeLessThan(budget)
      expect(cache.bytes).toBeGreaterThan(budget / 2)
      expect(cache.found(keys)).toEqual(keys)
    }
  })

  test('adds at most a fifth of the budget to a cache that is not counted yet', () => {
    const cache = overfull(10_000, lostSizes).limit()
    const before = cache.bytes
    expect((cache.set(keysOf('new', 20)).bytes - before) / budget).toBeCloseTo(0.2, 1)
  })

  test('waits for a slow eviction only once, in order, and without delaying other requests', () => {
    const cache = overfull(10_000).limit()
    const [, second] = [cache.send('a', 'first'), cache.pass(1).send('a', 'second')]
    for (const other of ['orders', '@cache:other'])
      expect(cache.await(cache.send('a', 'a', { bucket: other }))).toBeLessThan(5)
    const waitedMs = cache.await(second)
    expect(waitedMs).toBeGreaterThan(firstWritesMs - 20)
    expect(waitedMs).toBeLessThan(coordinatorSilentMs)
    expect(cache.get('a')).toBe('second')
    expect(cache.await(cache.send('b'))).toBeLessThan(5)
  })

  test('does not wait beyond a short timeout, or if the cache has room', () => {
    const cache = overfull(10_000).limit()
    expect(cache.await(cache.send('a', 'a', { timeoutMs: 100 }))).toBeLessThan(50)
    cache
      .limit(2 * budget)
      .crash()
      .pass(1)
    expect(cache.await(cache.send('a'))).toBeLessThan(5)
  })

  test.each([
    ['evicts', 40, false, true, 300],
    ['gives up at its deadline', 10_000, false, false, 510],
    ['does not wait for leftovers', 0, true, false, 50],
  ])('has a graceful shutdown that %s', (_, pageMs, hasLeftovers, evicts, msMax) => {
    const cache = Object.assign(overfull(pageMs, lostSizes).limit(), { hasLeftovers })
    const done = vi.fn()
    cache.node.dispatcher.cleanup.run('sweep', cache.world.now() + 500, () => false, done)
    expect(cache.world.runUntil(() => done.mock.calls.length > 0, msMax)).toBe(true)
    expect([cache.bytes < budget, cache.disks.reclaims]).toEqual([evicts, 0])
  })
})
