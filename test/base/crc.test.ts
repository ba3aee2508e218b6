// crc32 and crc32In give the same checksum as zlib.

import { crc32 as zlibCrc32 } from 'node:zlib'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { crc32, crc32In, crc32Reseeded } from '../../dist/base/crc.js'
import { runs } from '../support/runs.js'

test('the checksum matches zlib for any bytes, any range of them and any initial value', () => {
  const bytes = fc.uint8Array({ maxLength: 900 })
  fc.assert(
    fc.property(
      bytes,
      fc.nat(900),
      fc.nat(900),
      fc.integer({ min: 0, max: 0xffff_ffff }),
      (all, a, b, begin) => {
        // For empty input, Node returns 0 whatever the initial value.
        fc.pre(all.length > 0)
        const [start, end] = [Math.min(a, b, all.length), Math.min(Math.max(a, b), all.length)]
        const part = start === end ? begin : zlibCrc32(all.subarray(start, end), begin)
        expect(crc32(all, begin, start, end)).toBe(part)
        const view = new DataView(all.buffer, all.byteOffset, all.byteLength)
        expect(crc32In(view, begin, start, end)).toBe(part)
        expect(crc32(all, begin)).toBe(zlibCrc32(all, begin))
      },
    ),
    { numRuns: runs(2_000) },
  )
})

test('crc32 matches the published check value, and returns the initial value for empty input', () => {
  expect(crc32(Buffer.from('123456789'))).toBe(0xcbf43926)
  expect(crc32(new Uint8Array(0), 77)).toBe(77)
})

test('a checksum computed in two parts equals the checksum of the whole', () => {
  const whole = Buffer.from(Array.from({ length: 300 }, (_, at) => (at * 7) & 0xff))
  for (const cut of [0, 1, 3, 158, 159, 160, 299, 300]) {
    expect(crc32(whole, crc32(whole, 5, 0, cut), cut)).toBe(zlibCrc32(whole, 5))
  }
})

test('crc32Reseeded changes the initial value without a second pass over the bytes', () => {
  const number = fc.integer({ min: 0, max: 0xffff_ffff })
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 5_000 }), number, number, (bytes, begin, other) => {
      const sum = crc32(bytes, begin)
      expect(crc32Reseeded(sum, begin, other, bytes.length)).toBe(crc32(bytes, other))
    }),
  )
  const large = Buffer.alloc(3_000_001, 'abc')
  expect(crc32Reseeded(crc32(large, 1), 1, 2, large.length)).toBe(zlibCrc32(large, 2))
})
