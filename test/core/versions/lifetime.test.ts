// The expiry of an encoded object, read without decoding it.

import fc from 'fast-check'
import { expect, it } from 'vitest'
import { endOf } from '../../../dist/core/versions/lifetime.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { timestampMillis } from '../../../dist/core/versions/timestamp.js'
import { object } from './arbitrary.js'

function endOfDecoded({ siblings }: StoredObject, mourningMs: number): number {
  const ends = siblings.map(({ deleted, expires, stamp }) => {
    if (deleted) return timestampMillis(stamp) + mourningMs
    return expires === 0 ? Number.POSITIVE_INFINITY : expires
  })
  return Math.max(...ends)
}

it('an encoded object expires with its last sibling, at any offset in memory', () => {
  fc.assert(
    fc.property(object, fc.integer({ min: 0, max: 60_000 }), fc.nat(20), (any, mourningMs, before) => {
      const encoded = encodeObject(any, 7)
      const memory = Buffer.concat([Buffer.alloc(before, 1), encoded, Buffer.alloc(9, 1)])
      const end = endOf(memory, before, before + encoded.length, mourningMs)
      expect(end).toBe(endOfDecoded(any, mourningMs))
    }),
  )
})

it('reading the expiry never throws on corrupt bytes, and truncated bytes never expire', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
      expect(endOf(bytes, 0, bytes.length, 0)).not.toBeUndefined()
    }),
  )
  expect(endOf(Buffer.from([1, 0, 200, 1]), 0, 4, 0)).toBe(Number.POSITIVE_INFINITY)
  expect(endOf(Buffer.alloc(0), 0, 0, 0)).toBe(Number.POSITIVE_INFINITY)
})
