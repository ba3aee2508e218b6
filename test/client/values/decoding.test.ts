// Shapes and masters change only the speed of decoding: every path returns the same value.

import fc from 'fast-check'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Malformed } from '../../../dist/base/bytes.js'
import { limits } from '../../../dist/base/limits.js'
import { masterOf } from '../../../dist/client/values/master.js'
import { pack } from '../../../dist/client/values/pack.js'
import { clearShapes, findShape, learnShape, refusedNamesMax } from '../../../dist/client/values/shapes.js'
import { unpack } from '../../../dist/client/values/unpack.js'
import { runs } from '../../support/runs.js'
import { describeExactly, spoil } from './helpers.js'

beforeEach(clearShapes)
afterEach(() => {
  vi.unstubAllGlobals()
  clearShapes()
})

const encode = (value: unknown) => pack(value, 1e7)
const decode = (bytes: Buffer, isCompact = false) => unpack(bytes, 0, bytes.length, isCompact)
/** Enough repetitions for the decoder and for a master to learn a shape. */
const often = 35

const name = fc.oneof(
  fc.constantFrom(
    '',
    'a',
    'ab',
    'abc',
    'abcd',
    'abce',
    '0',
    '7',
    '-1',
    'é',
    'constructor',
    '__proto_',
    'n'.repeat(40),
  ),
  fc.string({ unit: 'binary', maxLength: 6 }).filter((text) => text !== '__proto__'),
)
const leaf = fc.oneof(
  fc.constantFrom(null, undefined, true, -0, Number.NaN),
  fc.integer(),
  fc.double(),
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
  fc.string({ maxLength: 300, size: 'max' }),
  fc.string({ unit: 'binary', maxLength: 100, size: 'max' }),
  fc.date({ noInvalidDate: true }),
  fc.uint8Array().map((bytes) => Buffer.from(bytes)),
)
const objectOf = (part: fc.Arbitrary<unknown>, maxLength: number) =>
  fc.array(fc.tuple(name, part), { maxLength, size: 'max' }).map((entries) => Object.fromEntries(entries))
const containerOf = (part: fc.Arbitrary<unknown>) =>
  fc.oneof(fc.sparseArray(part, { maxLength: 5 }), objectOf(part, 4))
const wideOf = (part: fc.Arbitrary<unknown>) =>
  fc
    .array(part, { minLength: 17, maxLength: 19 })
    .map((parts) => Object.fromEntries(parts.map((each, i) => [`f${i}`, each])))
const inner = fc.oneof(leaf, containerOf(leaf))
const document = containerOf(fc.oneof(leaf, containerOf(inner), wideOf(inner)))

test('every decode and every copy equals the stored value, whatever callers did to earlier ones', () => {
  fc.assert(
    fc.property(document, (value) => {
      const bytes = encode(value)
      const expected = describeExactly(value)
      const first = decode(bytes, true)
      const master = masterOf(first)
      spoil(first)
      for (let i = 0; i < often; i++) {
        for (const own of [decode(bytes), master.copy()]) {
          expect(describeExactly(own)).toBe(expected)
          spoil(own)
        }
      }
    }),
    { numRuns: runs(1_000) },
  )
})

test('corrupt and truncated bytes have the same outcome with and without known shapes', () => {
  const outcomeOf = (bytes: Buffer, end: number) => {
    try {
      return describeExactly(unpack(bytes, 0, end))
    } catch (error) {
      expect(error).toBeInstanceOf(Malformed)
      return (error as Error).message
    }
  }
  const intact = encode([{ id: 1, name: 'Ann', address: { a: 1.5, street: 'Long Street 1234' } }, { id: 2 }])
  for (let at = 0; at < intact.length; at++) {
    const flipped = [1, 0x20, 0x80].map((bit) =>
      Buffer.from(intact).fill((intact[at] as number) ^ bit, at, at + 1),
    )
    const outcomes = () => [outcomeOf(intact, at), ...flipped.map((bytes) => outcomeOf(bytes, bytes.length))]
    clearShapes()
    const expected = outcomes()
    for (const names of [['id', 'name', 'address'], ['a', 'street'], ['id']]) learnShape(names)
    expect(outcomes()).toEqual(expected)
  }
})

test('__proto__ and repeated names, which other programs may write, never change a prototype', () => {
  const parts = ['__proto__', { polluted: true }, 'a', 1, 'a', 2].map(encode)
  const bytes = Buffer.concat([Buffer.from([0x83]), ...parts])
  const master = masterOf(decode(bytes))
  const expected = describeExactly({ __proto_: { polluted: true }, a: 2 })
  for (let i = 0; i < often; i++)
    expect([decode(bytes), master.copy()].map(describeExactly)).toEqual([expected, expected])
})

test('strings get the shortest header at every boundary, and lone surrogates are refused', () => {
  for (const length of [1, 15, 16, 31, 32, 85, 86, 127, 128, 129, 255, 256, 4_095, 4_096, 65_536]) {
    for (const text of ['a', 'é', '€'].map((letter) => letter.repeat(length))) {
      const size = Buffer.byteLength(text)
      expect(encode(text).length - size).toBe(size < 32 ? 1 : size < 256 ? 2 : size < 65_536 ? 3 : 5)
      expect(decode(encode([text, text]))).toEqual([text, text])
      expect(() => encode(`${text}\ud800`)).toThrow('lone surrogate')
    }
  }
})

test('generated code contains no property name and no value', () => {
  const sources: string[] = []
  const construct = (target: FunctionConstructor, parts: string[]) => {
    sources.push(parts.join())
    return new target(...parts)
  }
  vi.stubGlobal('Function', new Proxy(Function, { construct }))
  const value = Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`secret"}${i}`, 'secret']))
  for (let i = 0; i < often; i++) expect(decode(encode(value))).toEqual(value)
  expect(masterOf({ value }).copy()).toEqual({ value })
  expect(sources).toHaveLength(2)
  expect(sources.join()).not.toContain('secret')
})

test('objects with ever new names get no shape', () => {
  const names = Array.from({ length: 5_000 }, (_, i) => `user ${i}`)
  for (const each of names) decode(encode({ [each]: 1 }))
  expect(names.filter((each) => findShape([each]) !== undefined)).toEqual([])
})

test('a full table refuses shapes until it starts over, and masters outlive their shapes', () => {
  const size = 200
  const namesOf = (shape: number) => Array.from({ length: size }, (_, i) => `field ${shape} ${i}`)
  const fitting = Math.floor(limits.shapeNamesMax / size)
  for (let shape = 0; shape < fitting; shape++) expect(learnShape(namesOf(shape))).toBeDefined()
  const value = Object.fromEntries(namesOf(0).map((each) => [each, [each]]))
  const master = masterOf(decode(encode(value)))
  master.copy()
  const late = namesOf(fitting)
  let refusals = 0
  while (learnShape(late) === undefined && refusals < refusedNamesMax) refusals++
  expect(refusals).toBe(Math.ceil(refusedNamesMax / size))
  expect(findShape(namesOf(0))).toBeUndefined()
  for (let i = 0; i < often; i++) expect(master.copy()).toEqual(value)
  expect(findShape(namesOf(0))).toBeDefined()
})
