// A line holds the calls that wait for each other instead of for room: the writes or changes of one key, or
// transactions that share keys. It moves when one of them succeeds, or advances in another queue.
//
// Invariant: a line refuses a call only while it both moves and keeps growing. The timeouts bound one that
// stands.

import type { Millis } from '../../../base/units.js'
import { timeoutMsDefault } from '../../arguments/option-checks.js'
import { Backlog, type WaitingCall } from './backlog.js'
import type { PauseClock } from './pause-clock.js'

export interface LinePlace extends WaitingCall {
  /** The line's `served` when the call arrived. */
  readonly servedBefore: number
}

/** A line may grow by less than one call a second, so a wide margin would hide its growth for too long. */
const peakMargin = 0.25
/**
 * When steady growth has made a line too long, its oldest call has waited for at least this share of the
 * timeout, whatever the rate. A burst makes a line long before any call has waited.
 */
const waitedShare = 1 / 3

export class Line {
  private ownMovedAt: Millis = 0
  private served = 0
  private backlog: Backlog | undefined

  get movedAt(): Millis {
    return this.ownMovedAt
  }

  advance(at: Millis): void {
    if (at > this.ownMovedAt) this.ownMovedAt = at
  }

  /** Returns undefined if the call would make the line longer than ever, and wait for too long. */
  join(timeoutMs: Millis, isElastic: boolean, pauses: PauseClock, at: Millis): LinePlace | undefined {
    this.backlog ??= new Backlog(peakMargin)
    const { backlog, served } = this
    const joinedAt = pauses.runningTime(at)
    const first = backlog.calls.first as LinePlace | undefined
    const servedSince = served - (first?.servedBefore ?? served)
    backlog.forgetOldGrowth(joinedAt, pauses.tickedAt)
    if (first !== undefined && servedSince > 0 && backlog.keepsGrowingAfter(timeoutMs)) {
      const waitedMs = joinedAt - first.joinedAt
      const waitMs = (backlog.calls.size * waitedMs) / servedSince
      if (waitedMs > timeoutMs * waitedShare && waitMs > (isElastic ? timeoutMs : timeoutMs / 2)) {
        // A short timeout that the application has chosen shows no overload.
        if (isElastic) backlog.noteRefusal(joinedAt)
        return undefined
      }
    }
    // A long line must not count as short whenever a call with a long timeout is first.
    const shortestMs = Math.min(timeoutMs, timeoutMsDefault)
    const place = {
      timeoutMs: shortestMs,
      joinedAt,
      servedBefore: served,
      previous: undefined,
      next: undefined,
    }
    backlog.add(place, pauses.tickedAt, servedSince === 0)
    return place
  }

  /** A call that ends before its timeout, as by an abort, makes room for the one that replaces it. */
  leave(place: LinePlace, isSuccess: boolean, isEarly: boolean): void {
    this.backlog?.remove(place, isSuccess || isEarly)
    if (isSuccess) this.served++
  }
}
