// A gateway's record of its own writes that the first replica may be missing (actors/gateway/unseen-writes).

import { expect, it } from 'vitest'
import { UnseenWrites } from '../../dist/actors/gateway/unseen-writes.js'

it('a key is tracked until the first replica has its latest put', () => {
  const strays = new UnseenWrites(1_000)
  expect([strays.isEmpty, strays.has(7, 0)]).toEqual([true, false])
  strays.note(7, 1, 10)
  strays.note(7, 2, 11)
  strays.forget(7, 1)
  expect([strays.has(7, 12), strays.has(8, 12), strays.isEmpty]).toEqual([true, false, false])
  strays.forget(7, 2)
  expect([strays.has(7, 13), strays.isEmpty]).toEqual([false, true])
})

it('a write is dropped from the record once it can no longer be in flight, and not before', () => {
  const strays = new UnseenWrites(1_000)
  strays.note(7, 0, 500)
  expect(strays.has(7, 1_499)).toBe(true)
  expect(strays.has(7, 1_500)).toBe(true)
  expect(strays.has(7, 2_600)).toBe(false)
  expect(strays.isEmpty).toBe(true)
})

it('after an overflow, every key counts as possibly unseen for a while', () => {
  const strays = new UnseenWrites(1_000)
  for (let hash = 0; hash < 140_000; hash++) strays.note(hash, 0, 10)
  expect(strays.has(1_000_000, 20)).toBe(true)
  expect(strays.has(1_000_000, 5_000)).toBe(false)
  expect(strays.has(1_000_000, 10_000)).toBe(false)
  expect(strays.isEmpty).toBe(true)
})
