// Lookups that step over encoded items must agree with decoding the whole value.

import { expect, it } from 'vitest'
import { Malformed } from '../../../dist/base/bytes.js'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { memberItem } from '../../../dist/core/crdt/draft.js'
import { countNames, fieldOf, fieldsOf, hasName } from '../../../dist/core/crdt/read.js'
import { extractItems } from '../../../dist/core/crdt/seek.js'
import {
  compareItems,
  dataTypes,
  encodeTyped,
  type Item,
  kinds,
  noOrigin,
} from '../../../dist/core/crdt/typed-value.js'

function encoded(items: readonly Item[], nodes: readonly number[]): Uint8Array {
  const seen = nodes.map((node) => ({ node, stamp: 1 }))
  const head = { origin: noOrigin, isExact: false, expires: 0, expirySet: 0, seen }
  return encodeTyped({ ...head, items: [...items].sort(compareItems) })
}

/** The names include the empty one, prefixes of each other, and some whose length takes two bytes. */
const nameOf = (number: number) =>
  number === 0 ? '' : `${number}`.padStart(number % 7 === 0 ? 130 : 1, '\xff')

it.each([0, 1, 32, 33, 65, 300])('finds and counts the fields of a map with %i names', (size) => {
  const random = seededRandom(size)
  const names = Array.from({ length: size }, (_, at) => nameOf(2 * at))
  const items = names.flatMap((name) =>
    [1, 2, 3].slice(randomBelow(random, 3)).map((node): Item => {
      const kind = randomBelow(random, 4)
      const value = new Uint8Array(kind === kinds.value ? 1 + randomBelow(random, 200) : 0)
      return { ...memberItem(name, '', { node, stamp: 1 }), kind, value }
    }),
  )
  const bytes = encoded(items, [1, 2, 3])
  const fields = new Map(fieldsOf(bytes))
  expect(countNames(dataTypes.map, bytes)).toBe(size)
  const sought = Array.from({ length: 2 * size + 2 }, (_, at) => nameOf(at))
  expect(sought.map((name) => fieldOf(bytes, name))).toEqual(sought.map((name) => fields.get(name)))
  expect([...extractItems(bytes, sought).draft.keys()]).toEqual([...fields.keys()])
})

it('counts a member once, however many nodes have added it', () => {
  const addedBy = (node: number) => ['a', 'b'].map((name) => memberItem(name, '', { node, stamp: 1 }))
  expect(countNames(dataTypes.set, encoded(addedBy(1), [1]))).toBe(2)
  expect(countNames(dataTypes.set, encoded([...addedBy(1), ...addedBy(2)], [1, 2]))).toBe(2)
})

it('refuses a truncated value, and returns a field that outlives the bytes of its map', () => {
  const items = Array.from({ length: 100 }, (_, at) => ({
    ...memberItem(`field${at}`, '', { node: 1, stamp: 1 }),
    kind: kinds.value,
    value: Uint8Array.of(0, at),
  }))
  const bytes = encoded(items, [1])
  expect(() => hasName(bytes.subarray(0, bytes.length - 30), 'z')).toThrow(Malformed)
  const field = fieldOf(bytes, 'field7')
  bytes.fill(0)
  expect(field).toMatchObject({ bytes: Buffer.of(7) })
})
