// Hybrid logical clock timestamps (Kulkarni et al., "Logical Physical Clocks", 2014). A timestamp stays close
// to the wall clock, yet is greater than every timestamp seen before, whatever the wall clock does. It is a
// single number below 2^53, made of the milliseconds and an 11-bit counter. The counter may harmlessly
// overflow into the milliseconds.

import type { Millis } from '../../base/units.js'
import type { Timestamp } from './object.js'

const perMilli = 2048
/**
 * The wall clock is capped at the end of 2099, so that a clock that is far ahead cannot exhaust the numbers
 * below 2^53, which last until 2109.
 */
export const wallMax: Millis = 4_102_444_800_000

/** Returns the greater of the wall clock and `last + 1`. */
export function nextTimestamp(last: Timestamp, wall: Millis): Timestamp {
  return Math.max(Math.floor(Math.min(wall, wallMax)) * perMilli, last + 1)
}

/**
 * Converts a wall clock time to a timestamp. No timestamp from an earlier wall clock time is greater, unless
 * it was incremented from another timestamp.
 */
export function clockTimestamp(wall: Millis): Timestamp {
  return Math.ceil(Math.min(wall, wallMax) * perMilli)
}

/** Converts a timestamp to seconds, the unit of clock entries. */
export function timestampSeconds(stamp: Timestamp): number {
  return Math.floor(timestampMillis(stamp) / 1000)
}

export function timestampMillis(stamp: Timestamp): Millis {
  return Math.floor(stamp / perMilli)
}
