// Tests which of a thread's calls of a tier wait for each other.

import { expect, test } from 'vitest'
import { TierOrder } from '../../../dist/client/cache/tier/tier-order.js'

test('an invalidation waits for all earlier sets with its tags, and for no others', () => {
  const order = new TierOrder()
  const [first, second] = [order.enter('set', ['a']), order.enter('set', ['a', 'b'])]
  const waiting = [['a'], ['b'], ['c'], undefined].map((tags) => order.enter('invalidate', tags))
  order.enter('set', ['a', 'b', 'c'])
  const areFree = () => waiting.map(({ blockers }) => blockers === 0)
  expect(areFree()).toEqual([false, false, true, false])
  order.end(second)
  expect(areFree()).toEqual([false, true, true, false])
  order.end(first)
  expect(areFree()).toEqual([true, true, true, true])
})

test('a set waits for all earlier invalidations of its tags', () => {
  const order = new TierOrder()
  const earlier = [['a'], ['a'], undefined].map((tags) => order.enter('invalidate', tags))
  const set = order.enter('set', ['a'])
  for (const call of earlier.reverse()) {
    expect(set.blockers).toBeGreaterThan(0)
    order.end(call)
  }
  expect(set.blockers).toBe(0)
})

test('a call that gives up its place lets no later one pass the call in the tier', () => {
  const order = new TierOrder()
  const calls = [0, 1, 2].map(() => order.enter('delete'))
  expect(calls.map((call) => order.joinKey(call, 'key'))).toEqual([true, false, false])
  order.end(calls[1])
  expect([order.callOf('key') === calls[0], calls[2].blockers]).toEqual([true, 1])
  order.end(calls[0])
  expect([order.callOf('key') === calls[2], calls[2].blockers]).toEqual([true, 0])
})
