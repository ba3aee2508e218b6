// Escaping of user data for terminals.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { printable, stackLines } from '../../dist/base/printable.js'

test('escape sequences, line breaks and bidirectional controls become visible', () => {
  expect(printable('a\x1b[2J\x07\nb\x9b\x7f\u202e\u2028\ud83d')).toBe(
    'a\\u001b[2J\\u0007\\nb\\u009b\\u007f\\u202e\\u2028\\ud83d',
  )
})

test('ordinary text is unchanged', () => {
  const text = 'C:\\data "größe" 東京 👩‍💻 µs'
  expect(printable(text)).toBe(text)
})

test('escaped JSON has the same value and no control character', () => {
  const anyUnit = fc.oneof(fc.nat(0xa0), fc.nat(0xffff)).map((code) => String.fromCharCode(code))
  fc.assert(
    fc.property(fc.string({ unit: anyUnit }), (text) => {
      const line = printable(JSON.stringify(text))
      expect(line).not.toMatch(/\p{Cc}/u)
      expect(JSON.parse(line)).toBe(text)
    }),
  )
})

test('only the frames of a stack trace get lines of their own', () => {
  expect(stackLines('Error: a\nforged\n    at main')).toEqual(['Error: a\nforged', '    at main'])
})
