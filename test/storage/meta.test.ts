// The meta row: decoding returns what was encoded; any other bytes are Malformed.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { Malformed } from '../../dist/base/bytes.js'
import { clockTimestamp } from '../../dist/core/versions/timestamp.js'
import { decodeMeta, encodeMeta, type Meta, purgedUntilOf } from '../../dist/storage/meta.js'

const whole = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const meta: fc.Arbitrary<Meta> = fc.record({
  incarnation: whole,
  sequence: whole,
  storedUntil: fc.double({ min: 0, max: 1e14, noNaN: true }),
  stampFloor: whole,
  clean: fc.boolean(),
  lacksSince: fc.option(whole, { nil: undefined }),
  // No node has the number 0.
  peers: fc.array(whole, { maxLength: 64 }).map((peers) => [0, ...peers]),
  purgedUntil: fc.option(fc.integer({ min: 0, max: 2 ** 52 }), { nil: undefined }),
})

describe('the meta row', () => {
  it('of an earlier release rules out reaping for the last reapAfterMs', () => {
    const earlier = { stampFloor: clockTimestamp(5_000) } as Meta
    expect(purgedUntilOf(earlier, 1_000)).toBe(clockTimestamp(4_000))
    expect(purgedUntilOf({ ...earlier, purgedUntil: 7 }, 1_000)).toBe(7)
  })

  it('survives a round trip', () => {
    fc.assert(
      fc.property(meta, (each) => {
        expect(decodeMeta(encodeMeta(each))).toEqual(each)
      }),
    )
  })

  it('distinguishes "missing everything" from "missing nothing"', () => {
    const base: Meta = {
      incarnation: 1,
      sequence: 2,
      storedUntil: 3,
      stampFloor: 4,
      clean: false,
      lacksSince: 0,
      peers: [],
    }
    expect(decodeMeta(encodeMeta(base)).lacksSince).toBe(0)
    expect(decodeMeta(encodeMeta({ ...base, lacksSince: undefined })).lacksSince).toBeUndefined()
  })

  it('of format 1 is read, and its floor comes from the clock alone', () => {
    const row =
      '010100000000004053400000000000002240000000000000f83f00008056febc2843000000000000f0bf020003974a71d7'
    expect(decodeMeta(Buffer.from(row, 'hex'))).toEqual({
      incarnation: 77,
      sequence: 9,
      storedUntil: 1.5,
      stampFloor: 1_700_000_000_000 * 2048,
      isClockOnly: true,
      clean: true,
      lacksSince: undefined,
      peers: [0, 3],
    })
  })

  it('holds a zero for a peer that has not reported', () => {
    const sparse: number[] = []
    sparse[3] = 7
    const base = {
      incarnation: 1,
      sequence: 2,
      storedUntil: 3,
      stampFloor: 4,
      clean: true,
      lacksSince: undefined,
    }
    expect(decodeMeta(encodeMeta({ ...base, peers: sparse })).peers).toEqual([0, 0, 0, 7])
  })

  it('with any one bit flipped is Malformed', () => {
    fc.assert(
      fc.property(meta, fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }), (each, where) => {
        const bytes = Buffer.from(encodeMeta(each))
        const bit = Math.floor(where * bytes.length * 8)
        bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7))
        expect(() => decodeMeta(bytes)).toThrow(Malformed)
      }),
    )
  })

  it('truncated anywhere, or with extra bytes at its end, is Malformed', () => {
    fc.assert(
      fc.property(meta, fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }), (each, part) => {
        const bytes = Buffer.from(encodeMeta(each))
        expect(() => decodeMeta(bytes.subarray(0, Math.floor(bytes.length * part)))).toThrow(Malformed)
        expect(() => decodeMeta(Buffer.concat([bytes, Buffer.from([0])]))).toThrow(Malformed)
      }),
    )
  })

  it('made of random bytes is Malformed', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), (noise) => {
        expect(() => decodeMeta(noise)).toThrow(Malformed)
      }),
    )
  })
})
