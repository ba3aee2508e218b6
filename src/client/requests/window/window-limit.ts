// Decides how many requests a thread may have in flight. A cold counter takes ten times as long as a warm
// put, and other threads use the same nodes, so the limit follows the latency, as in TCP Vegas. It doubles
// with each round trip while requests hardly queue at the nodes, and halves with each while they queue for
// long.
//
// Invariant: a delay that fewer requests would not shorten does not lower the limit. That includes a slow
// disk, and the pauses of this thread.

import type { Millis } from '../../../base/units.js'
import type { Place } from './lane.js'
import { tickMs } from './pause-clock.js'

export const windowMin = 64
/** With the exempt requests, cold nodes get 256 at first. More could delay their responses to probes. */
export const windowInitial = 192
export const windowMax = 4_096
/** How long requests may queue at the nodes. A shorter queue would make their batches smaller. */
const queueMs: Millis = 200
/**
 * The limit grows only while requests take less than this share of their timeout, so that twice as many fit.
 */
const growthShare = 1 / 3
/** The pause clock misses the first tick of each pause, and a request can meet four pauses. */
const unseenPausesMs: Millis = 4 * tickMs
/** The limit starts over after this long with few requests, because the next burst may be slower. */
const quietMs: Millis = 1_000

export class WindowLimit {
  requests = windowInitial
  private busyAt: Millis = 0
  /** A late response shows a queue at the nodes for one more round trip of that length. */
  private queuedUntil: Millis = 0

  noteRequest(inFlight: number, runningAt: Millis): void {
    if (inFlight >= windowMin) this.busyAt = runningAt
    else if (runningAt > this.busyAt + quietMs) this.requests = windowInitial
  }

  showsQueue(runningAt: Millis): boolean {
    return runningAt < this.queuedUntil
  }

  noteResponse(place: Place, inFlight: number, at: Millis, runningAt: Millis): void {
    const { lane, weight, since, realSince, request } = place
    if (inFlight >= windowMin) this.busyAt = runningAt
    // If only one node has a queue, the quick responses of the others must not outvote its slow ones. So the
    // oldest request counts, unless none has been answered late: then its node may hang, and not be busy.
    const oldest = this.showsQueue(runningAt) ? (lane.sent.first ?? place) : place
    const pausedMs = at - oldest.realSince - (runningAt - oldest.since)
    // A request that just misses a sync of the disk takes twice `baseMs`, however few are in flight.
    const allowedMs = queueMs + 2 * lane.baseMs + Math.min(pausedMs, unseenPausesMs)
    const excessMs = runningAt - oldest.since - allowedMs
    const latencyMs = runningAt - since
    if (latencyMs > allowedMs) this.queuedUntil = Math.max(this.queuedUntil, runningAt + latencyMs)
    if (excessMs <= 0) {
      // Requests that have waited in their lane have less time for a doubled round trip.
      const spareMs = Math.min(growthShare * request.deadline.timeoutMs, request.deadline.endsAt(at) - at)
      if (2 * inFlight >= this.requests && at - realSince < spareMs)
        this.requests = Math.min(windowMax, this.requests + weight)
    } else if (inFlight < windowMin + weight && this.requests === windowMin) {
      // So few requests form no long queue, so the nodes have become slower.
      lane.baseMs += excessMs / 2
    } else if (inFlight >= windowMin) {
      this.requests = Math.max(windowMin, this.requests - weight / 2)
    }
  }
}
