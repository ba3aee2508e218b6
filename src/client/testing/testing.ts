// The `ringspun/testing` module: a clock with which tests advance time for all threads at once.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { wallMax } from '../../core/versions/timestamp.js'
import { moveClock, threadWall } from '../../runtime/threads/clock.js'

/**
 * The clock that all clusters and threads of this process use for expiry. It follows the system clock until a
 * test advances it. Request timeouts always use real time.
 */
export const clock = {
  /** Returns the current Unix time in milliseconds. Use it, not `Date.now()`, to compute an `expiresAt`. */
  now(): Millis {
    return threadWall()
  },

  /**
   * Advances the clock by this many milliseconds, for open clusters and for those opened later. The clock
   * cannot move backwards, because last-write-wins depends on it. Fails with `option-invalid` for a negative
   * number, or beyond the year 2099.
   * @example
   * await sessions.put('ann', 'Oslo', { ttl: 60_000 })
   * clock.advance(60_000)
   * console.log(await sessions.has('ann')) // false
   */
  advance(ms: Millis): void {
    if (!(ms >= 0) || clock.now() + ms > wallMax) {
      const reason = `advance requires a non-negative number of milliseconds, and cannot go beyond the year 2099, got ${String(ms)}`
      throw new RingspunError('option-invalid', reason)
    }
    moveClock(ms)
  },
} as const
