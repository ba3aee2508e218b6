// Notices a node that has stalled, long before the failure detector does, and limits the second requests
// (hedges) that go around it (Dean and Barroso, "The Tail at Scale").
//
// Invariant: a stall is relative to the usual wait at the request's own level of durability. Nodes that are
// all equally slow have therefore not stalled, and quick puts in memory do not make a slow disk look stalled.

import type { Millis, NodeId } from '../base/units.js'
import { threadsMax } from '../core/protocol/address.js'
import type { Level } from '../core/protocol/write.js'

/** A node has stalled once it has been silent for this many times the usual wait. */
const stallFactor = 3
/** The usual wait is a moving average over about this many responses. */
const samplesMax = 8
/** The request or its response may have been lost, so a silent node is eventually tried again. */
const retryMs: Millis = 5_000
const notAsked: Millis = Number.NEGATIVE_INFINITY
/** No shorter silence leads to a hedge, because the pauses of a healthy thread can take nearly as long. */
export const hedgeMsMin: Millis = 20

/** The moving average of one kind of wait. */
class UsualWait {
  ms: Millis = 0
  samples = 0
}

export class Stalls {
  /** By node: when it was first asked since its last response, and when that response arrived. */
  private readonly askedAt = new Float64Array(threadsMax).fill(notAsked)
  private readonly respondedAt = new Float64Array(threadsMax)
  /** By node: the level of the request at `askedAt`. */
  private readonly askedFor = new Array<Level>(threadsMax).fill('memory')
  private readonly usual = { memory: new UsualWait(), os: new UsualWait(), disk: new UsualWait() }

  constructor(private readonly stallMsMin: Millis = hedgeMsMin) {}

  /** A level without samples uses those of the next higher one, which cannot be quicker. */
  private usualAt(level: Level): UsualWait {
    const usual = this.usual[level]
    return usual.samples > 0 || level === 'disk' ? usual : this.usualAt(level === 'memory' ? 'os' : 'disk')
  }

  stallMs(level: Level): Millis {
    return Math.max(this.stallMsMin, stallFactor * this.usualAt(level).ms)
  }

  /** The silence after which a request is hedged. Before the first response, nothing is unusual. */
  hedgeMs(level: Level): Millis {
    if (this.usualAt(level).samples === 0) return Number.POSITIVE_INFINITY
    return Math.max(hedgeMsMin, this.stallMs(level))
  }

  /** Returns true if the node had no request outstanding. */
  noteAsked(node: NodeId, level: Level, now: Millis): boolean {
    if (this.silentMs(node, now) !== undefined) return false
    this.askedAt[node] = now
    this.askedFor[node] = level
    return true
  }

  /**
   * Returns how long the node has been silent, if it was asked. If the answered request was sent before the
   * node's previous response, the silence began with that response.
   */
  noteResponse(node: NodeId, now: Millis, sentAt: Millis = now): Millis | undefined {
    const askedAt = Math.min(this.askedAt[node] as Millis, Math.max(sentAt, this.respondedAt[node] as Millis))
    this.askedAt[node] = notAsked
    this.respondedAt[node] = now
    return askedAt === notAsked ? undefined : now - askedAt
  }

  /** The cap keeps one stall from hiding the next, while nodes that stay slow still raise the average. */
  noteWait(level: Level, waitedMs: Millis): void {
    const usual = this.usual[level]
    const sampleMs = usual.samples === 0 ? waitedMs : Math.min(waitedMs, this.stallMs(level))
    usual.samples = Math.min(samplesMax, usual.samples + 1)
    usual.ms += (sampleMs - usual.ms) / usual.samples
  }

  /** Returns undefined if the node has no request outstanding. */
  silentMs(node: NodeId, now: Millis): Millis | undefined {
    const silentMs = now - (this.askedAt[node] as Millis)
    return silentMs > retryMs ? undefined : silentMs
  }

  /** Whether new requests should avoid the node. */
  hasStalled(node: NodeId, now: Millis, factor = 1): boolean {
    const silentMs = this.silentMs(node, now) ?? 0
    return silentMs > this.stallMsMin && silentMs > factor * this.stallMs(this.askedFor[node] as Level)
  }

  /** Whether a request deserves a hedge. A node that responds to other requests is working off a queue. */
  isOverdue(node: NodeId, level: Level, sentAt: Millis, now: Millis, factor = 1): boolean {
    return now - Math.max(sentAt, this.respondedAt[node] as Millis) > factor * this.hedgeMs(level)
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

export type HedgeCounter = 'putsHedged' | 'hedgesDenied'

/** A token bucket that puts fill and hedges empty. It holds enough for the puts in flight at one stall. */
export class HedgeBudget {
  private tokens = hedgingPutsMax

  notePut(): void {
    if (this.tokens < hedgingPutsMax) this.tokens += hedgedShare
  }

  /** Uses up the put's one chance of a hedge. Returns false if too many puts have been hedged recently. */
  take(put: { mayHedge: boolean }, turn: { count(what: HedgeCounter): void }): boolean {
    const isGranted = this.tokens >= 1
    if (isGranted) this.tokens--
    put.mayHedge = false
    turn.count(isGranted ? 'putsHedged' : 'hedgesDenied')
    return isGranted
  }
}
