// Packing a key after its bucket's prefix equals packing both as one string, wherever the string is split. It
// gives the same words, the same hash and the same position on the ring.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import { hashKey, hashWords } from '../../../dist/core/ring/hash.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'
import { createRing, hashOf, packAndHash } from '../../../dist/core/ring/ring.js'
import { runs } from '../../support/runs.js'

const binary = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes).toString('latin1'))

test('a packed key holds its bytes in native byte order, and the last word is padded with zeros', () => {
  fc.assert(
    fc.property(binary, fc.array(binary, { minLength: 1, maxLength: 5 }), (head, keys) => {
      const sought = new KeyWords(head)
      // Reuse the buffer, to check that no bytes of the previous key remain, whichever key is longer.
      for (const key of keys) {
        const all = sought.pack(key)
        const bytes = Buffer.from(head + key, 'latin1')
        const padded = Buffer.alloc((bytes.length | 3) + 1)
        bytes.copy(padded)
        expect(sought.length).toBe(bytes.length)
        const { words } = sought
        expect(Buffer.from(words.buffer, 0, padded.length).equals(padded)).toBe(true)
        expect(all).toBe([...Buffer.from(key, 'latin1')].reduce((sum, byte) => sum | byte, 0))
        expect(hashWords([3, 4], sought)).toBe(hashKey([3, 4], head + key))
      }
    }),
    { numRuns: runs(2_000) },
  )
})

test('the return value of pack shows whether the string has non-ASCII or non-Latin-1 characters', () => {
  for (let length = 1; length < 12; length++) {
    for (let at = 0; at < length; at++) {
      const key = `${'a'.repeat(at)}€${'a'.repeat(length - at - 1)}`
      expect(new KeyWords('b\0').pack(key)).toBeGreaterThan(0xff)
      expect(new KeyWords('b\0').pack(key.replace('€', 'é'))).toBeGreaterThan(0x7f)
    }
  }
})

test.each(['halfsip', 'md5'] as const)(
  'a packed key has the ring position of the whole key, in every generation (%s)',
  (hash) => {
    const ring = createRing({ epoch: 1, partitions: 64, copies: 3, hash, seed: [5, 6], nodes: [1, 2, 3] })
    fc.assert(
      fc.property(fc.constantFrom('b', 'carts:2026'), fc.nat(50), binary, (bucket, generation, key) => {
        const placed = new KeyWords(bucketPrefix(bucket))
        const head = bucketPrefix(bucket, generation)
        const sought = generation === 0 ? placed : new KeyWords(head, placed)
        packAndHash(ring, sought, key)
        expect(sought.hash).toBe(hashOf(ring, head + key))
        expect(sought.hash).toBe(hashOf(ring, bucketPrefix(bucket) + key))
      }),
    )
  },
)

test('a copy holds the same key, and is unaffected when the original changes', () => {
  fc.assert(
    fc.property(binary, fc.array(binary, { minLength: 1, maxLength: 5 }), (head, keys) => {
      const sought = new KeyWords(head)
      const copy = new KeyWords()
      for (const key of keys) {
        sought.pack(key)
        sought.hash = key.length
        copy.copyFrom(sought)
        sought.pack(`${key}x`)
        const whole = new KeyWords()
        whole.pack(head + key)
        const words = (whole.length >>> 2) + 1
        expect([copy.length, copy.hash]).toEqual([whole.length, key.length])
        expect(copy.words.subarray(0, words)).toEqual(whole.words.subarray(0, words))
      }
    }),
    { numRuns: runs(1_000) },
  )
})
