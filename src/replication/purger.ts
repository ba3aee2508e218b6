// Purges dead entries from the home: those whose values are all deleted or expired. If an entry were purged
// too early, a host that has an older value and has not received the deletion would resurrect that value.
//
// An entry is therefore purged only once every host has received it, and it has been dead for `forgetAfterMs`
// on both this host's clock and the home's. The hosts divide the work among themselves. A reconciliation
// finds whatever one of them leaves behind.
//
// If there are more entries than fit in memory, the purger keeps those that die first. It asks for a
// reconciliation when the first of the others is due.

import type { Millis } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { timestampMillis } from '../core/versions/timestamp.js'
import type { HomeKey, Revision } from './home.js'
import type { ReplicatorParts } from './parts.js'
import { withTimeout } from './timing.js'

const entriesMax = 131_072
/** The share of the entries that stay when there are too many. */
const keptShare = 0.75
/**
 * A reconciliation reads the whole home, so the purger asks for one only when this share of its table is
 * left.
 */
const refillShare = 0.125
const refillEveryMs: Millis = 600_000
const never = Number.POSITIVE_INFINITY
const inFlightMax = 256

interface Dead {
  readonly revision: Revision
  /** When the entry's last value was deleted or expires. */
  readonly diesAt: Millis
  /** When the entry was received, on the monotonic clock. */
  readonly receivedAt: Millis
}

export class Purger {
  private readonly dead = new Map<HomeKey, Dead>()
  /** Entries that die at this time or later may be missing from `dead`. */
  private horizon: Millis = never
  /** No tracked entry dies before this time. */
  private earliest: Millis = never
  private inFlight = 0

  constructor(private readonly parts: ReplicatorParts) {}

  /** True if the home has more dead or expiring entries than this host can track. */
  get isOverfull(): boolean {
    return this.horizon < never
  }

  /** Records an entry from the watch. `diesAt` is the result of `deathOf` for its object. */
  track(key: HomeKey, revision: Revision, diesAt: Millis): void {
    this.dead.delete(key)
    if (diesAt >= this.horizon) return
    this.dead.set(key, { revision, diesAt, receivedAt: this.parts.clock.now() })
    this.earliest = Math.min(this.earliest, diesAt)
    if (this.dead.size > entriesMax) this.dropLatest()
  }

  private dropLatest(): void {
    const deaths = Float64Array.from(this.dead.values(), ({ diesAt }) => diesAt).sort()
    const kept = Math.floor(entriesMax * keptShare)
    const cut = deaths[kept] as Millis
    // Any number of keys may have the same expiry.
    let ties = kept - deaths.indexOf(cut)
    for (const [key, { diesAt }] of this.dead)
      if (diesAt > cut || (diesAt === cut && ties-- <= 0)) this.dead.delete(key)
    this.horizon = cut
  }

  /** Whether untracked entries are due, and there is room for them. Both times are on the home's clock. */
  needsRefill(at: Millis, reconciledAt: Millis): boolean {
    const { forgetAfterMs } = this.parts
    if (!this.isOverfull || at - reconciledAt < Math.min(refillEveryMs, forgetAfterMs)) return false
    return this.horizon <= at - forgetAfterMs && this.dead.size <= entriesMax * refillShare
  }

  /** Called when the home starts to redeliver all entries, including dead ones that did not fit before. */
  restartTracking(): void {
    this.horizon = never
  }

  /** Discards all tracked entries, because the home was rolled back. */
  clear(): void {
    this.dead.clear()
    this.restartTracking()
  }

  /**
   * Purges the entries that are due. Call this every second while the host is caught up. `at` is the time on
   * the home's clock.
   */
  purgeDue(at: Millis): void {
    const { hosts, host, clock, forgetAfterMs, hostAwayMs, transitMsMax } = this.parts
    const diedBefore = Math.min(at, clock.wall()) - forgetAfterMs
    if (this.earliest > diedBefore) return
    const receivedByAll = hosts.receivedByAll(at, hostAwayMs)
    // A replica from before the deletion may still be in flight for this long.
    const receivedBefore = clock.now() - transitMsMax
    const isOwn = hosts.shareOf(host, at)
    let earliest = never
    for (const [key, { revision, diesAt, receivedAt }] of this.dead) {
      if (diesAt < earliest) earliest = diesAt
      if (diesAt > diedBefore || revision > receivedByAll || receivedAt > receivedBefore) continue
      if (this.inFlight >= inFlightMax) return
      this.dead.delete(key)
      if (isOwn(key)) void this.purge(key, revision)
    }
    this.earliest = earliest
  }

  private async purge(key: HomeKey, revision: Revision): Promise<void> {
    const { home, clock } = this.parts
    this.inFlight++
    try {
      await withTimeout(clock, 'a purge', () => home.forget(key, revision))
    } catch {
      // The next reconciliation will find the entry again.
    }
    this.inFlight--
  }
}

/** Returns when the object's last value was deleted or expires, or Infinity if it has a permanent value. */
export function deathOf({ siblings }: StoredObject): Millis {
  let last = 0
  for (const { deleted, stamp, expires } of siblings) {
    if (!deleted && expires === 0) return Number.POSITIVE_INFINITY
    last = Math.max(last, deleted ? timestampMillis(stamp) : expires)
  }
  return last
}
