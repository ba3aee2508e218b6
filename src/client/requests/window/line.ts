// A line holds the calls that wait for each other instead of for room: the writes, changes or transactions of
// one key. It moves when one of them succeeds, or advances in another queue. It never judges its own growth,
// because the start of an overload cannot be told from a bounded job.

import type { Millis } from '../../../base/units.js'

export class Line {
  /** The shorter of the last two turns, so one slow function or pause costs no other call its turn. */
  turnMs: Millis = 0
  private ownMovedAt: Millis = 0
  private turnEndedAt: Millis = 0
  private lastTurnMs: Millis = 0

  get movedAt(): Millis {
    return this.ownMovedAt
  }

  advance(at: Millis): void {
    if (at > this.ownMovedAt) this.ownMovedAt = at
  }

  /** A turn lasts from the start of an update's function, or of a transaction, to the end of its call. */
  noteTurn(startedAt: Millis, at: Millis): void {
    // The updates that share a write count once.
    if (startedAt < this.turnEndedAt) return
    this.turnMs = Math.min(this.lastTurnMs, at - startedAt)
    this.lastTurnMs = at - startedAt
    this.turnEndedAt = at
  }
}
