// Removes entries from the home whose values are all deleted or expired. If it did so too early, a host that has an older value, and has not
// heard of the deletion, would bring the value back.
//
// So an entry goes when every host has heard it, `forgetAfterMs` after it died, by this host's clock and by the home's. The hosts share the
// work. What one of them leaves behind, a comparison finds.

import type { Millis } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { stampMillis } from '../core/versions/stamp.js'
import type { HomeKey, Revision } from './home.js'
import { answered } from './owed-keys.js'
import type { CarrierParts } from './parts.js'

const entriesMax = 131_072
/** Entries that are looked at each second, and a hundredth of all. */
const looksMin = 200
const underWayMax = 256

interface Dead {
  readonly revision: Revision
  /** When its last value dies, or has died. */
  readonly diesAt: Millis
  /** By the clock that only goes forward. */
  readonly heardAt: Millis
}

export class Forgetting {
  /** More entries are dead than this host keeps in mind. */
  isOverfull = false
  private readonly parts: CarrierParts
  private readonly dead = new Map<HomeKey, Dead>()
  private rest: ReturnType<Map<HomeKey, Dead>['entries']> | undefined
  private underWay = 0

  constructor(parts: CarrierParts) {
    this.parts = parts
  }

  /** `diesAt`: `deathOf` the object. */
  heard(key: HomeKey, revision: Revision, diesAt: Millis): void {
    this.dead.delete(key)
    if (diesAt === Number.POSITIVE_INFINITY) return
    if (this.dead.size >= entriesMax) this.isOverfull = true
    else this.dead.set(key, { revision, diesAt, heardAt: this.parts.clock.now() })
  }

  /** The home begins to name all its entries, so dead ones that had no room are heard again. */
  hearAll(): void {
    this.isOverfull = false
  }

  /** The home was set back. */
  clear(): void {
    this.dead.clear()
    this.isOverfull = false
  }

  /** To be called each second while this host hears all. `at`: the home's clock. */
  look(at: Millis): void {
    const { hosts, host, clock, forgetAfterMs, hostAwayMs, travelMsMax } = this.parts
    const heardByAll = hosts.heardByAll(at, hostAwayMs)
    const diedBefore = Math.min(at, clock.wall()) - forgetAfterMs
    // A copy from before the deletion may be under way for so long.
    const heardBefore = clock.now() - travelMsMax
    for (let looks = looksMin + this.dead.size / 100; looks > 0; looks--) {
      this.rest ??= this.dead.entries()
      const { value, done } = this.rest.next()
      if (done === true) {
        this.rest = undefined
        return
      }
      const [key, { revision, diesAt, heardAt }] = value
      if (diesAt > diedBefore || revision > heardByAll || heardAt > heardBefore) continue
      if (this.underWay >= underWayMax) return
      this.dead.delete(key)
      if (hosts.isTaskOf(host, key, at)) void this.forget(key, revision)
    }
  }

  private async forget(key: HomeKey, revision: Revision): Promise<void> {
    const { home, clock } = this.parts
    this.underWay++
    try {
      await answered(clock, 'to forget a key', () => home.forget(key, revision))
    } catch {
      // A comparison finds the entry again.
    }
    this.underWay--
  }
}

/** Infinity for an object with a value that stays. */
export function deathOf({ siblings }: StoredObject): Millis {
  let last = 0
  for (const { deleted, stamp, expires } of siblings) {
    if (!deleted && expires === 0) return Number.POSITIVE_INFINITY
    last = Math.max(last, deleted ? stampMillis(stamp) : expires)
  }
  return last
}
