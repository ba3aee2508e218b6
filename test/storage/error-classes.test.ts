// A store is replaced when its node exits with a corruption error, so no other error may be mistaken for one.

import { expect, test } from 'vitest'
import { isCorruption } from '../../src/storage/store.js'
import { filesOf, sourceOf } from '../tidy/sources.js'

test.each([
  ['Corruption: block checksum mismatch in /data/node-1/000012.sst', true],
  ['IO error: /home/corrupt/data/LOCK: Permission denied', false],
  ['x is not a function\nthe last decisions before it:\n  rebuilding an index: its rows are corrupt', false],
])('%j is classified as corruption: %s', (message, expected) => {
  expect(isCorruption(new Error(message))).toBe(expected)
})

test('no decoding error or failed assertion of a node reads like a corrupt store', () => {
  const thrown = /(?:new (?:Malformed|Error)\(|\bassert\(.*, )\s*(['`].*['`])/g
  const messages = filesOf(['src/base', 'src/core', 'src/actors', 'src/storage', 'src/runtime'], ['.ts'])
    .filter((path) => !/\/(sqlite|rocksdb)\//.test(path))
    .flatMap((path) => [...sourceOf(path).text.matchAll(thrown)].map(([, message]) => message as string))
  expect(messages.length).toBeGreaterThan(50)
  expect(messages.filter((message) => isCorruption(new Error(message)))).toEqual([])
})
