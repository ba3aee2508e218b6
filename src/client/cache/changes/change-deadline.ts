// The deadline of one `set`, `delete`, `invalidate` or `clear`, which all of its steps share. As for the
// requests of a bucket (requests/window/deadline.ts), a `timeout` that the application has passed is fixed.
// The default timeout is elastic: it excuses one pause of this thread, and the time in a queue that moves.
//
// Invariant: no wait ends later than the deadline, except that a fence may take `fenceMsMax` more.

import { RingspunError } from '../../../base/errors.js'
import { limits } from '../../../base/limits.js'
import { timeLeft } from '../../../base/retry.js'
import type { Millis } from '../../../base/units.js'
import { now, threadClock } from '../../../runtime/threads/clock.js'
import { within } from '../../../runtime/threads/within.js'

/** How long after the deadline a change may take to make the key's old value unreadable. */
export const fenceMsMax: Millis = 1_000
/** How often a wait looks for progress, and for a pause of this thread. */
const checkEveryMs: Millis = 1_000
/** Until a change has lost this much time, its request may still use an elastic timeout of its own. */
const lostMsMax: Millis = 250

export interface Timeouts {
  readonly timeoutMs: Millis
  readonly isTimeoutElastic: boolean
}

interface WaitOptions {
  /** Returns a number that changes while the work ahead of this change is being done. */
  readonly progress?: (() => number) | undefined
  readonly extraMs?: Millis
}

export class ChangeDeadline {
  readonly timeoutMs: Millis
  readonly isElastic: boolean
  endsAt: Millis
  /** No progress moves the deadline beyond this time. */
  private readonly latestEnd: Millis
  private excusedMs: Millis = 0
  private isDelayed = false

  constructor({ timeoutMs, isTimeoutElastic }: Timeouts, begunAt: Millis = now()) {
    this.timeoutMs = timeoutMs
    this.isElastic = isTimeoutElastic
    this.endsAt = begunAt + timeoutMs
    this.latestEnd = isTimeoutElastic ? begunAt + limits.burstMsMax : this.endsAt
  }

  /** Whether the change must leave even a queue that moves. */
  get isOver(): boolean {
    return now() >= this.latestEnd
  }

  /** Notes that the change has advanced in a queue. */
  noteProgress(): void {
    this.moveTo(now() + this.timeoutMs)
  }

  private moveTo(time: Millis): void {
    this.endsAt = Math.max(this.endsAt, Math.min(this.latestEnd, time))
  }

  /** Notes that the change has waited for something that has not moved, or has failed. */
  noteDelay(): void {
    this.isDelayed = true
  }

  /**
   * Sends a request with the time that is left. An undefined timeout is the cluster's elastic one, which a
   * request needs if it is to wait behind a burst.
   */
  async request<R>(send: (timeout: Millis | undefined) => Promise<R>, isInBurst = false): Promise<R> {
    const leftMs = timeLeft(threadClock, this.endsAt)
    const hasLostTime = this.isDelayed && !isInBurst && this.timeoutMs - leftMs > lostMsMax
    if (!this.isElastic || hasLostTime) return send(leftMs)
    try {
      return await send(undefined)
    } finally {
      this.noteDelay()
      this.moveTo(now())
    }
  }

  /** Resolves like `work`, or fails at the deadline. `subject` names what has not responded. */
  async wait<R>(work: Promise<R>, subject: string, { progress, extraMs = 0 }: WaitOptions = {}): Promise<R> {
    this.noteDelay()
    const boxed = work.then((result) => ({ result }))
    for (let seen = progress?.(); ; ) {
      const ms = Math.min(checkEveryMs, timeLeft(threadClock, this.endsAt + extraMs))
      const dueAt = now() + ms
      const ended = await within(boxed, { ms })
      this.excuse(now() - dueAt)
      if (seen !== progress?.()) this.noteProgress()
      seen = progress?.()
      if (ended !== undefined) return ended.result
      if (now() >= this.endsAt + extraMs) throw this.error(subject)
    }
  }

  /** Only the longest pause is excused, so that the calls of a busy thread still end. */
  private excuse(pauseMs: Millis): void {
    if (pauseMs <= this.excusedMs) return
    this.moveTo(this.endsAt + pauseMs - this.excusedMs)
    this.excusedMs = pauseMs
  }

  /** Waits for a tier. Its queue is not visible, so an elastic deadline assumes that it moves. */
  async waitForTier(work: Promise<void>): Promise<void> {
    await within(work, { ms: timeLeft(threadClock, this.latestEnd), late: () => this.error('the tier') })
    this.noteProgress()
  }

  error(subject: string): RingspunError {
    const reason = `${subject} did not respond before the deadline of this change to the cache`
    return new RingspunError('deadline', reason)
  }
}
