// A request in flight. It turns its response or its failure into the result of the caller's promise.

import { withMessage } from '../../actors/current-quorums.js'
import { type ErrorCode, type ErrorDetails, errorTable, type RingspunError } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import type { Millis, NodeId, RequestId } from '../../base/units.js'
import type { ClientMessage, Envelope, Message } from '../../core/protocol/envelope.js'
import type { Get } from '../../core/protocol/read.js'
import { isOvertakenByClear, type Put, type PutFailed } from '../../core/protocol/write.js'
import { blamingPause, failureOf, rejectedWithStack } from './failure.js'
import type { Meter } from './meter.js'
import { shedError } from './refusals.js'
import type { Deadline } from './window/deadline.js'
import type { Place } from './window/lane.js'
import { countedBytes, isDataRequest } from './window/lanes.js'
import type { KeyQueue } from './write-queue.js'

/**
 * A successful response, that is, one without an error code. `settle` does not compile unless it has a case
 * for every failure.
 */
export type SuccessResponse = Exclude<ClientMessage, { readonly code: ErrorCode }>

/** Converts a response to the call's result. If it throws, the request is rejected. */
export type ResponseReader<M, R> = (response: SuccessResponse, message: M) => R

/** Marks the requests of the transaction protocol, which handles locked keys itself. */
export const raw: ResponseReader<unknown, SuccessResponse> = (response) => response

export interface WriteReader<R> {
  readonly onResponse: ResponseReader<Put, R>
  /** Turns a refusal that the caller expects into a result. If it returns undefined, the write fails. */
  readonly onRefusal?: ((failure: PutFailed) => R | undefined) | undefined
  /** Called just before the write is sent. If it returns false, the write resolves to undefined unsent. */
  readonly isWanted?: ((sentUntil: Millis) => boolean) | undefined
}

/** Returns the request in its bucket's current generation, or undefined if it stays in its own. */
export type FollowClear = (request: Put | Get) => Put | Get | undefined

/** A get of a draft starts as an ordinary read, which keeps all siblings, whatever the mode is. */
export interface DraftReads {
  /** Returns undefined unless the bucket is a draft. */
  withoutMode(request: Envelope<Get>): Envelope | undefined
  /** Returns the get in the mode of the bucket, which the ordinary read has found to be written. */
  withMode(request: Envelope<Get>): Envelope
}

/** The requests that change nothing, and are therefore safe to resend. */
const repeatable: ReadonlySet<string> = new Set([
  'get',
  'scan',
  'tally',
  'range',
  'try-range',
  'audit',
  'count-subscribers',
])

/** A class, like `PlainEnvelope`, because constructed objects are cheaper than literals here. */
export class OpenRequest {
  onRefusal: WriteReader<unknown>['onRefusal']
  isWanted: WriteReader<unknown>['isWanted']
  /** The queue that this write occupies until it ends. */
  queue: KeyQueue | undefined
  unsubscribe: (() => void) | undefined
  /** True if the caller aborted this write. It stays in flight only so the next write cannot overtake it. */
  isAbandoned = false
  /** True while the request waits for a transaction to unlock its key. It has had no effect so far. */
  isBlocked = false
  /** True while the request waits for its bucket to catch up with the home. It has not been sent. */
  isDeferred = false
  /** True for the replicator's requests, which pass the readiness gate. */
  isBackground = false
  /** The request's place in the send window, if it is subject to flow control. */
  place: Place | undefined
  /** True if the request was one of the first few, which the window lets pass without a place. */
  isExempt = false
  /** The start count of the gateway's node just after the request was sent there. */
  startCount = 0
  /** The result of `RequestObserver.started`. */
  slot = 0
  /** The total of the thread's pauses when the envelope got its deadline. */
  pausedBefore: Millis = 0
  /** The failure of an attempt that readers may have seen before a clear. It outranks a later refusal. */
  private doubt: PutFailed | undefined
  /** A get is repeated once. Any further clear took effect during the call, so the key was absent then. */
  private wasRepeated = false
  private readsDraft = false

  constructor(
    readonly resolve: (result: never) => void,
    readonly reject: (error: unknown) => void,
    readonly read: ResponseReader<never, unknown>,
    public envelope: Envelope,
    readonly signal: AbortSignal | undefined,
    readonly begunAt: Millis,
    /** The deadline of the call. The envelope has the time at which it stood when the request was sent. */
    readonly deadline: Deadline,
  ) {}

  get message(): Message {
    return this.envelope.message
  }

  get id(): RequestId {
    return this.envelope.request
  }

  get gateway(): NodeId {
    return this.envelope.to.node
  }

  /** True while the request waits in this thread, for the home or for room in the send window. */
  get isUnsent(): boolean {
    return this.isDeferred || this.place?.state === 'waiting'
  }

  /**
   * Locks, transactions and the replicator bypass the window, because other requests may be waiting for them.
   * The replicator limits its own requests, but not their bytes.
   */
  get needsWindow(): boolean {
    const { message } = this.envelope
    return this.read !== raw && isDataRequest(message) && (!this.isBackground || countedBytes(message) > 0)
  }

  writesTo(bucket: string): boolean {
    const { message } = this.envelope
    return message.type === 'put' && bucketOf(message.key) === bucket
  }

  get isRepeatable(): boolean {
    return repeatable.has(this.envelope.message.type)
  }

  get isWrite(): boolean {
    const { type } = this.envelope.message
    return type === 'put' || type === 'publish'
  }

  /** The error code if the gateway is lost before it responds. */
  get lostCode(): ErrorCode {
    return this.isWrite ? 'coordinator-lost' : 'unavailable'
  }

  /** Moves a write to its bucket's current generation, and returns whether that is a new one. */
  followClear(follow: FollowClear | undefined): boolean {
    const { message } = this.envelope
    return message.type === 'put' && this.moveTo(follow?.(message))
  }

  private moveTo(moved: Put | Get | undefined): boolean {
    if (moved !== undefined) this.envelope = withMessage(this.envelope, moved)
    return moved !== undefined
  }

  adaptToDraft(drafts: DraftReads | undefined): void {
    const read = this.message.type === 'get' ? drafts?.withoutMode(this.envelope as Envelope<Get>) : undefined
    if (read === undefined) return
    this.envelope = read
    this.readsDraft = true
  }

  /** Whether the get of a draft has found something, so that the request is now ready to be sent again. */
  retriesWithMode(response: ClientMessage, drafts: DraftReads | undefined): boolean {
    if (!this.readsDraft || response.type !== 'get-answered' || response.object === undefined) return false
    this.readsDraft = false
    this.envelope = (drafts as DraftReads).withMode(this.envelope as Envelope<Get>)
    return true
  }

  /** Whether a clear has overtaken the request, which is now ready to be sent again. */
  retriesAfterClear(response: ClientMessage, follow: FollowClear | undefined): boolean {
    if (response.type === 'get-answered' && this.read !== raw && !this.wasRepeated) {
      this.wasRepeated = this.moveTo(follow?.(this.message as Get))
      return this.wasRepeated
    }
    if (response.type !== 'put-failed' || !isOvertakenByClear(response) || this.isAbandoned) return false
    if (response.code !== 'condition-failed') {
      this.doubt = response
      this.isWanted = undefined
    }
    return this.followClear(follow)
  }

  private failureAfter(response: PutFailed): PutFailed {
    if (errorTable[response.code]?.outcome !== 'refused') return response
    // Only a drop keeps a write from following its bucket.
    const isDropped = isOvertakenByClear(response) && (this.message as Put).followsClear === true
    return this.doubt ?? (isDropped ? { type: 'put-failed', code: 'bucket-dropped', details: {} } : response)
  }

  settle(meter: Meter, response: ClientMessage): void {
    if (this.isAbandoned) return
    switch (response.type) {
      case 'put-failed': {
        const failure = this.failureAfter(response)
        const result = this.onRefusal?.(failure)
        if (result === undefined) return this.fail(meter, failure.code, failure.details)
        meter.ended(this.envelope.message, this.begunAt, failure.code)
        return this.resolve(result as never)
      }
      case 'get-failed':
      case 'scan-failed':
      case 'tally-failed':
      case 'range-failed':
      case 'membership-refused':
      case 'channel-failed':
        return this.fail(meter, response.code, response.details)
      case 'audit-failed':
      case 'explain-failed':
        return this.fail(meter, response.code)
      default:
        meter.ended(this.envelope.message, this.begunAt, undefined)
        try {
          this.resolve(this.read(response, this.envelope.message as never) as never)
        } catch (reason) {
          this.reject(reason)
        }
    }
  }

  fail(meter: Meter, code: ErrorCode, details?: ErrorDetails, reason?: string): void {
    if (this.isAbandoned) return
    const { message } = this.envelope
    meter.ended(message, this.begunAt, code)
    this.resolve(
      rejectedWithStack(() =>
        blamingPause(failureOf(message, code, details, reason), this.deadline),
      ) as never,
    )
  }

  /** Fails a write that was sent, and so may have taken effect. */
  failAsClosed(meter: Meter, closed: RingspunError): void {
    if (closed.code === 'closed')
      this.fail(meter, 'coordinator-lost', {}, 'the cluster was closed before the response arrived')
    else this.fail(meter, 'storage-failed', closed.details, closed.message)
  }

  failAsAborted(meter: Meter, isInFlight: boolean): void {
    if (isInFlight)
      this.fail(meter, 'aborted-in-flight', {}, 'the signal was aborted after the request was sent')
    else this.fail(meter, 'aborted')
  }

  rejectAsShed(): void {
    this.reject(shedError(this.deadline, (...failure) => failureOf(this.message, ...failure)))
  }
}
