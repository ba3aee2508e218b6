// Rejects the requests that the send window has shed. A long queue expires almost at once, and rejecting it
// in one step would block this thread until the requests in flight had missed their deadlines too.
//
// Invariant: a request is rejected only after the event loop has turned, so no retry loop can block it.

import { pace } from './pace.js'

interface Shed {
  rejectAsShed(): void
}

/** How many of the requests that have waited are rejected per turn of the event loop. */
const expiredPerTurn = 1_024
/** The turns of an overloaded thread are long, so a fixed number would fall behind the arrivals. */
const expiredShareMin = 1 / 3

export class ShedRequests {
  private refused: Shed[] = []
  private readonly expired: Shed[] = []

  get size(): number {
    return this.refused.length + this.expired.length
  }

  /** Those that were refused on arrival are all rejected in the next turn, or they would pile up. */
  add(request: Shed, hasWaited: boolean): void {
    if (this.size === 0) void pace.nextTurn().then(this.rejectSome)
    ;(hasWaited ? this.expired : this.refused).push(request)
  }

  private readonly rejectSome = (): void => {
    const count = Math.max(expiredPerTurn, expiredShareMin * this.expired.length)
    const due = this.expired.splice(0, count).concat(this.refused)
    this.refused = []
    for (const request of due) request.rejectAsShed()
    if (this.size > 0) void pace.nextTurn().then(this.rejectSome)
  }
}
