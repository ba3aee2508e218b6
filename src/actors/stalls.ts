// Notices a node that has stalled, long before the failure detector does, and limits the second requests
// (hedges) that go around it (Dean and Barroso, "The Tail at Scale").
//
// Invariant: a stall is relative to the usual wait, so nodes that are all equally slow have not stalled.

import type { Millis, NodeId } from '../base/units.js'
import { threadsMax } from '../core/protocol/address.js'

/** A node has stalled once it has been silent for this many times the usual wait. */
const stallFactor = 3
/** The usual wait is a moving average over about this many responses. */
const samplesMax = 8
/** The request or its response may have been lost, so a silent node is eventually tried again. */
const retryMs: Millis = 5_000
const notAsked: Millis = Number.NEGATIVE_INFINITY
/** No shorter silence leads to a hedge, because the pauses of a healthy thread can take nearly as long. */
export const hedgeMsMin: Millis = 20

export class Stalls {
  /** By node: when it was first asked since its last response, and when that response arrived. */
  private readonly askedAt = new Float64Array(threadsMax).fill(notAsked)
  private readonly respondedAt = new Float64Array(threadsMax)
  private usualMs: Millis = 0
  private samples = 0

  constructor(private readonly stallMsMin: Millis = hedgeMsMin) {}

  get stallMs(): Millis {
    return Math.max(this.stallMsMin, stallFactor * this.usualMs)
  }

  /** The silence after which a request is hedged. Before the first response, nothing is unusual. */
  get hedgeMs(): Millis {
    return this.samples === 0 ? Number.POSITIVE_INFINITY : Math.max(hedgeMsMin, this.stallMs)
  }

  /** Returns true if the node had no request outstanding. */
  noteAsked(node: NodeId, now: Millis): boolean {
    const isFirst = this.silentMs(node, now) === undefined
    if (isFirst) this.askedAt[node] = now
    return isFirst
  }

  /** Returns how long the node has been silent, if it was asked. */
  noteResponse(node: NodeId, now: Millis): Millis | undefined {
    const askedAt = this.askedAt[node] as Millis
    this.askedAt[node] = notAsked
    this.respondedAt[node] = now
    return askedAt === notAsked ? undefined : now - askedAt
  }

  /** The cap keeps one stall from hiding the next, while nodes that stay slow still raise the average. */
  noteWait(waitedMs: Millis): void {
    const sampleMs = this.samples === 0 ? waitedMs : Math.min(waitedMs, this.stallMs)
    this.samples = Math.min(samplesMax, this.samples + 1)
    this.usualMs += (sampleMs - this.usualMs) / this.samples
  }

  /** Returns undefined if the node has no request outstanding. */
  silentMs(node: NodeId, now: Millis): Millis | undefined {
    const silentMs = now - (this.askedAt[node] as Millis)
    return silentMs > retryMs ? undefined : silentMs
  }

  /** Whether new requests should avoid the node. */
  hasStalled(node: NodeId, now: Millis): boolean {
    return (this.silentMs(node, now) ?? 0) > this.stallMs
  }

  /** Whether a request deserves a hedge. A node that responds to other requests is working off a queue. */
  isOverdue(node: NodeId, sentAt: Millis, now: Millis, factor = 1): boolean {
    return now - Math.max(sentAt, this.respondedAt[node] as Millis) > factor * this.hedgeMs
  }
}

/**
 * Returns the time up to which a check counts the silence of other nodes. If the check is late, this thread
 * was held up, and the others may have been too.
 */
export function silenceEnd(dueAt: Millis, now: Millis): Millis {
  return now - 2 * Math.max(0, now - dueAt)
}

/** In the long run, at most this share of the puts is hedged. */
const hedgedShare = 0.05
/** With more puts in flight, throughput matters more than the slowest of them, and none is hedged. */
export const hedgingPutsMax = 256

/** A token bucket that puts fill and hedges empty. It holds enough for the puts in flight at one stall. */
export class HedgeBudget {
  private tokens = hedgingPutsMax

  notePut(): void {
    if (this.tokens < hedgingPutsMax) this.tokens += hedgedShare
  }

  /** Returns false if too many puts have been hedged recently. */
  take(): boolean {
    if (this.tokens < 1) return false
    this.tokens--
    return true
  }
}
