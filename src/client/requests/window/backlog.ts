// Tells a burst from an overload. A backlog holds one thread's unfinished calls to one bucket that have had
// to wait: in a lane, behind their key, or for their turn to start. It counts calls instead of requests,
// because a call may pass through several of these queues.
//
// The backlog drains from its last peak until its last success. A burst has one peak, even if each success
// starts its item's next step, whereas an overload keeps reaching new ones. All times are running times
// (pause-clock.ts), unless noted.
//
// Invariant: only a successful response extends the time for which the backlog has drained.

import { Chain, type Link } from '../../../base/chain.js'
import type { Millis } from '../../../base/units.js'

export interface WaitingCall extends Link<WaitingCall> {
  readonly timeoutMs: Millis
  readonly joinedAt: Millis
}

/** A drain of this length proves a burst. A shorter one may be the gap between two waves of an overload. */
const provenMs: Millis = 2_000
/** A queue is short while its oldest call has waited for less than this share of its timeout. */
export const shortShare = 0.1

export class Backlog {
  readonly calls = new Chain<WaitingCall>()
  /** True from a refusal on arrival until the queue is short again. No timeout is extended meanwhile. */
  isOverloaded = false
  private refusedAt: Millis = Number.NEGATIVE_INFINITY
  /** How many more calls can join without a new peak. */
  private belowPeak = 0
  private peakAt: Millis = 0
  private drainedAt: Millis = 0
  /** The end of the last drain that lasted for `provenMs`. */
  private provenAt: Millis = 0
  /** The real time for which the queue has grown since it was short, and the tick of its peak. */
  private grownMs: Millis = 0
  private peakTick: Millis = 0

  constructor(readonly bucket: string) {}

  /** Whether the queue has grown for longer than a timeout. */
  get isSustained(): boolean {
    return this.grownMs > (this.calls.first?.timeoutMs ?? 0)
  }

  /**
   * `tickedAt` is the real time of the last tick, so the calls of one long loop all arrive together. A call
   * that `replaces` one of any bucket may be its next step, and makes no peak.
   */
  add(call: WaitingCall, tickedAt: Millis, replaces: boolean): void {
    const oldest = this.calls.first ?? call
    this.calls.push(call)
    const isShort = call.joinedAt - oldest.joinedAt < shortShare * oldest.timeoutMs
    // A queue that is short only because of recent refusals would grow again at once.
    if (isShort && call.joinedAt - this.refusedAt >= provenMs) {
      this.grownMs = 0
      this.isOverloaded = false
    } else if (this.belowPeak > 0 || replaces) {
      this.belowPeak = Math.max(0, this.belowPeak - 1)
      return
    } else this.grownMs += Math.min(provenMs, tickedAt - this.peakTick)
    // The size fluctuates by about this much if items do other work between their steps.
    this.belowPeak = Math.floor(Math.sqrt(this.calls.size))
    this.peakAt = call.joinedAt
    this.peakTick = tickedAt
  }

  noteRefusal(at: Millis): void {
    this.isOverloaded = true
    this.refusedAt = at
  }

  noteSuccess(at: Millis): void {
    this.belowPeak++
    this.noteProgress(at)
  }

  /** Notes a successful response to a request that these calls were waiting for. */
  noteProgress(at: Millis): void {
    this.drainedAt = at
    if (at - this.peakAt >= provenMs) this.provenAt = at
  }

  /** Returns how much of a call's wait does not count. A proven drain excuses all the time before it too. */
  excusedMs(begunAt: Millis): Millis {
    const from = Math.max(begunAt, this.provenAt)
    return from - begunAt + Math.max(0, this.drainedAt - Math.max(from, this.peakAt))
  }
}
