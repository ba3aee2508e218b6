// Index entries sort in the order of the indexed fields. A node that extracts the terms from stored bytes
// gets the same ones as a client that passes the values as bounds.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { pack } from '../../../dist/client/values/pack.js'
import { fieldOf, keyAt, prefixTermOf, termsOf, valueEntry } from '../../../dist/core/indexing/terms.js'

const messagePack = 2
const entryOf = (value: unknown, fields: readonly string[], key = 'k') => {
  const bytes = pack(value, 1_000_000)
  return valueEntry(bytes, 0, bytes.length, messagePack, fields.map(fieldOf), key)
}

const rank = (value: unknown) =>
  ['boolean', 'number', 'object', 'string'].indexOf(typeof value === 'bigint' ? 'number' : typeof value)

function compare(a: unknown, b: unknown): number {
  if (rank(a) !== rank(b)) return Math.sign(rank(a) - rank(b))
  if (typeof a === 'string') return Buffer.compare(Buffer.from(a), Buffer.from(b as string))
  return (a as number) < (b as number) ? -1 : (a as number) > (b as number) ? 1 : 0
}

const indexed = fc.oneof(
  fc.boolean(),
  fc.integer(),
  fc.double({ noNaN: true }),
  fc.bigInt({ min: -(2n ** 53n) + 1n, max: 2n ** 53n - 1n }),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
  fc
    .bigInt({ min: -3n, max: 3n })
    .chain((by) => fc.constantFrom(2n ** 53n + by, by - 2n ** 53n, 2n ** 63n + by)),
  fc.constantFrom(2 ** 53, 2 ** 53 + 2, -(2 ** 53), -(2 ** 53) - 2, 2 ** 63, 2 ** 64),
  fc.date({ noInvalidDate: true }),
  fc.string({ unit: 'binary' }).filter((text) => text.isWellFormed()),
  fc.constantFrom('', '\0', 'a', 'a\0', 'a\0\0', 'a\u00ff', 'ab', 0, -0, 1, -1),
)

describe('an index entry', () => {
  it('sorts by the values of its fields, and then by its key', () => {
    fc.assert(
      fc.property(indexed, indexed, fc.constantFrom('a', 'b', 'ÿ', '\0'), (a, b, key) => {
        const [one, other] = [entryOf({ x: a }, ['x'], key), entryOf({ x: b }, ['x'], 'b')] as [
          string,
          string,
        ]
        const expected = compare(a, b) || compare(Buffer.from(key).toString('latin1'), 'b')
        expect(Math.sign(one < other ? -1 : one > other ? 1 : 0)).toBe(Math.sign(expected))
      }),
    )
  })

  it('consists of the terms that a client computes from the same values, followed by the key', () => {
    fc.assert(
      fc.property(fc.array(indexed, { minLength: 1, maxLength: 3 }), (values) => {
        const value = { before: [1, { a: 'b' }], ...values, behind: new Uint8Array(300) }
        const entry = entryOf(value, Object.keys(values), 'key\0\u00ff') as string
        const terms = termsOf(values) as string
        expect(entry).toBe(`${terms}key\0\u00ff`)
        expect(keyAt(entry, values.length)).toBe(terms.length)
      }),
    )
  })

  it('is missing only if a field is missing, null or undefined', () => {
    const value = { a: { b: { c: 'found' } }, none: null, unset: undefined, list: [1], 'x.y': 2 }
    expect(entryOf(value, ['a.b.c'])).toBe(`${termsOf(['found'])}k`)
    expect(entryOf(value, ['x.y'])).toBe(`${termsOf([2])}k`)
    for (const field of ['x', 'a.x', 'a.b.c.d', 'none', 'unset', 'list.0'])
      expect(entryOf(value, [field]), field).toBeUndefined()
  })

  it('sorts values without an order first, and bytes as strings', () => {
    for (const x of [Number.NaN, [1], { a: 1 }]) {
      expect(entryOf({ x }, ['x'])).toBe('\0k')
      expect(termsOf([x])).toBeUndefined()
    }
    for (const length of [0, 2, 300])
      expect(entryOf({ x: Buffer.alloc(length, 'a') }, ['x'])).toBe(`${termsOf(['a'.repeat(length)])}k`)
  })

  it('compares with bigint bounds of any size', () => {
    const ascending = [
      -Infinity,
      -(10n ** 400n),
      -1e300,
      2 ** 80,
      2n ** 80n + 2n ** 20n,
      1e300,
      10n ** 400n,
      Infinity,
    ]
    const terms = ascending.map((value) => termsOf([value]))
    expect([...new Set(terms)].sort()).toEqual(terms)
  })

  it('never throws on bytes that are not valid MessagePack', () => {
    const stored = pack({ a: 1, b: 'text', c: new Date(0) }, 1_000)
    fc.assert(
      fc.property(fc.nat(stored.length - 1), fc.nat(255), fc.nat(stored.length), (at, byte, length) => {
        const bytes = Buffer.from(stored)
        bytes[at] = byte
        valueEntry(bytes, 0, length, messagePack, [fieldOf('c')], 'k')
      }),
    )
  })

  it('of a long string keeps only a prefix, which no bound equals', () => {
    const long = 'x'.repeat(2_000)
    const entry = entryOf({ x: long }, ['x']) as string
    expect(entry.length).toBeLessThan(1_100)
    expect(entry > (termsOf(['x'.repeat(1_024)]) as string)).toBe(true)
    expect(entry.startsWith(prefixTermOf('xxx'))).toBe(true)
  })
})
