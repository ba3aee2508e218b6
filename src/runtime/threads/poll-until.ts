// Waits for a condition that no event announces. Shutdowns use it to wait for requests in flight.

import { sleep } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { now, threadClock } from './clock.js'

const pollMs: Millis = 5

/** Resolves when `isDone` returns true, or after `msMax`. */
export async function pollUntil(isDone: () => boolean, msMax: Millis): Promise<void> {
  const until = now() + msMax
  while (!isDone() && now() < until) await sleep(threadClock, pollMs)
}
