// Tells a burst from an overload. A backlog holds unfinished calls of one thread that have had to wait. A
// burst has one peak, even if each success starts its item's next step, whereas an overload keeps reaching
// new ones. All times are running times (pause-clock.ts), unless noted.
//
// Invariant: a success lets one more call join without a new peak.

import { Chain, type Link } from '../../../base/chain.js'
import type { Millis } from '../../../base/units.js'
import { RunningFunctions } from './running-functions.js'

export interface WaitingCall extends Link<WaitingCall> {
  readonly timeoutMs: Millis
  readonly joinedAt: Millis
}

/** A longer gap between two peaks counts as this long, and an overload ends this long after a refusal. */
const gapMsMax: Millis = 2_000
/** A queue is short while its oldest call has waited for less than this share of its timeout. */
export const shortShare = 0.1

export class Backlog {
  readonly calls = new Chain<WaitingCall>()
  /** True from a refusal on arrival until the queue is short again. No timeout is extended meanwhile. */
  isOverloaded = false
  readonly functions = new RunningFunctions()
  private refusedAt: Millis = Number.NEGATIVE_INFINITY
  /** How many more calls can join without a new peak. It is negative beyond the peak of an overload. */
  private belowPeak = 0
  /** The real time for which the queue has grown since it was short, and the tick of its peak. */
  private grownMs: Millis = 0
  private peakTick: Millis = 0

  /** Whether the queue has grown for longer than the timeout of its oldest call. */
  get isSustained(): boolean {
    return this.grownMs > (this.calls.first?.timeoutMs ?? 0)
  }

  /**
   * `tickedAt` is the real time of the last tick, so the calls of one long loop all arrive together. A call
   * that `isExcused` makes no peak.
   */
  add(call: WaitingCall, tickedAt: Millis, isExcused: boolean): void {
    const oldest = this.calls.first ?? call
    this.calls.push(call)
    const isShort = call.joinedAt - oldest.joinedAt < shortShare * oldest.timeoutMs
    // A queue that is short only because of recent refusals would grow again at once.
    if (isShort && call.joinedAt - this.refusedAt >= gapMsMax) {
      this.grownMs = 0
      this.isOverloaded = false
    } else if (this.belowPeak > 0 || isExcused) {
      if (this.belowPeak > 0) this.belowPeak--
      return
    } else this.grownMs += Math.min(gapMsMax, tickedAt - this.peakTick)
    // An overload keeps its peak, or each call that is admitted for its longer timeout would raise it.
    if (this.isOverloaded) this.belowPeak--
    // The size fluctuates by about this much if items do other work between their steps.
    else this.belowPeak = Math.floor(Math.sqrt(this.calls.size))
    this.peakTick = tickedAt
  }

  remove(call: WaitingCall, isSuccess: boolean): void {
    this.calls.remove(call)
    if (isSuccess) this.belowPeak++
  }

  noteRefusal(at: Millis): void {
    this.isOverloaded = true
    this.refusedAt = at
  }
}
