// Tests the shared table that records which buckets have a home, and which of their dead objects must not be
// reaped.

import { expect, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import { limits } from '../../../dist/base/limits.js'
import type { Key } from '../../../dist/base/units.js'
import { createHomes, Homes } from '../../../dist/runtime/shared/homes.js'

const keyOf = (bucket: string, generation = 0) => `${bucketPrefix(bucket, generation)}k` as Key

test('every view knows which buckets have a home, and which of their objects must be kept', () => {
  const memory = createHomes()
  const [opener, other] = [new Homes(memory), new Homes(memory)]
  expect(other.keeps(keyOf('a'), 5)).toBe(false)
  expect(opener.set('a', true)).toBe(true)
  expect([other.keeps(keyOf('a'), 0), other.keeps(keyOf('a', 7), 5), other.keeps(keyOf('b'), 5)]).toEqual([
    true,
    true,
    false,
  ])
  // This exceeds 32 bits, like every real timestamp.
  const stamp = 3_500_000_000_000_000
  opener.keepFrom(stamp)
  expect([stamp - 1, stamp, stamp + 1].map((each) => other.keeps(keyOf('a'), each))).toEqual([
    false,
    true,
    true,
  ])
  opener.keepFrom(Number.POSITIVE_INFINITY)
  expect(other.keeps(keyOf('a'), stamp)).toBe(false)
})

test('a bucket may lose its home, and get it again', () => {
  const homes = new Homes(createHomes())
  for (const isHomed of [true, false, true, false]) {
    expect(homes.set('a', isHomed)).toBe(true)
    expect([homes.has('a'), homes.names()]).toEqual([isHomed, isHomed ? ['a'] : []])
  }
})

test('the table holds the maximum number of buckets with a home, and no more', () => {
  const homes = new Homes(createHomes())
  for (let at = 0; at < limits.homedBucketsMax; at++) expect(homes.set(`b${at}`, true)).toBe(true)
  expect(homes.set('one more', true)).toBe(false)
  expect([homes.set('b0', false), homes.set('b0', true), homes.set('one more', false)]).toEqual([
    true,
    true,
    true,
  ])
  expect(homes.names()).toHaveLength(limits.homedBucketsMax)
})
