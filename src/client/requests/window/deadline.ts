// The deadline of a call of a bucket, a cache or a transaction, through all of its steps. A `timeout` that
// the application has passed gives a fixed deadline. The default timeout gives an elastic one, which starts
// again whenever the queue in which the call stands moves, and excuses the thread's longest pause since then.
//
// Invariant: a deadline is never earlier than the timeout, and no queue moves it beyond `burstMsMax`.

import { limits } from '../../../base/limits.js'
import type { Key, Millis } from '../../../base/units.js'
import type { RequestOptions } from '../../api/api.js'
import { writtenBucket } from '../../catalog/write-gate.js'
import { Backlog, type WaitingCall } from './backlog.js'
import type { Line } from './line.js'
import { jitterMs, type PauseClock } from './pause-clock.js'
import { type RunningFunction, RunningFunctions } from './running-functions.js'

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
  /** Notes that the queue in which the call stands has moved at this time. */
  advance(at: Millis): void
  /** Excuses all pauses during a step that has succeeded. `pausedBefore` is their total at its start. */
  noteResponse(pausedBefore: Millis): void
  /** Removes the call from its line and its backlog. Only the first call has an effect. */
  end(isSuccess: boolean): void
}

/** A turn needs this multiple of the recent ones, but never more than this share of its timeout. */
const turnMargin = 1.5
const turnShareMax = 0.75

/** A number of milliseconds gives a fixed deadline. */
export type Timeout = Millis | Deadline

/** Marks the options of a bucket's call that is a step of another call, and keeps that call's deadline. */
export const stepOf: unique symbol = Symbol('stepOf')
export type StepOptions = RequestOptions & { readonly [stepOf]?: CallDeadline | undefined }

/** A cache's change takes no `timeout` of its own, so even the cluster's fixed one excuses a pause. */
export type DeadlineKind = 'fixed' | 'pausable' | 'elastic'

/**
 * The backlogs of one thread, by bucket. They count calls instead of requests, because a call may pass
 * through several queues: behind its key, for its turn to start, and in a lane.
 */
export class Deadlines {
  /** Only those that are not empty. */
  readonly backlogs = new Map<string, Backlog>()
  /** The number of calls that have started an asynchronous function. */
  callsWithFunctions = 0
  /** The recent successes of waiting calls that no call has replaced, and all those of the current tick. */
  private vacancies = 0
  private successesInTick = 0
  private tickedAt: Millis = 0

  constructor(
    readonly now: () => Millis,
    readonly pauses: PauseClock,
  ) {}

  /** A call that replaces one of any bucket may be its next step. */
  join(call: WaitingCall, bucket: string): Backlog {
    const backlog = this.backlogs.getOrInsertComputed(bucket, () => new Backlog())
    const replaces = this.vacancies > 0
    if (replaces) this.vacancies--
    backlog.add(call, this.pauses.tickedAt, replaces)
    return backlog
  }

  leave(call: WaitingCall, bucket: string, isSuccess: boolean): void {
    const backlog = this.backlogs.get(bucket) as Backlog
    backlog.remove(call, isSuccess)
    if (backlog.calls.size === 0) this.backlogs.delete(bucket)
    if (!isSuccess) return
    // A vacancy lasts for two ticks at most, so that a burst that has drained cannot hide a later overload.
    if (this.tickedAt !== this.pauses.tickedAt) {
      this.vacancies = Math.min(this.vacancies, this.successesInTick)
      this.successesInTick = 0
      this.tickedAt = this.pauses.tickedAt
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
  outcome: 'open' | 'succeeded' | 'failed' = 'open'
  /** The line that moves with this call. The call also moves with the line, unless `isWaiting` is false. */
  line: Pick<Line, keyof Line> | undefined = undefined
  isWaiting = true
  /** The call or batch of which this is a step. It moves with this call too. */
  whole: Pick<Deadline, 'advance'> | undefined = undefined
  /** Undefined until the call's turn has started (line.ts). */
  turnStartedAt: Millis | undefined = undefined
  private bucket = ''
  private movedAt: Millis
  /** The pauses that were excused when a step last succeeded, and the time from which later ones count. */
  private excusedMs: Millis = 0
  private pausesFrom: Millis
  private pausedBefore: Millis
  private running: RunningFunction | undefined = undefined
  /** The rank of the call's first function, which its retries keep, so calls that overtake it stay later. */
  private order: number | undefined = undefined
  private suspendedAt: Millis | undefined = undefined

  constructor(
    private readonly thread: Deadlines,
    readonly timeoutMs: Millis,
    readonly kind: DeadlineKind,
    public begunAt: Millis = thread.now(),
  ) {
    this.movedAt = begunAt
    this.pausesFrom = begunAt
    this.pausedBefore = thread.pauses.pausedMs(begunAt)
  }

  get earliestEnd(): Millis {
    return this.begunAt + this.timeoutMs
  }

  /** Starts the timeout again, for a write that has only reserved its place so far. */
  restart(): void {
    if (this.whole instanceof CallDeadline) return
    this.begunAt = this.movedAt = this.pausesFrom = this.thread.now()
    this.pausedBefore = this.thread.pauses.pausedMs(this.begunAt)
  }

  /** Returns the deadline for a step of this call that waits in queues of its own, such as a request. */
  forStep(): CallDeadline {
    this.followLine()
    const step = new CallDeadline(this.thread, this.timeoutMs, this.kind, this.begunAt)
    step.movedAt = this.movedAt
    step.excusedMs = this.excusedMs
    step.pausesFrom = this.pausesFrom
    step.pausedBefore = this.pausedBefore
    step.whole = this
    return step
  }

  /** Makes a deadline that another process has passed on end at this time, whatever pauses came before. */
  setEnd(endsAt: Millis): this {
    this.begunAt = this.movedAt = endsAt - this.timeoutMs
    return this
  }

  endsAt(at: Millis): Millis {
    const suspendedMs = at - (this.suspendedAt ?? at)
    if (this.kind === 'fixed' || this.backlog?.isOverloaded) return this.earliestEnd + suspendedMs
    this.followLine()
    return this.movedAt + this.timeoutMs + this.pausesExcused(at) + suspendedMs
  }

  private pausesExcused(at: Millis): Millis {
    const { pauses } = this.thread
    const pausedMs = pauses.pausedMs(at) - this.pausedBefore
    if (pausedMs <= 0) return 0
    const inFunctionMs = pauses.pausedMs(at) - (this.running?.pausedBefore ?? Number.POSITIVE_INFINITY)
    return Math.min(pausedMs, this.excusedMs + Math.max(inFunctionMs, pauses.excusedMs(this.pausesFrom, at)))
  }

  blockedMs(at: Millis): Millis {
    const pausedMs = this.thread.pauses.pausedMs(at) - this.pausedBefore
    return 2 * pausedMs > at - this.begunAt && !this.backlog?.isOverloaded ? Math.round(pausedMs) : 0
  }

  hasTimeForTurn(at: Millis, margin = turnMargin): boolean {
    const turnMs = this.line?.turnMs ?? 0
    const neededMs = Math.min(margin * turnMs + Math.min(turnMs, jitterMs), turnShareMax * this.timeoutMs)
    return neededMs === 0 || this.endsAt(at) - at >= neededMs
  }

  /**
   * Returns false if the call must leave its turn to one with more time. The recent turns are only an
   * estimate, so a call that takes time from no other may try until just before its deadline.
   */
  beginTurn(at: Millis): boolean {
    if (!this.hasTimeForTurn(at, this.line?.isTurnWanted(at) ? turnMargin : 0)) return false
    this.turnStartedAt = at
    return true
  }

  /** The call keeps the time that the line has given it so far, and moves with no line afterwards. */
  leaveLine(): void {
    this.stopWaiting()
    this.line = undefined
  }

  startWaiting(key: Key, at: Millis): void {
    if (this.backlog !== undefined || this.outcome !== 'open') return
    this.joinedAt = this.thread.pauses.runningTime(at)
    this.bucket = writtenBucket(key)
    this.backlog = this.thread.join(this, this.bucket)
  }

  /** Called when the call starts, if others of its line run beside it. */
  stopWaiting(): void {
    this.followLine()
    this.isWaiting = false
  }

  private followLine(): void {
    if (this.line !== undefined && this.isWaiting) this.moveTo(this.line.movedAt)
    if (this.running !== undefined) this.moveTo(this.running.queue.movedAt(this.running))
  }

  private moveTo(time: Millis): void {
    const at = Math.min(time, this.begunAt + limits.burstMsMax - this.timeoutMs)
    if (at <= this.movedAt || this.kind !== 'elastic') return
    this.movedAt = at
    if (at <= this.pausesFrom) return
    this.pausesFrom = at
    this.excusedMs = 0
  }

  advance(at: Millis): void {
    this.moveTo(at)
    this.line?.advance(at)
    this.whole?.advance(at)
  }

  noteResponse(pausedBefore: Millis = this.pausedBefore): void {
    const at = this.thread.now()
    const stepMs = this.thread.pauses.pausedMs(at) - pausedBefore
    if (stepMs <= 0) return
    this.excusedMs = Math.max(this.pausesExcused(at), this.excusedMs + stepMs)
    this.pausesFrom = at
  }

  /** Follows an asynchronous function of the application, which needs no node, so all pauses are excused. */
  duringFunction(returned: Promise<unknown>): void {
    const { thread } = this
    const queue = this.backlog?.functions ?? new RunningFunctions()
    this.endFunction()
    this.order ??= thread.callsWithFunctions++
    const running = queue.start(this.order, thread.now(), thread.pauses.pausedMs(thread.now()))
    this.running = running
    const end = () => {
      if (this.running !== running) return
      this.followLine()
      this.endFunction(thread.now())
      this.noteResponse(running.pausedBefore)
    }
    returned.then(end, end)
  }

  private endFunction(returnedAt?: Millis): void {
    this.running?.queue.end(this.running, returnedAt)
    this.running = undefined
  }

  /** Leaves out the time until `resume`, which the call spends in a cache's tier or behind one. */
  suspend(at: Millis): void {
    this.followLine()
    this.suspendedAt ??= at
  }

  resume(at: Millis): void {
    if (this.suspendedAt === undefined) return
    const suspendedMs = at - this.suspendedAt
    this.excusedMs = Math.min(this.pausesExcused(at), Math.max(0, this.suspendedAt - this.movedAt))
    this.pausesFrom = at
    this.begunAt += suspendedMs
    this.movedAt += suspendedMs
    this.suspendedAt = undefined
  }

  end(isSuccess: boolean): void {
    if (this.outcome !== 'open') return
    this.outcome = isSuccess ? 'succeeded' : 'failed'
    if (isSuccess && (this.line !== undefined || this.whole !== undefined)) this.advance(this.thread.now())
    if (this.turnStartedAt !== undefined) this.line?.noteTurn(this.turnStartedAt, this.thread.now())
    this.leaveLine()
    this.endFunction()
    if (this.backlog !== undefined) this.thread.leave(this, this.bucket, isSuccess)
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

  advance(at: Millis): void {
    for (const { deadline } of this.calls) deadline.advance(at)
  }

  noteResponse(pausedBefore: Millis): void {
    for (const { deadline } of this.calls) deadline.noteResponse(pausedBefore)
  }

  /** The calls outlast their step. */
  end(): void {}
}
