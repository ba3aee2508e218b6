// Parsing numbers from stored bytes, adding decimals with the same digits as Redis, and encoding operations
// and results.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { pack } from '../../../dist/client/values/pack.js'
import { addDecimals } from '../../../dist/core/crdt/decimals.js'
import { codecs, integerOf } from '../../../dist/core/crdt/numbers.js'
import {
  decodeOperation,
  decodeResult,
  encodeOperation,
  encodeResult,
  operation,
} from '../../../dist/core/crdt/operation.js'
import { runs } from '../../support/runs.js'

const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n })

describe('an integer', () => {
  it('is parsed from a string and from MessagePack', () => {
    fc.assert(
      fc.property(int64, (number) => {
        expect(integerOf(codecs.text, Buffer.from(number.toString()))).toBe(number)
        expect(integerOf(codecs.messagePack, pack(number, 100))).toBe(number)
        const small = Number(number >> 12n)
        expect(integerOf(codecs.messagePack, pack(small, 100))).toBe(BigInt(small))
      }),
      { numRuns: runs(10_000) },
    )
  })

  it('is not parsed from any other value', () => {
    for (const text of ['', ' 1', '1 ', '+1', '01', '-0', '1.5', 'x', '9223372036854775808', '1e3'])
      expect(integerOf(codecs.bytes, Buffer.from(text)), text).toBeUndefined()
    for (const value of [1.5, null, true, [1], { a: 1 }, '1'])
      expect(integerOf(codecs.messagePack, pack(value, 100)), String(value)).toBeUndefined()
  })
})

describe('a sum of decimal fractions', () => {
  it.each([
    ['10.5', '0.1', '10.6'],
    ['0.1', '0.2', '0.3'],
    ['5.0e3', '2.0e2', '5200'],
    ['1', '0.25', '1.25'],
    ['3', '-3', '0'],
    ['1.23', '-1.24', '-0.01'],
    ['17179869184', '1.5', '17179869185.5'],
    ['.5', '1.', '1.5'],
  ])('%s + %s is %s', (a, b, sum) => {
    expect(addDecimals(a, b)).toBe(sum)
  })

  it('refuses a string that is not a decimal number', () => {
    for (const text of ['', '.', 'x', '1 ', ' 1', '1e', '1e99999', 'nan'])
      expect(addDecimals('1', text), text).toBeUndefined()
  })
})

describe('an operation', () => {
  const bytes = fc.uint8Array({ maxLength: 40 }).map((each) => Buffer.from(each))

  it('and a result each survive an encoding round trip', () => {
    fc.assert(
      fc.property(
        int64,
        int64,
        int64,
        fc.array(bytes, { maxLength: 5 }),
        fc.boolean(),
        (amount, min, max, parts, isNamed) => {
          const wanted = operation('add', parts, { amount, min, max, id: isNamed ? 'name' : '' })
          expect(decodeOperation(encodeOperation(wanted))).toEqual(wanted)
          expect(decodeResult(encodeResult({ count: amount, parts }))).toEqual({ count: amount, parts })
        },
      ),
      { numRuns: runs(3_000) },
    )
  })
})
