// A line holds the calls that wait for each other instead of for room: the writes, changes or transactions of
// one key. It moves when one of them succeeds, or advances in another queue. It never judges its own growth,
// because the start of an overload cannot be told from a bounded job.

import type { Millis } from '../../../base/units.js'

/** An update or a transaction, which needs a turn. */
export interface TurnTaker {
  readonly outcome: 'open' | 'succeeded' | 'failed'
  readonly earliestEnd: Millis
  hasTimeForTurn(at: Millis): boolean
}

export class Line {
  /** The shorter of the last two turns, so one slow function or pause costs no other call its turn. */
  turnMs: Millis = 0
  private ownMovedAt: Millis = 0
  private turnEndedAt: Millis = 0
  private lastTurnMs: Millis = 0
  /** The call with the latest deadline. */
  private latest: TurnTaker | undefined

  get movedAt(): Millis {
    return this.ownMovedAt
  }

  advance(at: Millis): void {
    if (at > this.ownMovedAt) this.ownMovedAt = at
  }

  expectTurn(call: TurnTaker): void {
    if (this.latest?.outcome !== 'open' || call.earliestEnd >= this.latest.earliestEnd) this.latest = call
  }

  /** Whether any call would gain from a turn that another one gives up. */
  isTurnWanted(at: Millis): boolean {
    return this.latest?.outcome === 'open' && this.latest.hasTimeForTurn(at)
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
