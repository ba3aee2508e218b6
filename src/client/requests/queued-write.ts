// A call that waits in the queue of its key (write-queue.ts), with its own timeout, signal and promise.
//
// Invariant: a call that fails before it is marked as sent has no effect, and its error says so.

import { onAbort } from '../../base/abort.js'
import { type ErrorCode, type ErrorDetails, RingspunError, withRemedy } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import { timeLeft } from '../../base/retry.js'
import type { Key, Millis } from '../../base/units.js'
import type { Put, PutFailed, PutResponse } from '../../core/protocol/write.js'
import { clearTimeout, now, setTimeout, threadClock } from '../../runtime/threads/clock.js'
import type { RequestOptions } from '../api/api.js'
import type { ClusterCore } from '../cluster/core.js'
import { type LongWaits, longWaitMs } from '../cluster/long-waits.js'
import { blamingPause, keyFailure, rejectedWithStack } from './failure.js'
import { graceMs } from './open-requests.js'
import { isShed, withoutStack } from './refusals.js'
import type { Requests, WriteReader } from './requests.js'
import { type CallDeadline, StepDeadline } from './window/deadline.js'
import type { Line } from './window/line.js'
import { KeyQueue, type Waiter } from './write-queue.js'

const ignore = () => {}

export abstract class QueuedWrite<R> implements Waiter {
  /** The request table that admitted the call, and forwards it if another process takes over the nodes. */
  readonly requests: Requests
  readonly key: Key
  readonly hash: number
  readonly signal: AbortSignal | undefined
  readonly deadline: CallDeadline
  previous: Waiter | undefined
  next: Waiter | undefined
  isReady = false
  isSettled = false
  batch: Line | undefined
  /** The deadline of the request that carries this call; 0 while there is none. */
  sentUntil: Millis = 0
  /** The call's own deadline when that request was sent. A later overload cannot shorten it. */
  waitsUntil: Millis = 0
  /** Called when the call settles, for code that is waiting on its behalf. */
  onSettled: (() => void) | undefined
  private readonly longWaits: LongWaits
  /** True once a request has taken over the deadline. */
  private isHandedOver = false
  private queue: KeyQueue | undefined
  /** False for the entries of a batch, which waits for each of its parts. */
  private isBehindOthers = false
  private timer: NodeJS.Timeout | undefined
  private unsubscribe: (() => void) | undefined
  private settle: (result: R | Promise<R>) => void = ignore
  private settleAsFailed: (error: unknown) => void = ignore

  constructor({ current }: ClusterCore, { key, hash }: Pick<Put, 'key' | 'hash'>, waits: RequestOptions) {
    this.requests = current.requests
    this.longWaits = current.longWaits
    this.key = key
    this.hash = hash
    this.deadline = current.requests.deadlineOf(waits, current)
    this.signal = waits.signal
  }

  abstract start(queue: KeyQueue): void
  /** Names the operation in error messages. */
  protected abstract get verb(): string
  /** The request that the metrics count if the call fails without being sent. */
  protected abstract get counted(): Put | undefined

  get begunAt(): Millis {
    return this.deadline.begunAt
  }

  get isSent(): boolean {
    return this.sentUntil !== 0
  }

  /** Takes the last place in the key's queue. The caller must then call `begin` or `cancel`. */
  reserve(isOrdered: boolean): this {
    const { key, hash } = this
    const { writes } = this.requests
    const occupied = isOrdered ? writes.find(key, hash) : undefined
    this.queue = occupied ?? (isOrdered ? writes.create(key, hash) : new KeyQueue(undefined, key, hash))
    this.queue.add(this)
    this.deadline.line = this.queue
    this.isBehindOthers = occupied !== undefined
    return this
  }

  /** Makes the write an entry of a batch that is sent in parts. It counts toward the bucket's backlog. */
  inBatch(batch: Line): this {
    this.batch = this.deadline.whole = batch
    this.isBehindOthers = false
    this.deadline.startWaiting(this.key, this.begunAt)
    return this
  }

  /** Starts the timeout, and lets the write run when its turn comes and `prerequisite` has resolved. */
  begin(prerequisite?: Promise<unknown>): Promise<R> {
    const refusal = this.requests.admit(this.counted, this.signal, this.isBehindOthers ? this.queue?.size : 0)
    if (refusal !== undefined) {
      prerequisite?.catch(ignore)
      this.cancel()
      return refusal
    }
    const promise = new Promise<R>((resolve, reject) => {
      this.settle = resolve
      this.settleAsFailed = reject
    })
    if (this.isBehindOthers) this.deadline.startWaiting(this.key, this.begunAt)
    this.deadline.restart()
    if (prerequisite === undefined) this.markReady()
    else prerequisite.then(this.markReady.bind(this), this.failLike.bind(this))
    if (this.isSettled) return promise
    this.requests.writes.pending.add(this)
    this.checkAt(this.deadline.earliestEnd, this.begunAt)
    this.unsubscribe = this.signal && onAbort(this.signal, () => this.aborted())
    return promise
  }

  private markReady(): void {
    if (this.isSettled) return
    this.isReady = true
    this.queue?.resume()
  }

  /** Keeps the write's place until `ready` resolves, and starts the timeout only then. */
  beginAfter(ready: Promise<unknown>): Promise<R> {
    return ready.then(
      () => this.begin(),
      (error: unknown) => {
        this.cancel()
        throw error
      },
    )
  }

  /** Gives up the place of a write that has not started. */
  cancel(): void {
    if (!this.isReady) this.end()
  }

  /** Puts a dequeued write back at the head of its queue, because it was called before the waiting writes. */
  protected requeue(): void {
    const { key, hash } = this
    const { writes } = this.requests
    this.queue = writes.find(key, hash) ?? writes.create(key, hash)
    this.queue.putBack([this])
    this.deadline.line = this.queue
    writes.pending.add(this)
    this.queue.resume()
  }

  /** Sends the write as a request of its own, which takes over the deadline, the signal and the queue. */
  protected handOver(put: Put, reader: WriteReader<R>, queue: KeyQueue): void {
    this.isHandedOver = true
    this.resolve(this.requests.sendWrite(put, this.deadline, this.signal, reader, queue))
  }

  resolve(result: R | Promise<R>): void {
    if (this.end(true)) this.settle(result)
  }

  reject(error: unknown): void {
    if (this.end()) this.settleAsFailed(error)
  }

  fail(code: ErrorCode, details?: ErrorDetails, reason?: string): void {
    const create = () => blamingPause(keyFailure(this.verb, this.key, code, details, reason), this.deadline)
    if (this.end(code === 'condition-failed')) this.settle(rejectedWithStack(create))
  }

  /** Fails with a private copy of an error that several calls share. */
  failLike(error: unknown): void {
    if (!(error instanceof RingspunError)) return this.reject(error)
    const { code, message, details, cause, remedy } = error
    const copy = () => withRemedy(new RingspunError(code, message, details, cause), remedy)
    if (isShed(error)) this.reject(withoutStack(copy))
    else if (this.end()) this.settle(rejectedWithStack(copy))
  }

  /** Returns whether the call is still wanted. It fails the call if its timer is overdue. */
  isLiveAt(at: Millis): boolean {
    if (!this.isSettled && at >= this.deadline.endsAt(at)) this.timedOut()
    return !this.isSettled
  }

  /** Says why the call ran out of time before it was sent. */
  protected get lateReason(): string {
    return 'the timeout passed while the write was waiting for earlier writes'
  }

  private checkDeadline(): void {
    const at = now()
    const endsAt = this.endsAt(at)
    if (at >= endsAt) return this.timedOut()
    const isWaiting = this.isBehindOthers && !this.isSent && this.deadline.turnStartedAt === undefined
    this.checkAt(endsAt, at)
    if (isWaiting && at >= this.begunAt + longWaitMs) this.longWaits.report(this.key)
  }

  private checkAt(endsAt: Millis, at: Millis): void {
    const longAt = this.begunAt + longWaitMs
    const time = at < longAt ? Math.min(longAt, endsAt) : endsAt
    this.timer = setTimeout(() => this.checkDeadline(), timeLeft(threadClock, time))
  }

  private endsAt(at: Millis): Millis {
    return Math.max(this.deadline.endsAt(at), this.isSent ? this.waitsUntil : 0)
  }

  private timedOut(): void {
    const catchUp = this.isSent ? undefined : this.requests.catchUpOf(bucketOf(this.key))
    if (catchUp !== undefined) this.interrupt('home-not-ready', catchUp)
    else if (!this.isSent) this.interrupt('expired', this.lateReason)
    // Otherwise the request ends at about the same time, and knows more about the outcome.
    else if (this.sentUntil > this.endsAt(now()) + graceMs)
      this.fail('deadline', {}, 'no response before the deadline')
  }

  private aborted(): void {
    if (this.isSent) this.fail('aborted-in-flight', {}, 'the signal was aborted after the request was sent')
    else this.interrupt('aborted', 'the signal was aborted before the request was sent')
  }

  private interrupt(code: ErrorCode, reason: string): void {
    const { counted } = this
    if (counted !== undefined) this.requests.meter.refused(counted)
    this.fail(code, {}, reason)
  }

  protected end(isSuccess = false): boolean {
    if (this.isSettled) return false
    this.isSettled = true
    this.queue?.remove(this)
    if (!this.isHandedOver) this.deadline.end(isSuccess)
    clearTimeout(this.timer)
    this.unsubscribe?.()
    this.requests.writes.pending.delete(this)
    this.onSettled?.()
    // A ready write need not resume its queue: it either occupies the queue, or is behind a write that does
    // or that is not ready.
    if (!this.isReady) this.queue?.resume()
    return true
  }
}

type Caller = Pick<QueuedWrite<unknown>, 'requests' | 'deadline' | 'sentUntil' | 'waitsUntil' | 'isLiveAt'>

export type PutOutcome = PutResponse | PutFailed

const outcomeReader: WriteReader<PutOutcome> = {
  onResponse: (response) => response as PutResponse,
  onRefusal: (failure) => failure,
}

/**
 * Sends one put on behalf of several calls. Resolves to undefined without sending if any call has timed out
 * or been aborted, because that call's change is part of the put, and its caller was told that it had no
 * effect.
 */
export function sendForAll(calls: readonly Caller[], put: Put): Promise<PutOutcome | undefined> {
  if (!markUnsent(calls)) return Promise.resolve(undefined)
  const isWanted = (sentUntil: Millis) => {
    if (!markUnsent(calls)) return false
    const at = now()
    for (const call of calls) {
      call.sentUntil = sentUntil
      call.waitsUntil = call.deadline.endsAt(at)
    }
    return true
  }
  const { requests } = calls[0] as Caller
  return requests.sendWrite(put, new StepDeadline(calls), undefined, { isWanted, ...outcomeReader })
}

/** Marks calls that have had no effect as unsent, and fails all late ones. Returns whether all are live. */
export function markUnsent(calls: readonly Caller[]): boolean {
  const at = now()
  let areLive = true
  for (const call of calls) {
    call.sentUntil = 0
    if (!call.isLiveAt(at)) areLive = false
  }
  return areLive
}
