// Which decoded values a thread keeps, and that the memo never mistakes one value for another.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { encodeValue } from '../../../dist/client/values/codec.js'
import { HotGroup, HotValues } from '../../../dist/client/values/hot-values.js'
import { DecodeMemo } from '../../../dist/client/values/memo.js'

const bytesMax = 1024 * 1024

/** Returns a function that reads keys, of which about 100 fit by default, and counts hits and admissions. */
function reader(bytes = 10_000) {
  const hot = new HotValues(bytesMax)
  const group = new HotGroup()
  return (count: number, keyOf: (i: number) => number) => {
    const counts = { hits: 0, admissions: 0 }
    for (let i = 0; i < count; i++) {
      const key = keyOf(i)
      const index = group.byKey.get(key)
      if (index !== undefined) {
        counts.hits++
        hot.countUse(index)
      } else if (hot.admits(key, 5_000)) {
        counts.admissions++
        hot.add(key, { group, key, bytes })
        expect(hot.bytes).toBeLessThanOrEqual(bytesMax)
      }
    }
    return counts
  }
}

test('a scan does not displace the hot values', () => {
  const read = reader()
  expect(read(900, (i) => i % 90)).toEqual({ admissions: 90, hits: 720 })
  expect(read(100_000, (i) => 1_000 + i).admissions).toBeLessThan(20)
  expect(read(90, (i) => i).hits).toBe(90)
})

test('if the keys do not fit, the frequent ones stay and few reads pay for an admission', () => {
  const random = seededRandom(1)
  const zipf = reader()(50_000, () => Math.floor(2_000 ** random()))
  // The 100 most frequent keys get 61% of the reads.
  expect(zipf.hits).toBeGreaterThan(0.55 * 50_000)
  expect(zipf.admissions).toBeLessThan(0.02 * 50_000)
  expect(reader()(50_000, () => Math.floor(400 * random())).admissions).toBeLessThan(0.05 * 50_000)
})

test('new hot keys replace those that are no longer read', () => {
  const read = reader()
  read(10_000, (i) => i % 100)
  read(4_000, (i) => 1_000 + (i % 80))
  expect(read(80, (i) => 1_000 + i).hits).toBe(80)
})

test('a value that proves too large once it is decoded is not admitted again', () => {
  expect(reader(bytesMax / 2)(100, () => 1)).toEqual({ admissions: 1, hits: 0 })
})

test('the memo keeps nothing for a changing key, and is exact even if hash and version collide', () => {
  const hot = new HotValues(bytesMax)
  const memo = new DecodeMemo(hot)
  const check = (last: number, version: number) => {
    const value = ['x'.repeat(1_000), last]
    const { bytes, encoding } = encodeValue(value, 'auto', 1e6)
    expect(memo.decode(bytes, 0, bytes.length, encoding, 7, version)).toEqual(value)
  }
  for (let version = 1; version < 100; version++) check(version, version)
  expect(hot.bytes).toBe(0)
  for (const last of [1, 1, 1, 2, 2, 2, 1, 1]) check(last, 0)
  expect(hot.bytes).toBeGreaterThan(2_000)
})
