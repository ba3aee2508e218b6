// Tests how the encoder treats instances of classes.

import { expect, onTestFinished, test, vi } from 'vitest'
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

test('an instance with only private state is stored as {}, with one warning that names its class', () => {
  class Money {
    readonly #cents = 1
    get cents(): number {
      return this.#cents
    }
  }
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  expect(roundTrip([new Money(), new Money(), {}, Object.create(null)])).toEqual([{}, {}, {}, {}])
  expect(warn.mock.calls).toEqual([[expect.stringContaining('Money'), expect.anything()]])
})
