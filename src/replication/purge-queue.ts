// The entries that are waiting for their purge. If there are more than fit in memory, the queue keeps those
// that are due first.
//
// Invariant: every entry that was left out is due at `horizon` or later.

import type { Millis } from '../base/units.js'
import type { HomeKey, Revision } from './home.js'

const entriesMax = 131_072
/** The share of the entries that stay when there are too many. */
const keptShare = 0.75
/** A refill reads the whole home, so it waits until only this share of the queue is left. */
const refillShare = 0.125
const never = Number.POSITIVE_INFINITY

export interface Queued {
  readonly revision: Revision
  readonly dueAt: Millis
  /** Set if a full home may purge the entry before `dueAt`, from this time on. */
  readonly dueIfFullAt?: Millis
  /** When the entry was received, on the monotonic clock. */
  readonly receivedAt: Millis
}

export class PurgeQueue {
  readonly entries = new Map<HomeKey, Queued>()
  horizon: Millis = never
  /** No entry in the queue is due before this time. */
  private earliest: Millis = never

  add(key: HomeKey, entry: Queued): void {
    if (entry.dueAt >= this.horizon) return
    this.entries.set(key, entry)
    this.earliest = Math.min(this.earliest, entry.dueAt)
    if (this.entries.size > entriesMax) this.dropLatest()
  }

  private dropLatest(): void {
    const times = Float64Array.from(this.entries.values(), ({ dueAt }) => dueAt).sort()
    const kept = Math.floor(entriesMax * keptShare)
    const cut = times[kept] as Millis
    // Any number of keys may have the same expiry.
    let ties = kept - times.indexOf(cut)
    for (const [key, { dueAt }] of this.entries)
      if (dueAt > cut || (dueAt === cut && ties-- <= 0)) this.entries.delete(key)
    this.horizon = cut
  }

  /** Whether entries that were left out are due, and there is room for them. */
  needsRefill(at: Millis): boolean {
    return this.horizon <= at && this.entries.size <= entriesMax * refillShare
  }

  forEachDue(at: Millis, visit: (key: HomeKey, entry: Queued) => void): void {
    if (this.earliest > at) return
    this.earliest = never
    for (const [key, entry] of this.entries) {
      this.earliest = Math.min(this.earliest, entry.dueAt)
      if (entry.dueAt <= at) visit(key, entry)
    }
  }
}
