// Patching a counter's bytes must give the same result as decoding and encoding it.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { apply } from '../../../dist/core/crdt/apply.js'
import { addInPlace, decodeTyped, encodeTyped } from '../../../dist/core/crdt/typed-value.js'
import { runs } from '../../support/runs.js'
import { adding } from './replicas.js'

const writing = (stamp: number, isExact: boolean, node = 1) => ({
  node,
  stamp,
  isExact,
  expires: 0,
  random: () => 0,
})

test('two additions leave the same counter as one addition of their sum', () => {
  fc.assert(
    fc.property(fc.integer(), fc.integer(), fc.boolean(), (first, second, isExact) => {
      const before = apply(undefined, adding(first), writing(10, isExact)).value
      const { value, number } = addInPlace(before, adding(second), writing(20, isExact))
      const atOnce = decodeTyped(apply(undefined, adding(first + second), writing(20, isExact)).value)
      expect(number).toBe(BigInt(first + second))
      expect(decodeTyped(value)).toEqual({ ...atOnce, origin: decodeTyped(before).origin })
      expect([...value]).toEqual([...encodeTyped(decodeTyped(value))])
    }),
    { seed: 1, numRuns: runs(400) },
  )
})

test('another node, another mode and a sum out of bounds take the general path', () => {
  const { value } = apply(undefined, adding(1), writing(10, true))
  expect(addInPlace(value, adding(1), writing(20, true, 2))).toBeUndefined()
  expect(addInPlace(value, adding(1), writing(20, false))).toBeUndefined()
  expect(addInPlace(value, { ...adding(1), max: 1n }, writing(20, true))).toBeUndefined()
})
