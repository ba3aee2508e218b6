// Purges dead entries from the home: those whose values are all deleted or expired. If an entry were purged
// too early, a host that has an older value and has not received the deletion would resurrect that value.
//
// An entry is therefore purged only once every host has received it, and it has been dead for `forgetAfterMs`
// on both this host's clock and the home's. The hosts divide the work among themselves. A reconciliation
// finds whatever one of them leaves behind.

import type { Millis } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { timestampMillis } from '../core/versions/timestamp.js'
import type { HomeKey, Revision } from './home.js'
import type { ReplicatorParts } from './parts.js'
import { withTimeout } from './timing.js'

const entriesMax = 131_072
/** Each second, this many entries are checked, plus one percent of all dead entries. */
const checksMin = 200
const inFlightMax = 256

interface Dead {
  readonly revision: Revision
  /** When the entry's last value was deleted or expires. */
  readonly diesAt: Millis
  /** When the entry was received, on the monotonic clock. */
  readonly receivedAt: Millis
}

export class Purger {
  /** True if there are more dead entries than this host can track. */
  isOverfull = false
  private readonly dead = new Map<HomeKey, Dead>()
  private cursor: ReturnType<Map<HomeKey, Dead>['entries']> | undefined
  private inFlight = 0

  constructor(private readonly parts: ReplicatorParts) {}

  /** Records an entry from the watch. `diesAt` is the result of `deathOf` for its object. */
  track(key: HomeKey, revision: Revision, diesAt: Millis): void {
    this.dead.delete(key)
    if (diesAt === Number.POSITIVE_INFINITY) return
    if (this.dead.size >= entriesMax) this.isOverfull = true
    else this.dead.set(key, { revision, diesAt, receivedAt: this.parts.clock.now() })
  }

  /** Called when the home starts to redeliver all entries, including dead ones that did not fit before. */
  restartTracking(): void {
    this.isOverfull = false
  }

  /** Discards all tracked entries, because the home was rolled back. */
  clear(): void {
    this.dead.clear()
    this.isOverfull = false
  }

  /**
   * Purges the entries that are due. Call this every second while the host is caught up. `at` is the time on
   * the home's clock.
   */
  purgeDue(at: Millis): void {
    const { hosts, host, clock, forgetAfterMs, hostAwayMs, transitMsMax } = this.parts
    const receivedByAll = hosts.receivedByAll(at, hostAwayMs)
    const diedBefore = Math.min(at, clock.wall()) - forgetAfterMs
    // A replica from before the deletion may still be in flight for this long.
    const receivedBefore = clock.now() - transitMsMax
    for (let checks = checksMin + this.dead.size / 100; checks > 0; checks--) {
      this.cursor ??= this.dead.entries()
      const { value, done } = this.cursor.next()
      if (done === true) {
        this.cursor = undefined
        return
      }
      const [key, { revision, diesAt, receivedAt }] = value
      if (diesAt > diedBefore || revision > receivedByAll || receivedAt > receivedBefore) continue
      if (this.inFlight >= inFlightMax) return
      this.dead.delete(key)
      if (hosts.isAssignedTo(host, key, at)) void this.purge(key, revision)
    }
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
