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
/** A line is steady after this long without a peak or a refusal. A 4% overload peaks every 12 seconds. */
const steadyMs: Millis = 13_000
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
  /** The smallest size since the last peak, and the smallest in the previous long gap between two peaks. */
  private trough = Number.POSITIVE_INFINITY
  private lastTrough = Number.POSITIVE_INFINITY

  /** A peak must exceed the last one by this multiple of the square root of its size. */
  constructor(private readonly margin = 1) {}

  /** Whether the queue has grown for longer than the timeout of its oldest call. */
  get isSustained(): boolean {
    return this.grownMs > (this.calls.first?.timeoutMs ?? 0)
  }

  /** Whether the queue has grown for longer than this, and one more call would make it longer than ever. */
  keepsGrowingAfter(ms: Millis): boolean {
    return this.grownMs > ms && this.belowPeak <= 0
  }

  /** Called on each arrival. A queue that has long been steady, or drains as before, is not growing. */
  forgetOldGrowth(at: Millis, tickedAt: Millis): void {
    this.trough = Math.min(this.trough, this.calls.size)
    if (this.belowPeak > 0) return
    const isSteady = Math.min(tickedAt - this.peakTick, at - this.refusedAt) > steadyMs
    if (isSteady) this.isOverloaded = false
    if (tickedAt - this.peakTick > gapMsMax && !this.isOverloaded) {
      if (isSteady || this.trough <= this.lastTrough) [this.grownMs, this.peakTick] = [0, tickedAt]
      this.lastTrough = this.calls.size === 0 ? Number.POSITIVE_INFINITY : this.trough
    }
    this.trough = Number.POSITIVE_INFINITY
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
    else this.belowPeak = Math.floor(this.margin * Math.sqrt(this.calls.size))
    this.peakTick = tickedAt
  }

  remove(call: WaitingCall, makesRoom: boolean): void {
    this.calls.remove(call)
    if (makesRoom) this.belowPeak++
  }

  noteRefusal(at: Millis): void {
    this.isOverloaded = true
    this.refusedAt = at
  }
}
