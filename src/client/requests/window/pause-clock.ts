// Measures how long this thread has been paused, by the lateness of a periodic timer. A pause is any time in
// which the event loop does not turn: a long loop, `execSync`, a breakpoint or a lack of CPU time.
//
// A default timeout excuses pauses while the nodes respond. Since their last success, it excuses only the
// longest one, or a busy thread would wait many timeouts for nodes that hang.
//
// Invariant: the running time, which leaves out the pauses, never goes backwards.

import type { Millis } from '../../../base/units.js'

/** The interval of `tick`. */
export const tickMs: Millis = 100
/** Timers are this late even in an idle thread. */
const jitterMs: Millis = 10
/** A shorter running time proves no silence: a pause can delay both a request and its response. */
const roundTripMs: Millis = 3 * tickMs

interface Pause {
  readonly ms: Millis
  readonly endedAt: Millis
}

export class PauseClock {
  tickedAt: Millis = 0
  private earlierMs: Millis = 0
  /** The time from which the next tick is late. */
  private dueAt: Millis = Number.POSITIVE_INFINITY
  private succeededAt: Millis = 0
  private pausedAtSuccess: Millis = 0
  /** The pauses since the last success that are longer than all later ones, oldest first. */
  private readonly longest: Pause[] = []

  /** Call this when the timer starts, and whenever it fires. */
  tick(at: Millis): void {
    const { longest } = this
    const ms = at - this.dueAt
    while (ms >= (longest.at(-1)?.ms ?? Number.POSITIVE_INFINITY)) longest.pop()
    if (ms > 0) longest.push({ ms, endedAt: at })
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

  noteSuccess(at: Millis): void {
    this.succeededAt = at
    this.pausedAtSuccess = this.pausedMs(at)
    if (this.longest.length > 0) this.longest.length = 0
  }

  /** Returns the length of the pauses that a call may excuse. `pausedBefore` is `pausedMs(begunAt)`. */
  excusedMs(begunAt: Millis, pausedBefore: Millis, at: Millis): Millis {
    const pausedMs = Math.max(0, this.pausedMs(at) - pausedBefore)
    const answeredMs = Math.max(0, this.pausedAtSuccess - pausedBefore)
    const from = Math.max(begunAt, this.succeededAt)
    if (pausedMs <= answeredMs || at - from - (pausedMs - answeredMs) < roundTripMs) return pausedMs
    let longestMs = Math.max(0, at - Math.max(from, this.dueAt))
    for (const { ms, endedAt } of this.longest) longestMs = Math.max(longestMs, Math.min(ms, endedAt - from))
    return answeredMs + longestMs
  }
}
