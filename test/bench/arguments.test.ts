// A benchmark refuses a mistyped option, because it would otherwise measure something else or nothing.

import { expect, it } from 'vitest'
import { checkOptions, positiveNumber, selectNames, UsageError, wholeNumber } from '../../bench/arguments.mjs'

it('valid options select workloads and give numbers', () => {
  expect(selectNames(['get', 'put', 'durable put'], 'put')).toEqual(['put', 'durable put'])
  expect(selectNames(['get', 'put'])).toEqual(['get', 'put'])
  expect(wholeNumber('rounds', '2', 2)).toBe(2)
  expect(positiveNumber('seconds', '0.5')).toBe(0.5)
})

it.each([
  ['there is no option --round', () => checkOptions({ round: '3' }, ['rounds'])],
  ['--rounds needs a value', () => checkOptions({ rounds: undefined }, ['rounds'])],
  ['at least 2', () => wholeNumber('rounds', '1', 2)],
  ['a whole number', () => wholeNumber('rounds', '2.5', 2)],
  ['a positive number', () => positiveNumber('seconds', '0')],
  ['a positive number', () => positiveNumber('seconds', 'Infinity')],
  ['matches none', () => selectNames(['get'], 'put')],
  ['Invalid regular expression', () => selectNames(['get'], '(')],
])('an invalid option is refused with "%s"', (message, call) => {
  expect(call).toThrow(UsageError)
  expect(call).toThrow(message)
})
