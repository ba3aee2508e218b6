// Tests how the encoder treats instances of classes.

import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { decodeValue, encodeValue } from '../../../dist/client/values/codec.js'

const roundTrip = (value: unknown) => {
  const { bytes, encoding } = encodeValue(value, 'auto', 1e6)
  return decodeValue({ value: bytes, encoding }, 'auto')
}

test('toJSON applies to an object with a toStringTag, but not to dates and bytes', () => {
  const price = { [Symbol.toStringTag]: 'Decimal', toJSON: () => '19.9' }
  const kept = [new Date(5), Buffer.from('a')]
  const wrapped = [price, ...kept].map((value) => ({ toJSON: () => value }))
  expect(roundTrip([price, ...kept, ...wrapped])).toEqual(['19.9', ...kept, '19.9', ...kept])
})

test('a refusal names the property', () => {
  expect(() => roundTrip({ rows: [0, { 'by id': new Map() }] })).toThrow('(at rows[1]["by id"])')
  expect(() => roundTrip(new Map())).toThrow(/changed$/)
})

const instanceOf = (members: string, base = 'Object'): unknown =>
  runInNewContext(`const state = new WeakMap(); new (class Money extends (${base}) { ${members} })`)

test.each([
  ['#cents = 1; get cents() { return this.#cents }'],
  ['unit = "EUR"; #cents = 1; #format() { return this.#cents }'],
  ['unit = "EUR"; #cents = 1; cents() { return this.#cents ?? fail("Money#cents() has no value") }'],
  ['unit = "EUR"', 'class { #cents = 1; get cents() { return this.#cents } }'],
  ['unit = "EUR"; get cents() { return state.get(this) }'],
  ['unit = "EUR"; get cents() { return __classPrivateFieldGet(this, _Money_cents, "f") }'],
  ['unit = "EUR"; [Symbol("cents")] = 1'],
  ['unit = Object.defineProperty(this, "cents", { value: 1 }) && "EUR"'],
  ['unit = "EUR"; #cents = 1; toJSON() { return this.#cents && this }'],
  ['get cents() { return lookUp(self()) }'],
  ['total = 1', 'Array'],
  ['#total = 1; get total() { return this.#total }', 'Array'],
  ['zone = "UTC"', 'Date'],
])('an instance that would lose state is refused: %s', (members, base) => {
  expect(() => roundTrip({ rows: [instanceOf(members, base)] })).toThrow(
    expect.objectContaining({
      code: 'value-invalid',
      message: expect.stringMatching(/(a Money|an array) that would be stored without .*at rows\[0\]/),
      remedy: expect.stringMatching(/toJSON|plain array/),
    }),
  )
})

test.each([
  'save() { return repository.save(this) }',
  '#check() {} save() { this.#check() }',
  'static async #check() {} #checkAll () {} save() { Money.#check(); this.#checkAll() }',
  '#check() {} save() { this.#check(); return "Money#check failed" } // see #check\n',
  '#check() {} static is(other) { return #check in other } save() { this.#check() }',
  'get #sign() { return 1 } format() { return this.#sign }',
  'static #count = 0; count() { return Money.#count }',
  'save() { __classPrivateFieldGet(this, _Money_instances, "m", _Money_check).call(this) }',
  'color() { return "#fff" }',
  '#cents = 1; toJSON() { return { cents: this.#cents } }',
])('an instance with the members %j is stored whole', (members) => {
  expect(roundTrip(instanceOf(`cents = 1; ${members}`))).toEqual({ cents: 1 })
})

test('instances without state, and subclasses of Array and Date without fields, are stored', () => {
  class Rows extends Array {}
  class Day extends Date {}
  const values = [instanceOf(''), Object.create(null), Rows.of(1), new Day(5)]
  expect(roundTrip(values)).toEqual([{}, {}, [1], new Date(5)])
})
