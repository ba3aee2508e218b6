// Hybrid logical time (Kulkarni et al., "Logical Physical Clocks", 2014): close to the wall clock, yet greater than every stamp
// seen before, whatever the wall clock does. One number below 2^53: milliseconds and an 11-bit count, which may overflow into
// the milliseconds without harm.

import type { Millis } from '../../base/units.js'
import type { Timestamp } from './object.js'

const perMilli = 2048
/** The end of 2099. A wall clock that is far ahead must not use up the numbers below 2^53, which last until 2109. */
export const wallMax: Millis = 4_102_444_800_000

/** max(wall clock, last + 1). */
export function nextTimestamp(last: Timestamp, wall: Millis): Timestamp {
  return Math.max(Math.floor(Math.min(wall, wallMax)) * perMilli, last + 1)
}

/** No stamp made from an earlier wall clock is greater, unless it was counted on from another stamp. */
export function clockTimestamp(wall: Millis): Timestamp {
  return Math.ceil(Math.min(wall, wallMax) * perMilli)
}

/** For clock entries. */
export function timestampSeconds(stamp: Timestamp): number {
  return Math.floor(timestampMillis(stamp) / 1000)
}

export function timestampMillis(stamp: Timestamp): Millis {
  return Math.floor(stamp / perMilli)
}
