// Each value carries its own conflict mode. When values of different modes are merged, the latest write
// decides the mode.

import { describe, expect, it } from 'vitest'
import {
  codecOf,
  conflictsOf,
  isVolatile,
  isVolatileEncoding,
  replicasOfEncoding,
  withMode,
} from '../../../dist/core/versions/mode.js'
import type { Sibling, StoredObject } from '../../../dist/core/versions/object.js'
import { clockOf, made } from './arbitrary.js'

const objectOf = (...siblings: Sibling[]): StoredObject => ({
  clock: clockOf(...siblings.map(({ dot }) => [dot.actor, dot.counter] as const)),
  siblings,
})
const kept = withMode(0, 'siblings', false, 3)
const wins = withMode(0, 'last-write-wins', false, 3)
const cached = withMode(0, 'siblings', true, 3)

describe('the encoding byte', () => {
  it('holds the codec, the replica count, the conflict mode and the volatile flag independently', () => {
    for (let number = 0; number < 64; number++) {
      const codec = number % 4
      const copies = 1 + Math.floor(number / 4)
      for (const conflicts of ['siblings', 'last-write-wins'] as const) {
        for (const volatile of [false, true]) {
          const encoding = withMode(codec, conflicts, volatile, copies)
          expect(encoding).toBeLessThan(256)
          expect(codecOf(encoding)).toBe(codec)
          expect(replicasOfEncoding(encoding)).toBe(copies)
          expect(isVolatileEncoding(encoding)).toBe(volatile)
          expect(conflictsOf(objectOf(made(1, 1, { encoding })))).toBe(conflicts)
        }
      }
    }
  })
})

describe('the conflict mode of a merge comes from', () => {
  const sibling = (actor: number, stamp: number, encoding: number) => made(actor, 1, { stamp, encoding })

  it.each([
    ['the only value', objectOf(sibling(1, 1, wins)), undefined, 'last-write-wins'],
    [
      'the latest sibling, when it sorts first',
      objectOf(sibling(1, 9, kept), sibling(2, 3, wins)),
      undefined,
      'siblings',
    ],
    [
      'the latest sibling, when it sorts last',
      objectOf(sibling(1, 3, wins), sibling(2, 9, kept)),
      undefined,
      'siblings',
    ],
    [
      'the later object, when it keeps siblings',
      objectOf(sibling(1, 3, wins)),
      objectOf(sibling(2, 9, kept)),
      'siblings',
    ],
    [
      'the later object, when it is last-write-wins',
      objectOf(sibling(1, 3, kept)),
      objectOf(sibling(2, 9, wins)),
      'last-write-wins',
    ],
    [
      'the greater actor, if the timestamps are equal',
      objectOf(sibling(1, 9, wins)),
      objectOf(sibling(2, 9, kept)),
      'siblings',
    ],
  ] as const)('%s', (_name, object, other, expected) => {
    expect(conflictsOf(object, other)).toBe(expected)
    if (other !== undefined) expect(conflictsOf(other, object)).toBe(expected)
  })
})

describe('an object is memory-only', () => {
  it.each([
    ['when its value is', [cached], true],
    ['when all its siblings are', [cached, cached], true],
    ['unless its first sibling is durable', [kept, cached], false],
    ['unless its last sibling is durable', [cached, kept], false],
  ] as const)('%s', (_name, encodings, expected) => {
    const siblings = encodings.map((encoding, index) => made(index + 1, 1, { encoding }))
    expect(isVolatile(objectOf(...siblings))).toBe(expected)
  })
})
