// Gives a node's reports the timestamps by which clients order them. An object's own timestamp can fall: a
// paused coordinator gives an obsolete attempt a fresh one, and a counter loses to a put that is older than
// its last operation. Clients would ignore the version that replaces such an object.
//
// Invariant: the timestamps that a node reports for a key never decrease, unless it loses the object.

import type { Key } from '../../base/units.js'
import type { Timestamp } from '../../core/versions/object.js'

/** The oldest key is evicted. By then, the writes that its node had missed have usually arrived. */
const keysMax = 16_384

export class ReportOrder {
  /** The last reported timestamps of the keys whose objects have a lower one. */
  private readonly raised = new Map<Key, Timestamp>()

  /** Returns the timestamp to report for a write. `replaced` is the previous object's timestamp, or 0. */
  ofWrite(key: Key, stamp: Timestamp, replaced: Timestamp): Timestamp {
    const last = this.ofStored(key, replaced)
    if (this.raised.size > 0) this.raised.delete(key)
    if (stamp > last || (stamp === last && last === replaced)) return stamp
    this.raised.set(key, last + 1)
    if (this.raised.size > keysMax) this.raised.delete(this.raised.keys().next().value as Key)
    return last + 1
  }

  /** Returns the timestamp that was reported for the key's current object, given the object's own. */
  ofStored(key: Key, stamp: Timestamp): Timestamp {
    return this.raised.size === 0 ? stamp : Math.max(stamp, this.raised.get(key) ?? 0)
  }

  clear(): void {
    this.raised.clear()
  }
}
