// The merge rule, case by case: which versions survive, and when the result is one of the two arguments
// itself. test/core/versions/properties.test.ts checks its laws.

import { describe, expect, it } from 'vitest'
import { merge } from '../../../dist/core/versions/merge.js'
import type { Conflicts, Sibling, StoredObject } from '../../../dist/core/versions/object.js'
import { clockOf, made } from './arbitrary.js'

type Pairs = readonly (readonly [number, number])[]

const objectOf = (clock: Pairs, dots: Pairs): StoredObject => ({
  clock: clockOf(...clock),
  siblings: dots.map(([actor, counter]) => made(actor, counter)),
})
const dotsOf = ({ siblings }: StoredObject) => siblings.map(({ dot }) => [dot.actor, dot.counter])

describe('merging siblings', () => {
  it.each<[string, StoredObject, StoredObject, Pairs]>([
    ['a value and its successor', objectOf([[1, 1]], [[1, 1]]), objectOf([[1, 2]], [[1, 2]]), [[1, 2]]],
    [
      'two concurrent versions',
      objectOf([[1, 1]], [[1, 1]]),
      objectOf([[2, 1]], [[2, 1]]),
      [
        [1, 1],
        [2, 1],
      ],
    ],
    ['two equal objects', objectOf([[1, 1]], [[1, 1]]), objectOf([[1, 1]], [[1, 1]]), [[1, 1]]],
    [
      'siblings from two blind writes of one actor',
      objectOf(
        [[1, 2]],
        [
          [1, 1],
          [1, 2],
        ],
      ),
      objectOf([[1, 1]], [[1, 1]]),
      [
        [1, 1],
        [1, 2],
      ],
    ],
    [
      'two siblings, one of which was replaced',
      objectOf(
        [
          [1, 1],
          [2, 1],
        ],
        [
          [1, 1],
          [2, 1],
        ],
      ),
      objectOf(
        [
          [1, 1],
          [3, 1],
        ],
        [[3, 1]],
      ),
      [
        [2, 1],
        [3, 1],
      ],
    ],
    [
      'two siblings that concurrent writes have both replaced',
      objectOf(
        [
          [1, 2],
          [2, 1],
        ],
        [[1, 2]],
      ),
      objectOf(
        [
          [1, 1],
          [2, 2],
        ],
        [[2, 2]],
      ),
      [
        [1, 2],
        [2, 2],
      ],
    ],
  ])('handles %s', (_name, a, b, expected) => {
    expect(dotsOf(merge(a, b, 'siblings'))).toEqual(expected)
    expect(dotsOf(merge(b, a, 'siblings'))).toEqual(expected)
  })

  it('replaces only the versions that the incoming clock has seen', () => {
    const local = objectOf(
      [
        [1, 3],
        [2, 2],
        [5, 1],
      ],
      [
        [1, 1],
        [1, 3],
        [2, 2],
        [5, 1],
      ],
    )
    const incoming = objectOf(
      [
        [1, 2],
        [2, 2],
        [9, 1],
      ],
      [[9, 1]],
    )
    expect(dotsOf(merge(local, incoming, 'siblings'))).toEqual([
      [1, 3],
      [5, 1],
      [9, 1],
    ])
  })
})

describe('the hot path returns one of its arguments', () => {
  const older = objectOf([[1, 1]], [[1, 1]])
  const newer = objectOf([[1, 2]], [[1, 2]])
  const copy = objectOf([[1, 2]], [[1, 2]])
  const more = objectOf(
    [
      [1, 2],
      [2, 1],
    ],
    [
      [1, 2],
      [2, 1],
    ],
  )

  it.each<[string, StoredObject | undefined, StoredObject, 'local' | 'incoming']>([
    ['there is no local object', undefined, newer, 'incoming'],
    ['the incoming object is newer', older, newer, 'incoming'],
    ['the incoming object is older', newer, older, 'local'],
    ['the incoming object is equal', newer, copy, 'local'],
    ['the incoming object has all versions of the local one and more', newer, more, 'incoming'],
    ['the local object has all versions of the incoming one and more', more, newer, 'local'],
  ])('when %s, it returns the %s object', (_name, local, incoming, which) => {
    expect(merge(local, incoming, 'siblings')).toBe(which === 'local' ? local : incoming)
  })

  it('also with last-write-wins', () => {
    const [early, late] = [latest(1, 1), latest(2, 2)]
    expect(merge(undefined, early, 'last-write-wins')).toBe(early)
    expect(merge(early, late, 'last-write-wins')).toBe(late)
    expect(merge(late, early, 'last-write-wins')).toBe(late)
    expect(merge(late, latest(2, 2), 'last-write-wins')).toBe(late)
  })

  it('a merged result caches the bytes of neither object', () => {
    const left: StoredObject = { ...older, encoded: Buffer.from('left') }
    const right: StoredObject = { ...objectOf([[2, 1]], [[2, 1]]), encoded: Buffer.from('right') }
    expect(merge(left, right, 'siblings').encoded).toBeUndefined()
  })
})

function latest(actor: number, stamp: number, counter = 1): StoredObject {
  return { clock: clockOf([actor, counter]), siblings: [made(actor, counter, { stamp, encoding: 0x80 })] }
}

describe('merging with last-write-wins', () => {
  const mode: Conflicts = 'last-write-wins'

  it.each([
    ['the later timestamp', latest(9, 5), latest(1, 6), 1],
    ['the greater actor if the timestamps are equal', latest(1, 5), latest(9, 5), 9],
  ])('keeps %s', (_name, a, b, winner) => {
    for (const both of [merge(a, b, mode), merge(b, a, mode)]) {
      expect(dotsOf(both)).toEqual([[winner, 1]])
      expect(both.clock.map(({ actor }) => actor)).toEqual([winner])
    }
  })

  it('keeps the greater counter if timestamps and actors are equal', () => {
    const [first, second] = [latest(1, 5, 1), latest(1, 5, 2)]
    expect(merge(first, second, mode)).toBe(second)
    expect(merge(second, first, mode)).toBe(second)
  })

  it('reduces a larger clock to the event of the value', () => {
    const object: StoredObject = { ...latest(1, 5), clock: clockOf([1, 1], [7, 3]) }
    expect(merge(undefined, object, mode).clock.map(({ actor }) => actor)).toEqual([1])
    expect(merge(object, latest(9, 4), mode).clock.map(({ actor }) => actor)).toEqual([1])
  })

  it('reduces siblings from an earlier mode to the latest, with a clock of its event alone', () => {
    const stamp = 1_700_000_000_000 * 2048
    const siblings: Sibling[] = [
      made(1, 1, { stamp: stamp + 1 }),
      made(2, 3, { stamp }),
      made(4, 2, { stamp: 7 }),
    ]
    const many: StoredObject = { clock: clockOf([1, 8], [2, 3], [4, 2]), siblings }
    const alone = { clock: [{ actor: 1, counter: 1, time: 1_700_000_000 }], siblings: [siblings[0]] }
    expect(merge(many, many, mode)).toEqual(alone)
    expect(merge(undefined, many, mode)).toEqual(alone)
    expect(merge(latest(9, 3), many, mode)).toEqual(alone)
    expect(merge(many, latest(9, 3), mode)).toEqual(alone)
  })
})
