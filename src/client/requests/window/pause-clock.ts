// Measures how long this thread has been paused, by the lateness of a periodic timer (../ticker.ts). A pause
// is any time in which the event loop does not turn: a long loop, `execSync`, a breakpoint or a lack of CPU
// time.
//
// Invariant: the running time, which leaves out the pauses, never goes backwards.

import type { Millis } from '../../../base/units.js'

/** The interval of `tick`. */
export const tickMs: Millis = 100
/** Timers are this late even in an idle thread. */
export const jitterMs: Millis = 10
/** Fewer ticks prove no silence: one pause can delay a request, and the next one its response. */
const roundTripTicks = 3

interface Pause {
  readonly ms: Millis
  readonly endedAt: Millis
}

export class PauseClock {
  tickedAt: Millis = 0
  private earlierMs: Millis = 0
  /** The time from which the next tick is late. */
  private dueAt: Millis = Number.POSITIVE_INFINITY
  /** The pauses that are longer than all later ones, and those of the last few ticks, both oldest first. */
  private readonly longest: Pause[] = []
  private readonly recent: Pause[] = []

  /** Call this when the timer starts, and whenever it fires. */
  tick(at: Millis): void {
    const { longest, recent } = this
    const pause = { ms: Math.max(0, at - this.dueAt), endedAt: at }
    while (pause.ms >= (longest.at(-1)?.ms ?? Number.POSITIVE_INFINITY)) longest.pop()
    longest.push(pause)
    if (recent.push(pause) > roundTripTicks) recent.shift()
    this.earlierMs += pause.ms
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

  /**
   * Returns the longest pause since `from`. Excusing all of them would make a busy thread wait many timeouts
   * for nodes that hang. Until a response can have arrived, they count as one.
   */
  excusedMs(from: Millis, at: Millis): Millis {
    const { longest, recent } = this
    const areOne = recent.length < roundTripTicks || (recent[0] as Pause).endedAt <= from
    let excusedMs = Math.max(0, at - Math.max(from, this.dueAt))
    for (const { ms, endedAt } of areOne ? recent : longest) {
      const sinceMs = Math.max(0, Math.min(ms, endedAt - from))
      excusedMs = areOne ? excusedMs + sinceMs : Math.max(excusedMs, sinceMs)
    }
    return excusedMs
  }
}
