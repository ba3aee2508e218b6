// Measures how long this thread has been paused, by the lateness of a periodic timer. A pause is any time in
// which the event loop does not turn: a long loop, `execSync`, a breakpoint or a lack of CPU time.
//
// Invariant: the running time, which leaves out the pauses, never goes backwards.

import type { Millis } from '../../../base/units.js'

/** The interval of `tick`. */
export const tickMs: Millis = 100
/** Timers are this late even in an idle thread. */
const jitterMs: Millis = 10

export class PauseClock {
  tickedAt: Millis = 0
  private earlierMs: Millis = 0
  /** The time from which the next tick is late. */
  private dueAt: Millis = Number.POSITIVE_INFINITY

  /** Call this when the timer starts, and whenever it fires. */
  tick(at: Millis): void {
    this.earlierMs = this.pausedMs(at)
    this.tickedAt = at
    this.dueAt = at + tickMs + jitterMs
  }

  /** Call this when the timer stops, because an idle thread is not paused. */
  stop(at: Millis): void {
    this.tick(at)
    this.dueAt = Number.POSITIVE_INFINITY
  }

  /** Returns the total length of all pauses, including one that no tick has ended yet. */
  pausedMs(at: Millis): Millis {
    return this.earlierMs + Math.max(0, at - this.dueAt)
  }

  runningTime(at: Millis): Millis {
    return at - this.pausedMs(at)
  }
}
