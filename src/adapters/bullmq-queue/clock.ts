// The clock of the queues. BullMQ uses the global `Date` and timers, so the queues use them too, and both
// follow the same fakes in a test.
//
// Invariant: no wall-clock deadline is trusted for longer than the period for which it was set.

import type { Clock } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'

export const queueClock: Clock = { now: () => performance.now(), after: (ms, run) => setTimeout(run, ms) }

/** Whether a deadline is further away than its period, because the wall clock has moved backwards. */
export function isTooDistant(deadline: Millis, periodMs: Millis): boolean {
  return deadline > Date.now() + periodMs
}

/** For deadlines that are safe to end early. Others are shortened instead. */
export function isDue(deadline: Millis, periodMs: Millis): boolean {
  return deadline <= Date.now() || isTooDistant(deadline, periodMs)
}
