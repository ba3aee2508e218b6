// Tests that the values of workloads differ and do not compress.

import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { Values } from '../../../dist/lab/load/workloads/values.js'

test.each([16, 100, 1_023, 1_024, 65_536])('values of %i bytes differ, and do not compress', (bytes) => {
  const values = new Values(seededRandom(1, 0))
  const all = Array.from({ length: bytes > 1_024 ? 40 : 1_500 }, () => Buffer.from(values.next(bytes)))
  expect(all.every(({ length }) => length === bytes)).toBe(true)
  expect(new Set(all.map((value) => value.toString('latin1'))).size).toBe(all.length)
  expect(gzipSync(Buffer.concat(all)).length).toBeGreaterThan(0.99 * bytes * all.length)
})

test('a value keeps its bytes when a larger one needs a new block', () => {
  const values = new Values(seededRandom(1, 0))
  expect(values.next(0)).toHaveLength(0)
  const small = values.next(10)
  const before = Buffer.from(small)
  for (let i = 0; i < 3; i++) expect(values.next(3_000_000)).toHaveLength(3_000_000)
  expect(before.equals(small)).toBe(true)
})
