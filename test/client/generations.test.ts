// Tests how the owning thread handles clears: what it writes to disk and when, and the state after a failed
// write.

import { expect, test } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { BucketGenerations } from '../../dist/client/catalog/bucket-generations.js'
import { createGenerations, Generations } from '../../dist/runtime/shared/generations.js'
import { DiskQueue } from '../../dist/storage/disk-steps.js'

function start(inMemory: readonly string[] = []) {
  const shared = new Generations(createGenerations())
  /** For each write to disk: its contents, and the generation in shared memory at that time. */
  const writes: [stored: Record<string, number>, shared: number][] = []
  const disk = { fails: 0 }
  const buckets: BucketGenerations = new BucketGenerations({
    isInMemory: (bucket) => inMemory.includes(bucket),
    hasHome: (bucket) => bucket === 'homed',
    confirm: () => undefined,
    run: (steps) => new DiskQueue().run(steps),
    *write(changed) {
      yield* []
      if (disk.fails-- > 0) throw new Error('the disk is full')
      writes.push([Object.fromEntries([...buckets.stored, ...changed]), shared.of('a')])
    },
  })
  buckets.share(shared)
  return { shared, writes, disk, buckets }
}

test('concurrent clears share one write, and shared memory is updated only after the disk', async () => {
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

test('an in-memory bucket needs one write for many clears, and stores its exact generation when it becomes durable', async () => {
  const { shared, writes, buckets } = start(['a'])
  for (let count = 0; count < 900; count++) await buckets.begin('a')
  expect([writes.length, shared.of('a')]).toEqual([1, 900])
  // A restart starts from the generation in the file, which no key has used yet.
  expect(buckets.stored.get('a')).toBeGreaterThan(900)
  for (let count = 0; count < 200; count++) await buckets.begin('a')
  expect(writes.length).toBe(2)
  expect(buckets.whenDurable('a').get('a')).toBe(1_100)
})

test('a bucket with a home is not cleared by starting a new generation', async () => {
  const { shared, writes, buckets } = start()
  expect(await Promise.all([buckets.begin('homed'), buckets.begin('a')])).toEqual([false, true])
  expect([shared.of('homed'), writes.length]).toEqual([0, 1])
})

test('a failed disk write clears nothing, and the next write stores the old generations', async () => {
  const { shared, writes, disk, buckets } = start()
  await buckets.begin('a')
  disk.fails = 1
  await expect(buckets.begin('a')).rejects.toThrow('the disk is full')
  expect([shared.of('a'), buckets.stored.get('a')]).toEqual([1, 1])
  expect(writes.at(-1)).toEqual([{ a: 1 }, 1])
  expect([await buckets.begin('a'), shared.of('a')]).toEqual([true, 2])
})

test('when the shared table is full, only buckets that already have an entry get a new generation', async () => {
  const { shared, buckets } = start()
  for (let at = 1; at < limits.clearedBucketsMax; at++) shared.set(`b${at}`, 1)
  const begun = ['last', 'more', 'b7'].map((bucket) => buckets.begin(bucket))
  expect(await Promise.all(begun)).toEqual([true, false, true])
  expect([shared.of('last'), shared.of('more'), shared.of('b7')]).toEqual([1, 0, 2])
})

test.each([0, 1])(
  'a clear after the reserve was released reserves again (%i failed writes)',
  async (fails) => {
    const { writes, disk, buckets } = start(['a'])
    await buckets.begin('a')
    disk.fails = fails
    await buckets.releaseReserved()
    await buckets.begin('a')
    expect(writes.map(([{ a }]) => a)).toEqual(fails === 0 ? [1_001, 1, 1_002] : [1_001, 1_002])
  },
)
