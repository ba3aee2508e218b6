// Caches must work in application tests that mock `Date`, often with a clock that starts in 1970.

import { expect, test, vi } from 'vitest'
import { openShared } from '../helpers.js'

const cluster = await openShared()

test.each(['1970-01-01', '2020-01-01', '2035-01-01'])(
  'a cache works while Date is mocked to %s',
  async (date) => {
    vi.useFakeTimers({ now: new Date(date), toFake: ['Date'] })
    try {
      const cache = cluster.cache(`pages-${date}`)
      let loads = 0
      expect([await cache.getOrSet('a', () => ++loads), await cache.getOrSet('a', () => ++loads)]).toEqual([
        1, 1,
      ])
      await cache.set('b', 'B')
      expect(await cache.get('b')).toBe('B')
      vi.advanceTimersByTime(61_000)
      expect(await cache.get('b')).toBeUndefined()
      expect(await cache.getOrSet('a', () => ++loads)).toBe(2)
    } finally {
      vi.useRealTimers()
    }
  },
)
