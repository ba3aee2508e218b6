// Checks the waits of all of a thread's cache changes with one timer. With a timer each, a large burst would
// spend its time on them.
//
// Invariant: a wait is checked at least every `checkEveryMs`, and within `checkMsMin` of the time that it
// names.

import type { Millis } from '../../../base/units.js'
import { clearTimeout, now, setTimeout } from '../../../runtime/threads/clock.js'

const checkEveryMs: Millis = 1_000
const checkMsMin: Millis = 20
/** A timer that is this late shows that the thread was paused. */
const lateMs: Millis = 250

export interface CheckedWait {
  /** Returns when the wait next needs a check, or undefined if it has ended. */
  check(at: Millis): Millis | undefined
}

class WaitChecks {
  private readonly waits = new Set<CheckedWait>()
  private timer: NodeJS.Timeout | undefined
  private armedAt: Millis = 0
  private dueAt: Millis = 0

  add(wait: CheckedWait, dueAt: Millis): void {
    this.waits.add(wait)
    if (this.timer === undefined || dueAt < this.dueAt - checkMsMin) this.arm(dueAt)
  }

  remove(wait: CheckedWait): void {
    if (!this.waits.delete(wait) || this.waits.size > 0) return
    clearTimeout(this.timer)
    this.timer = undefined
  }

  /** Returns how long a wait that began at `since` may just have been paused. */
  pausedMs(since: Millis, at: Millis): Millis {
    return at > this.dueAt + lateMs ? at - Math.max(since, this.armedAt) : 0
  }

  private arm(dueAt: Millis): void {
    clearTimeout(this.timer)
    this.armedAt = now()
    const ms = Math.ceil(Math.min(checkEveryMs, Math.max(checkMsMin, dueAt - this.armedAt)))
    this.dueAt = this.armedAt + ms
    this.timer = setTimeout(() => this.checkAll(), ms)
  }

  private checkAll(): void {
    const at = now()
    let earliest = Number.POSITIVE_INFINITY
    for (const wait of this.waits) {
      const dueAt = wait.check(at)
      if (dueAt === undefined) this.waits.delete(wait)
      else earliest = Math.min(earliest, dueAt)
    }
    this.timer = undefined
    if (this.waits.size > 0) this.arm(earliest)
  }
}

export const waitChecks = new WaitChecks()
