// Waits for a condition that no event announces. Shutdowns use it to wait for requests in flight.

import { sleep } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { now, threadClock } from './clock.js'

const pollMs: Millis = 5

/** Resolves to true when `isDone` returns true, or to false after `msMax`. */
export async function pollUntil(isDone: () => boolean, msMax: Millis): Promise<boolean> {
  for (const until = now() + msMax; !isDone(); await sleep(threadClock, pollMs))
    if (now() >= until) return false
  return true
}
