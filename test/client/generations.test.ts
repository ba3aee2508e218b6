// The opener's side of clears: what is written, when, and what a failure of the disk leaves.

import { expect, test } from 'vitest'
import { limits } from '../../src/base/limits.js'
import { BucketGenerations } from '../../src/client/bucket-generations.js'
import { createGenerations, Generations } from '../../src/runtime/shared/generations.js'

function start(inMemory: readonly string[] = []) {
  const shared = new Generations(createGenerations())
  /** What each write to disk had, and what shared memory said at that time. */
  const writes: [stored: Record<string, number>, shared: number][] = []
  const disk = { fails: 0 }
  const buckets: BucketGenerations = new BucketGenerations({
    isInMemory: (bucket) => inMemory.includes(bucket),
    hasHome: (bucket) => bucket === 'homed',
    write: () => {
      if (disk.fails-- > 0) throw new Error('the disk is full')
      writes.push([Object.fromEntries(buckets.stored), shared.of('a')])
    },
  })
  buckets.share(shared)
  return { shared, writes, disk, buckets }
}

test('clears that are called together share one write, and shared memory follows the disk', async () => {
  const { shared, writes, buckets } = start()
  expect(await Promise.all(['a', 'b', 'a'].map((bucket) => buckets.begin(bucket)))).toEqual([
    true,
    true,
    true,
  ])
  expect(writes).toEqual([[{ a: 1, b: 1 }, 0]])
  expect([shared.of('a'), shared.of('b')]).toEqual([1, 1])
  await buckets.begin('a')
  expect(writes.at(-1)).toEqual([{ a: 2, b: 1 }, 1])
})

test('a bucket in memory alone is written once for many clears, and exactly when it becomes durable', async () => {
  const { shared, writes, buckets } = start(['a'])
  for (let count = 0; count < 900; count++) await buckets.begin('a')
  expect([writes.length, shared.of('a')]).toEqual([1, 900])
  // A restart begins with the number of the file, which no key has yet.
  expect(buckets.stored.get('a')).toBeGreaterThan(900)
  for (let count = 0; count < 200; count++) await buckets.begin('a')
  expect(writes.length).toBe(2)
  buckets.becomesDurable('a')
  expect(buckets.stored.get('a')).toBe(1_100)
})

test('a bucket with a home is not cleared by a number', async () => {
  const { shared, writes, buckets } = start()
  expect(await Promise.all([buckets.begin('homed'), buckets.begin('a')])).toEqual([false, true])
  expect([shared.of('homed'), writes.length]).toEqual([0, 1])
})

test('when the disk fails nothing is cleared, and the next write has the old generations', async () => {
  const { shared, writes, disk, buckets } = start()
  await buckets.begin('a')
  disk.fails = 1
  await expect(buckets.begin('a')).rejects.toThrow('the disk is full')
  expect([shared.of('a'), buckets.stored.get('a')]).toEqual([1, 1])
  expect(writes.at(-1)).toEqual([{ a: 1 }, 1])
  expect([await buckets.begin('a'), shared.of('a')]).toEqual([true, 2])
})

test('without room in shared memory a bucket is not cleared, and those that have room are', async () => {
  const { shared, buckets } = start()
  for (let at = 1; at < limits.clearedBucketsMax; at++) shared.set(`b${at}`, 1)
  const begun = ['last', 'more', 'b7'].map((bucket) => buckets.begin(bucket))
  expect(await Promise.all(begun)).toEqual([true, false, true])
  expect([shared.of('last'), shared.of('more'), shared.of('b7')]).toEqual([1, 0, 2])
})
