// The deadline of a call. A `timeout` that the application has passed gives a fixed deadline. The default
// timeout gives an elastic one, which moves while the thread is paused (pause-clock.ts) and while the call
// waits in a queue that drains (backlog.ts).
//
// Invariant: a deadline is never earlier than the timeout, and an elastic one never later than `burstMsMax`.

import { limits } from '../../../base/limits.js'
import { getOrInsert } from '../../../base/maps.js'
import type { Key, Millis } from '../../../base/units.js'
import { writtenBucket } from '../../catalog/write-gate.js'
import { Backlog, type WaitingCall } from './backlog.js'
import { PauseClock } from './pause-clock.js'

export interface Deadline {
  readonly timeoutMs: Millis
  /** The deadline is never earlier than this. */
  readonly earliestEnd: Millis
  /** Undefined unless the call has had to wait. */
  readonly backlog: Backlog | undefined
  /** Returns the deadline as it stands at the given time. */
  endsAt(at: Millis): Millis
  /**
   * Returns how long the thread was paused, if that accounts for most of the call's time, and otherwise 0.
   */
  blockedMs(at: Millis): Millis
  /** Adds the call to the backlog of the key's bucket, unless it is there already. */
  startWaiting(key: Key, at: Millis): void
  /** Notes that a request ahead of this call has succeeded. */
  noteProgress(at: Millis): void
  /** Removes the call from its backlog. */
  end(isSuccess: boolean): void
}

/** A number of milliseconds gives a fixed deadline. */
export type Timeout = Millis | Deadline

/** The state that the deadlines of one thread share. */
export class Deadlines {
  readonly pauses = new PauseClock()
  /** The backlogs that are not empty, by bucket. */
  readonly backlogs = new Map<string, Backlog>()
  /** The recent successes of waiting calls that no call has replaced, and all those of the current tick. */
  private vacancies = 0
  private successesInTick = 0
  private tickedAt: Millis = 0

  constructor(readonly now: () => Millis) {}

  join(call: WaitingCall, bucket: string): Backlog {
    const backlog = getOrInsert(this.backlogs, bucket, () => new Backlog(bucket))
    const replaces = this.vacancies > 0
    if (replaces) this.vacancies--
    backlog.add(call, this.pauses.tickedAt, replaces)
    return backlog
  }

  leave(call: WaitingCall, backlog: Backlog, isSuccess: boolean): void {
    backlog.calls.remove(call)
    if (backlog.calls.size === 0) this.backlogs.delete(backlog.bucket)
    if (!isSuccess) return
    const { pauses } = this
    const at = this.now()
    pauses.noteSuccess(at)
    backlog.noteSuccess(pauses.runningTime(at))
    // A vacancy lasts for two ticks at most, so that a burst that has drained cannot hide a later overload.
    if (this.tickedAt !== pauses.tickedAt) {
      this.vacancies = Math.min(this.vacancies, this.successesInTick)
      this.successesInTick = 0
      this.tickedAt = pauses.tickedAt
    }
    this.vacancies++
    this.successesInTick++
  }
}

export class CallDeadline implements Deadline, WaitingCall {
  previous: WaitingCall | undefined = undefined
  next: WaitingCall | undefined = undefined
  backlog: Backlog | undefined = undefined
  joinedAt: Millis = 0
  private pausedBefore: Millis
  private hasEnded = false

  constructor(
    private readonly thread: Deadlines,
    readonly timeoutMs: Millis,
    private readonly isElastic: boolean,
    public begunAt: Millis = thread.now(),
  ) {
    this.pausedBefore = thread.pauses.pausedMs(begunAt)
  }

  get earliestEnd(): Millis {
    return this.begunAt + this.timeoutMs
  }

  /** Starts the timeout again, for a write that has only reserved its place so far. */
  restart(): void {
    this.begunAt = this.thread.now()
    this.pausedBefore = this.thread.pauses.pausedMs(this.begunAt)
  }

  endsAt(at: Millis): Millis {
    const { begunAt, pausedBefore, timeoutMs, backlog } = this
    if (!this.isElastic || backlog?.isOverloaded) return begunAt + timeoutMs
    const pausedMs = this.thread.pauses.excusedMs(begunAt, pausedBefore, at)
    const drainedMs = backlog?.excusedMs(begunAt - pausedBefore) ?? 0
    return begunAt + Math.min(timeoutMs + pausedMs + drainedMs, limits.burstMsMax)
  }

  blockedMs(at: Millis): Millis {
    const pausedMs = this.thread.pauses.pausedMs(at) - this.pausedBefore
    return 2 * pausedMs > at - this.begunAt && !this.backlog?.isOverloaded ? Math.round(pausedMs) : 0
  }

  startWaiting(key: Key, at: Millis): void {
    if (this.backlog !== undefined || this.hasEnded) return
    this.joinedAt = this.thread.pauses.runningTime(at)
    this.backlog = this.thread.join(this, writtenBucket(key))
  }

  noteProgress(at: Millis): void {
    this.backlog?.noteProgress(this.thread.pauses.runningTime(at))
  }

  end(isSuccess: boolean): void {
    if (this.backlog !== undefined && !this.hasEnded) this.thread.leave(this, this.backlog, isSuccess)
    this.hasEnded = true
  }
}

/** The deadline of one step, such as a read or a merged put, that lasts as long as any of its calls does. */
export class StepDeadline implements Deadline {
  constructor(private readonly calls: readonly { readonly deadline: Deadline }[]) {}

  get timeoutMs(): Millis {
    return this.calls.reduce((most, { deadline }) => Math.max(most, deadline.timeoutMs), 0)
  }

  get earliestEnd(): Millis {
    return this.calls[0]?.deadline.earliestEnd ?? 0
  }

  get backlog(): Backlog | undefined {
    return this.calls[0]?.deadline.backlog
  }

  endsAt(at: Millis): Millis {
    return this.calls.reduce((latest, { deadline }) => Math.max(latest, deadline.endsAt(at)), 0)
  }

  blockedMs(at: Millis): Millis {
    return this.calls[0]?.deadline.blockedMs(at) ?? 0
  }

  startWaiting(key: Key, at: Millis): void {
    for (const { deadline } of this.calls) deadline.startWaiting(key, at)
  }

  noteProgress(at: Millis): void {
    this.calls[0]?.deadline.noteProgress(at)
  }

  /** The calls outlast their step. */
  end(): void {}
}
