// The shared table of changed quorums: its cached lookups, and its limit.

import { expect, test } from 'vitest'
import { bucketPrefix, cacheBucketPrefix } from '../../../dist/base/internal-key.js'
import { limits } from '../../../dist/base/limits.js'
import { createDeciderTable, DeciderTable } from '../../../dist/runtime/shared/decider-table.js'
import { otherBuckets } from '../../../dist/runtime/shared/quorum-table.js'

const joint = { n: 3, r: 3, isJoint: true }
const settled = { n: 3, r: 2, isJoint: false }

test('another thread sees each change of quorums at its next lookup, in every generation of the bucket', () => {
  const memory = createDeciderTable(4)
  const [owner, other] = [new DeciderTable(memory).changed, new DeciderTable(memory).changed]
  for (const quorums of [joint, settled, undefined]) {
    owner.set('users', quorums)
    expect(other.of(`${bucketPrefix('users', 2)}ann`)).toEqual(quorums)
    expect(other.of(bucketPrefix('users2'))).toBeUndefined()
    expect(other.of(bucketPrefix('users', 2))).toEqual(quorums)
  }
})

test('buckets that find the table of quorums full share one entry, which spares caches', () => {
  const table = new DeciderTable(createDeciderTable(4)).changed
  for (let at = 0; at <= limits.changedBucketsMax; at++) table.set(`b${at}`, settled)
  table.set(otherBuckets, joint)
  expect(table.of(bucketPrefix('b0'))).toEqual(settled)
  expect(table.of(bucketPrefix(`b${limits.changedBucketsMax}`))).toEqual(joint)
  expect(table.of(bucketPrefix(`${cacheBucketPrefix}pages`))).toBeUndefined()
})
