// Tests the state of a cache entry at the boundaries of its ttl, stale and grace windows, and after
// invalidations.

import { describe, expect, test } from 'vitest'
import { CacheEntry, kinds } from '../../../dist/client/cache/store/entry.js'
import {
  createInvalidations,
  Invalidations,
  tagSlot,
  wholeSlot,
} from '../../../dist/runtime/shared/invalidations.js'

const created = 1_800_000_000_000
const whole = wholeSlot('cache')
const tag = tagSlot('tag')
const value = { encoding: 1, bytes: Buffer.from('value') }

function entryOf(times: { ttl: number; stale: number; grace: number }, number = 0): CacheEntry {
  const head = { kind: kinds.value, createdAt: created, loadMs: 3, number, slots: [tag], ...times }
  return CacheEntry.of(head, value)
}

describe('an entry', () => {
  const invalidations = new Invalidations(createInvalidations())

  test.each([
    { ttl: 1000, stale: 0, grace: 0, states: { 0: 'fresh', 999: 'fresh', 1000: 'gone', 1001: 'gone' } },
    { ttl: 1000, stale: 500, grace: 0, states: { 999: 'fresh', 1000: 'stale', 1499: 'stale', 1500: 'gone' } },
    { ttl: 1000, stale: 0, grace: 500, states: { 999: 'fresh', 1000: 'grace', 1499: 'grace', 1500: 'gone' } },
    {
      ttl: 1000,
      stale: 200,
      grace: 500,
      states: { 1199: 'stale', 1200: 'grace', 1499: 'grace', 1500: 'gone' },
    },
    { ttl: 1000, stale: 500, grace: 200, states: { 1200: 'stale', 1499: 'stale', 1500: 'gone' } },
    { ttl: 0, stale: 100, grace: 0, states: { 0: 'stale', 99: 'stale', 100: 'gone' } },
    { ttl: Number.POSITIVE_INFINITY, stale: 0, grace: 0, states: { 0: 'fresh', 1e14: 'fresh' } },
  ])('with ttl $ttl, stale $stale and grace $grace has the states $states', ({ states, ...times }) => {
    for (const [ms, state] of Object.entries(states)) {
      expect([ms, entryOf(times).stateAt(created + Number(ms), invalidations, [whole])]).toEqual([ms, state])
    }
  })

  test('is invalidated by its tag or its cache, unless it was created afterwards', () => {
    const times = { ttl: 1000, stale: 500, grace: 2000 }
    for (const slot of [whole, tag]) {
      const old = entryOf(times, invalidations.last)
      const state = (ms: number) => old.stateAt(created + ms, invalidations, [whole])
      expect(state(99)).toBe('fresh')
      const number = invalidations.raise([slot], 'stale', created + 100)
      // The stale and grace windows start at the time of the invalidation.
      expect([100, 599, 600, 2099, 2100].map(state)).toEqual(['stale', 'stale', 'grace', 'grace', 'gone'])
      expect(entryOf(times, number).stateAt(created + 100, invalidations, [whole])).toBe('fresh')
      invalidations.raise([slot], 'gone', created + 200)
      expect([0, 200, 600].map(state)).toEqual(['gone', 'gone', 'gone'])
      invalidations.raise([slot], 'stale', created + 300)
      expect(state(300)).toBe('gone')
    }
  })

  test('keeps its value', () => {
    expect(entryOf({ ttl: 1, stale: 0, grace: 0 }).copy().value).toBe('value')
  })
})
