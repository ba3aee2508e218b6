// Suggesting the correct name for a misspelled one.

import { expect, test } from 'vitest'
import { closest } from '../../dist/base/closest.js'

const options = ['dir', 'nodes', 'hash', 'memory', 'conflicts', 'ttl', 'expiresAt']

test.each([
  ['node', 'nodes'],
  ['noeds', 'nodes'],
  ['dri', 'dir'],
  ['di', 'dir'],
  ['Conflict', 'conflicts'],
  ['exp', 'expiresAt'],
  ['path', undefined],
  ['max', undefined],
])('the suggestion for %s is %s', (word, expected) => {
  expect(closest(word, options)).toBe(expected)
})
