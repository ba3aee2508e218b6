// A lane holds requests that share their fate: they have the same bucket, replicas and quorum. If one of them
// must wait for a paused node, so must the others, whereas other lanes may not need that node.

import type { Millis } from '../../../base/units.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import { Chain, type Link } from './chain.js'

export interface WindowedRequest {
  readonly envelope: Envelope
  readonly begunAt: Millis
}

/** The requests of one key that wait in the same lane, so that they leave in call order. */
export interface WaitingKey<R extends WindowedRequest> {
  readonly hash: number
  readonly lane: Lane<R>
  count: number
  hasRead: boolean
}

/** A request's place in its lane. */
export class Place<R extends WindowedRequest> implements Link<Place<R>> {
  previous: Place<R> | undefined = undefined
  next: Place<R> | undefined = undefined
  state: 'waiting' | 'sent' | 'gone' = 'waiting'
  key: WaitingKey<R> | undefined = undefined
  /** The lane's `started` when the request arrived. */
  readonly startedBefore: number

  constructor(
    readonly request: R,
    readonly lane: Lane<R>,
    readonly bytes: number,
    /** When the request entered its present state. */
    public since: Millis,
  ) {
    this.startedBefore = lane.started
  }
}

/** The weight of each response in the moving average of the latency. */
const smoothing = 1 / 16
/** A request needs this many times the usual latency to be worth sending. */
const latencyFactor = 2
/** It also needs a tenth of its timeout, up to this much, because latency varies. */
const reserveMs: Millis = 500
/** Queues at the nodes can suddenly grow by this multiple, when refusals start to compete for the CPU. */
const queueMargin = 2
/** Even a steady latency claims at most this share of a timeout, so that a new request is still tried. */
const steadyShareMax = 0.75
/** An overloaded lane admits only as many requests as it can send within this share of their timeout. */
const queueShare = 0.4

export class Lane<R extends WindowedRequest> {
  readonly waiting = new Chain<Place<R>>()
  readonly sent = new Chain<Place<R>>()
  /** The bytes of the sent requests. */
  bytes = 0
  /** The number of requests that the lane has ever sent. */
  started = 0
  /** When the lane last got a response, or sent a request while it had none in flight. */
  progressAt: Millis = 0
  /** True while the lane gets no response, although later requests of other lanes do. */
  isStalled = false
  /** The shortest latency, which is what a request takes without queueing. */
  baseMs: Millis = Number.POSITIVE_INFINITY
  private latencyMs: Millis = 0
  /** When the current round trip began, and how long the last one took while this thread was not blocked. */
  private roundAt: Millis = 0
  private roundMs: Millis = 0
  /** The shorter of the last two round trips. A single pause lengthens only one of them. */
  private steadyMs: Millis = 0
  /** The rate at which the queue has moved, in requests per millisecond. */
  private rate = 0
  /** The longest timeout for which the queue has proved too long since it was last empty, or 0. */
  private exceededMs: Millis = 0

  get isEmpty(): boolean {
    return this.waiting.size === 0 && this.sent.size === 0
  }

  noteResponse(latencyMs: Millis, blockedMs: Millis, at: Millis): void {
    this.progressAt = at
    this.baseMs = Math.min(this.baseMs, latencyMs)
    this.latencyMs += (latencyMs - this.latencyMs) * smoothing
    if (at - latencyMs < this.roundAt) return
    const roundMs = Math.max(0, latencyMs - blockedMs)
    this.steadyMs = Math.min(this.roundMs, roundMs)
    this.roundMs = roundMs
    this.roundAt = at
  }

  /**
   * Whether a request that is sent now might miss its deadline. The latency after a pause says little about
   * the next request, so it can claim only a quarter of the timeout. An overloaded lane always leaves that
   * much, because it has other requests to send instead. A steady latency can claim more.
   */
  isTooLate({ envelope: { deadline }, begunAt }: R, at: Millis): boolean {
    const timeoutMs = deadline - begunAt
    const latencyMs = Math.max(this.latencyMs, at - (this.sent.first?.since ?? at))
    const neededMs = Math.min(latencyFactor * latencyMs, Math.max(reserveMs, timeoutMs / 4))
    const spareMs = this.isOverloadedFor(timeoutMs) ? timeoutMs / 4 : Math.min(reserveMs, timeoutMs / 10)
    return deadline - at < Math.max(neededMs, spareMs, this.steadyNeedMs(timeoutMs))
  }

  /** Only the queueing varies, so the latency of a slow disk needs no margin. */
  private steadyNeedMs(timeoutMs: Millis): Millis {
    const queuedMs = Math.max(0, this.steadyMs - 2 * this.baseMs)
    return Math.min(this.steadyMs + queueMargin * queuedMs, timeoutMs * steadyShareMax)
  }

  private isOverloadedFor(timeoutMs: Millis): boolean {
    return Math.floor(timeoutMs) <= this.exceededMs
  }

  /** Measures the rate by the requests that were sent while this one waited. */
  noteWait({ since, startedBefore }: Place<R>, at: Millis): void {
    this.rate = (this.started - startedBefore) / Math.max(1, at - since)
  }

  noteTooLong(place: Place<R>, at: Millis): void {
    this.noteWait(place, at)
    const { envelope, begunAt } = place.request
    this.exceededMs = Math.max(this.exceededMs, Math.ceil(envelope.deadline - begunAt))
  }

  /**
   * Whether a new request should be refused without waiting. That happens only after the queue has proved too
   * long for such a timeout, and until it is empty again. The rate of a burst is no guide before that,
   * because it rises severalfold while the threads compile their code.
   */
  isHopeless({ envelope: { deadline }, begunAt }: R): boolean {
    if (this.waiting.size === 0) this.exceededMs = 0
    const timeoutMs = deadline - begunAt
    return this.isOverloadedFor(timeoutMs) && this.waiting.size > this.rate * timeoutMs * queueShare
  }
}
