// A lane holds requests that share their fate: they have the same bucket, replicas and quorum. If one of them
// must wait for a paused node, so must the others, whereas other lanes may not need that node.
//
// Invariant: latencies and silences are in running time (pause-clock.ts), so they leave out the thread's own
// pauses.

import { Chain, type Link } from '../../../base/chain.js'
import type { Key, Millis } from '../../../base/units.js'
import type { Message } from '../../../core/protocol/envelope.js'
import { shortShare } from './backlog.js'
import type { Deadline } from './deadline.js'

/** An update or a transaction, which passes through a window as a whole (../call-window.ts). */
export interface WholeCall {
  readonly type: 'call'
  readonly key: Key
  /** Calls of different kinds have different lanes. */
  readonly kind: number
  /** The number of requests that the call counts as. */
  readonly weight: number
}

export interface WindowedRequest {
  readonly message: Message | WholeCall
  readonly deadline: Deadline
  readonly begunAt: Millis
  /** Only the window sets these two. The first few requests are exempt, and need no place. */
  place: Place | undefined
  isExempt: boolean
}

/** The requests of one key that wait in the same lane, so that they leave in call order. */
export interface WaitingKey {
  readonly hash: number
  readonly lane: Lane
  count: number
  hasRead: boolean
}

/** A request's place in its lane. */
export class Place implements Link<Place> {
  previous: Place | undefined = undefined
  next: Place | undefined = undefined
  state: 'waiting' | 'sent' = 'waiting'
  key: WaitingKey | undefined = undefined
  /** The lane's `started` when the request arrived. */
  readonly startedBefore: number
  /** Until this time, the request cannot have waited too long, so a tick need not look at its deadline. */
  readonly safeUntil: Millis

  constructor(
    readonly request: WindowedRequest,
    readonly lane: Lane,
    readonly weight: number,
    readonly bytes: number,
    /** When the request entered its present state, in running time and in real time. */
    public since: Millis,
    public realSince: Millis,
  ) {
    this.startedBefore = lane.started
    const { earliestEnd, timeoutMs } = request.deadline
    this.safeUntil = earliestEnd - (1 - claimShareMax) * timeoutMs
  }
}

/** A request needs this share of its timeout, up to `reserveMsMax`, because latency varies. */
const reserveShare = 0.1
const reserveMsMax: Millis = 500
/** The largest share of a timeout that a silence, the queue of an overload, or the latency may claim. */
const claimShareMax = 0.75
/** Queues at the nodes can suddenly grow by this multiple, when refusals start to compete for the CPU. */
const queueMargin = 2
/** A sustained queue is too long from this share of a timeout, and is then kept to the smaller share. */
const queueShare = 0.6
const overloadedQueueShare = 0.4

export class Lane {
  readonly waiting = new Chain<Place>()
  readonly sent = new Chain<Place>()
  /** The total weight and bytes of the sent requests. */
  weight = 0
  bytes = 0
  /** The number of requests that the lane has ever sent. */
  started = 0
  /** When the lane last got a response, or sent a request while it had none in flight. */
  progressAt: Millis = 0
  /** The real time at which a success last brought the lane's other requests nearer to their end. */
  movedAt: Millis = 0
  /** True while the lane gets no response, although later requests of other lanes do. */
  isStalled = false
  /** The shortest latency, which is what a request takes without queueing. */
  baseMs: Millis = Number.POSITIVE_INFINITY
  /** When the current round trip began, and how long the last one took. */
  private roundAt: Millis = 0
  private roundMs: Millis = 0
  /** The shorter of the last two round trips. A single pause of a node lengthens only one of them. */
  private steadyMs: Millis = 0

  get isEmpty(): boolean {
    return this.waiting.size === 0 && this.sent.size === 0
  }

  /** A request that has passed an older one helps only those that are still waiting. */
  noteSuccess(place: Place, at: Millis): void {
    if (place === this.sent.first || this.waiting.size > 0) this.movedAt = at
  }

  noteResponse(latencyMs: Millis, runningAt: Millis): void {
    this.progressAt = runningAt
    this.baseMs = Math.min(this.baseMs, latencyMs)
    if (runningAt - latencyMs < this.roundAt) return
    this.steadyMs = Math.min(this.roundMs, latencyMs)
    this.roundMs = latencyMs
    this.roundAt = runningAt
  }

  /**
   * Whether a request should stop waiting. A silent lane gives up even while the rest of its bucket drains.
   * An overloaded one keeps a larger reserve, because it has other requests to send instead.
   */
  hasWaitedTooLong({ request: { deadline }, since }: Place, at: Millis, runningAt: Millis): boolean {
    const { timeoutMs, backlog } = deadline
    const claimMs = claimShareMax * timeoutMs
    if (runningAt - Math.max(since, this.progressAt) > claimMs) return true
    const reserveMs = Math.min(reserveMsMax, reserveShare * timeoutMs)
    return deadline.endsAt(at) - at < (backlog?.isOverloaded ? timeoutMs - claimMs : reserveMs)
  }

  /** Whether a request that is sent now can finish. Only queueing varies, so a slow disk needs no margin. */
  canFinish({ request: { deadline } }: Place, at: Millis): boolean {
    const neededMs = this.steadyMs + queueMargin * Math.max(0, this.steadyMs - 2 * this.baseMs)
    return deadline.endsAt(at) - at >= Math.min(neededMs, claimShareMax * deadline.timeoutMs)
  }

  /** Whether a new request would wait too long, at the throughput that the first waiting one has seen. */
  isTooLongFor({ timeoutMs }: Deadline, at: Millis, runningAt: Millis): boolean {
    const { first, size } = this.waiting
    // A short queue has not shown its throughput yet.
    if (first === undefined || runningAt - first.since < shortShare * timeoutMs) return false
    const sentMeanwhile = this.started - first.startedBefore
    // The deadlines of an overload are fixed, so its pauses count.
    return first.request.deadline.backlog?.isOverloaded
      ? size * (at - first.realSince) > sentMeanwhile * overloadedQueueShare * timeoutMs
      : size * (runningAt - first.since) > sentMeanwhile * queueShare * timeoutMs
  }
}
