// The deadline of one `set`, `delete`, `invalidate` or `clear`, which all of its steps share. As for the
// requests of a bucket (requests/window/deadline.ts), the default timeout is elastic: it moves while the
// change waits in a queue that moves. No timeout counts the time of a tier, or the longest pause of this
// thread during a wait.
//
// Invariant: no wait ends later than the deadline, except that a fence may take `fenceMsMax` more.

import { RingspunError } from '../../../base/errors.js'
import { limits } from '../../../base/limits.js'
import { timeLeft } from '../../../base/retry.js'
import type { Millis } from '../../../base/units.js'
import { now, threadClock } from '../../../runtime/threads/clock.js'
import { waitChecks } from './wait-checks.js'

/** How long after the deadline a change may take to make the key's old value unreadable. */
export const fenceMsMax: Millis = 1_000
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
  isElastic: boolean
  endsAt: Millis
  /** True if the change has ended without its node. */
  hasGivenUp = false
  /** No progress moves the deadline beyond this time. */
  private latestEnd: Millis
  /** The longest pause, and when it ended. */
  private excusedMs: Millis = 0
  private excusedAt: Millis = 0
  private isDelayed = false
  /** Requests that wait are then no sign of a burst, because the key's node may hang. */
  private followsFailure = false

  constructor(
    { timeoutMs, isTimeoutElastic }: Timeouts,
    private readonly begunAt: Millis = now(),
  ) {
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
  noteProgress(at: Millis = now()): void {
    this.moveTo(at + this.timeoutMs)
  }

  private moveTo(time: Millis): void {
    this.endsAt = Math.max(this.endsAt, Math.min(this.latestEnd, time))
  }

  /** Starts the timeout again, after a wait for a tier. */
  restart(): void {
    this.endsAt = Math.max(this.endsAt, now() + this.timeoutMs)
    this.latestEnd = Math.max(this.latestEnd, this.endsAt)
  }

  /** Called when the key's previous change has ended. This one had no timer, so it inherits the pause. */
  follow(previous: ChangeDeadline, isMoving: boolean): void {
    if (previous.excusedAt > this.begunAt) this.excuse(previous.excusedMs, previous.excusedAt)
    if (isMoving) this.noteProgress()
    else this.isDelayed = true
    this.followsFailure = !isMoving
  }

  /**
   * If the key's previous change has failed, its node may hang. Neither the holder nor its replies may then
   * move the deadline.
   */
  private fixAfterFailure(): void {
    if (!this.followsFailure || !this.hasLostTime) return
    this.isElastic = false
    this.latestEnd = this.endsAt
  }

  private get hasLostTime(): boolean {
    return this.timeoutMs - timeLeft(threadClock, this.endsAt) > lostMsMax
  }

  /**
   * Sends a request with the time that is left. An undefined timeout is the cluster's elastic one, which a
   * request needs if it is to wait behind a burst.
   */
  async request<R>(send: (timeout: Millis | undefined) => Promise<R>, isInBurst = false): Promise<R> {
    const isBehind = this.isDelayed && (this.followsFailure || !isInBurst) && this.hasLostTime
    if (!this.isElastic || isBehind) return send(timeLeft(threadClock, this.endsAt))
    try {
      return await send(undefined)
    } finally {
      this.isDelayed = true
      this.moveTo(now())
    }
  }

  /** Resolves like `work`, or fails at the deadline. `subject` names what has not responded. */
  wait<R>(work: Promise<R>, subject: string, { progress, extraMs = 0 }: WaitOptions = {}): Promise<R> {
    this.isDelayed = true
    if (progress !== undefined) this.fixAfterFailure()
    const startedAt = now()
    let seen = progress?.()
    const update = (at: Millis) => {
      this.excuse(waitChecks.pausedMs(startedAt, at), at)
      if (seen !== progress?.()) this.noteProgress(at)
      seen = progress?.()
    }
    return new Promise((resolve, reject) => {
      const wait = {
        check: (at: Millis) => {
          update(at)
          return at < this.endsAt + extraMs ? this.endsAt + extraMs : void reject(this.error(subject))
        },
      }
      waitChecks.add(wait, this.endsAt + extraMs)
      work.then(
        (result) => {
          update(now())
          waitChecks.remove(wait)
          resolve(result)
        },
        (error: unknown) => {
          waitChecks.remove(wait)
          reject(error)
        },
      )
    })
  }

  /** Only the longest pause is excused, so that the calls of a busy thread still end. */
  private excuse(pauseMs: Millis, endedAt: Millis): void {
    if (pauseMs <= this.excusedMs) return
    this.endsAt += pauseMs - this.excusedMs
    this.latestEnd += pauseMs - this.excusedMs
    this.excusedMs = pauseMs
    this.excusedAt = endedAt
  }

  error(subject: string): RingspunError {
    const reason = `${subject} did not respond before the deadline of this change to the cache`
    return new RingspunError('deadline', reason)
  }
}
