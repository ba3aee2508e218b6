// Decides how many requests a thread may have in flight. A cold counter takes ten times as long as a warm
// put, and other threads use the same nodes, so the limit follows the latency, as in TCP Vegas. It doubles
// with each round trip while requests hardly queue at the nodes, and halves with each while they queue for
// long.
//
// Invariant: a delay that fewer requests would not shorten does not lower the limit. That includes a slow
// disk, and the pauses of this thread.

import type { Millis } from '../../../base/units.js'

export const windowMin = 64
export const windowInitial = 256
export const windowMax = 4_096
/** The interval of `tick`. */
export const tickMs: Millis = 100
/** How long requests may queue at the nodes. A shorter queue would make their batches smaller. */
const queueMs: Millis = 200
/** The limit grows only while requests take less than this, or than a third of the time that they have. */
const growthMs: Millis = 1_000
/** How often a request with two round trips waits for this thread's event loop. */
const pausesPerRequest = 4
/** During a flood, pauses excuse only this share of a request's time, because the flood causes them. */
const pausesShareMax = 1 / 16
/** Between two long pauses, a thread gets only one round trip, so each response adds this much. */
const growthAfterPause = 4
/** The limit starts over after this long with few requests, because the next burst may be slower. */
const quietMs: Millis = 1_000

interface Response {
  readonly latencyMs: Millis
  /** The time that the request had left when it was sent. */
  readonly leftMs: Millis
}

export class WindowLimit {
  requests = windowInitial
  private busyAt: Millis = 0
  private tickedAt: Millis = 0
  /** How late the last tick came, because this thread was busy with something else. */
  private pauseMs: Millis = 0
  /** The numbers of new requests since the last tick, and in the interval before it. */
  private arrivals = 0
  private earlierArrivals = 0

  noteRequest(inFlight: number, at: Millis): void {
    this.arrivals++
    if (inFlight >= windowMin) this.busyAt = at
    else if (at > this.busyAt + quietMs) {
      this.requests = windowInitial
      this.tickedAt = at
      this.pauseMs = 0
    }
  }

  tick(at: Millis): void {
    this.pauseMs = this.lateness(at)
    this.tickedAt = at
    this.earlierArrivals = this.arrivals
    this.arrivals = 0
  }

  /** The time for which a request has waited because the application was busy, but not with new requests. */
  blockedMs(at: Millis): Millis {
    if (this.arrivals + this.earlierArrivals >= windowMin) return 0
    return pausesPerRequest * Math.max(this.pauseMs, this.lateness(at))
  }

  private lateness(at: Millis): Millis {
    return Math.max(0, at - this.tickedAt - tickMs)
  }

  /** A request that just misses a sync of the disk takes twice `baseMs`, however few are in flight. */
  noteResponse(
    lane: { baseMs: Millis },
    { latencyMs, leftMs }: Response,
    inFlight: number,
    at: Millis,
  ): void {
    if (inFlight >= windowMin) this.busyAt = at
    const pauseMs = Math.max(this.pauseMs, this.lateness(at))
    const blockedMs = this.blockedMs(at)
    const pausesMs = Math.max(blockedMs, Math.min(pausesPerRequest * pauseMs, leftMs * pausesShareMax))
    const excessMs = latencyMs - queueMs - 2 * lane.baseMs - pausesMs
    if (excessMs > 0) {
      // So few requests form no long queue, so the nodes have become slower.
      if (inFlight <= windowMin && this.requests === windowMin) lane.baseMs += excessMs / 2
      else if (inFlight >= windowMin) this.requests = Math.max(windowMin, this.requests - 0.5)
    } else if (blockedMs > pausesPerRequest * queueMs) this.grow(growthAfterPause)
    else if (2 * inFlight >= this.requests && latencyMs < Math.max(growthMs, leftMs / 3)) this.grow(1)
  }

  private grow(requests: number): void {
    this.requests = Math.min(windowMax, this.requests + requests)
  }
}
