// The offset of the wall clock from the monotonic clock. Last-write-wins uses the wall clock, so an earlier
// write may win if that clock is adjusted during a run.

import type { Millis } from '../../base/units.js'
import { now, wall } from '../../runtime/threads/clock.js'

const triesMax = 10

/** Uses the fastest of several samples, as the thread may be preempted between reading the two clocks. */
export function wallOffset(): Millis {
  let least = Number.POSITIVE_INFINITY
  let offset = 0
  for (let i = 0; i < triesMax; i++) {
    const before = now()
    const read = wall()
    const took = now() - before
    if (took >= least) continue
    least = took
    offset = read - before
  }
  return offset
}
