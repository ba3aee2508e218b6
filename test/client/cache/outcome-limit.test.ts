// Tests the memory limit for the results that loads pass to other threads.

import { expect, test } from 'vitest'
import { cacheBucketPrefix, outcomesBucket } from '../../../dist/base/internal-key.js'
import { withOutcomeLimit } from '../../../dist/client/catalog/bucket-memory.js'

const MiB = 2 ** 20
const limitOf = (bucket: string, memory: number, valueBytesMax = MiB) =>
  new Map(withOutcomeLimit([[bucket, MiB]], { memory, valueBytesMax })).get(outcomesBucket)

test('shared results are limited only beside a cache with a budget, and the largest value fits', () => {
  const cache = `${cacheBucketPrefix}reports`
  expect(limitOf('rows', 256 * MiB)).toBeUndefined()
  expect(limitOf(cache, 256 * MiB)).toBe(16 * MiB)
  expect(limitOf(cache, 256 * MiB, 32 * MiB)).toBeGreaterThan(32 * MiB)
  expect(limitOf(cache, 2 * MiB)).toBe(MiB / 2)
})
