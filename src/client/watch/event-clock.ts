// The clock and timers that a client uses for change events. The simulator provides its own.

import type { Millis } from '../../base/units.js'
import { clearInterval, now, setInterval, setTimeout } from '../../runtime/threads/clock.js'

export interface Timing {
  now(): Millis
  /** Runs a function after a delay. None of these timers keeps the process alive. */
  after(ms: Millis, run: () => void): void
  /** Runs a function periodically, and returns a function that stops it. */
  every(ms: Millis, run: () => void): () => void
}

export const threadTiming: Timing = {
  now,
  after: (ms, run) => void setTimeout(run, ms).unref(),
  every: (ms, run) => {
    const timer = setInterval(run, ms).unref()
    return () => clearInterval(timer)
  },
}
