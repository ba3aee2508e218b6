// The entries of a range are trusted without a get only if no key is among them twice.

import { expect, test } from 'vitest'
import { areVouchedFor } from '../../dist/actors/gateway/range.js'
import { termsOf } from '../../dist/core/indexing/terms.js'
import { startWorld } from '../lab/sim/helpers.js'

test.each([
  ['two keys', 'b', true],
  ['one key at two places', 'a', false],
])('with r = 1, two replicas that list %s', (_, other, isVouchedFor) => {
  const { ring } = startWorld({ seed: 1, nodes: 3 })
  const entries = [`${termsOf([1])}a`, `${termsOf([2])}${other}`]
  const listed = new Map(entries.map((entry, at) => [at + 1, new Set([entry])]))
  const range = { prefix: 'rows\0', fields: ['v'], n: 3, r: 1 }
  expect(areVouchedFor(ring, range, entries, listed, () => true)).toBe(isVouchedFor)
})
