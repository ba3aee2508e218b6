// Turns the records of the cache front into ordinary objects. From there on, they count toward budgets, and
// are evicted, listed and transferred like any others.
//
// Invariant: a record's key has no row that would have to be read first. A writer checks that its cache is
// memory-only as it links the record, and any later durable write drains the slot (drain.ts).

import { unreadable } from '../../actors/storage.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { latestTimestamp } from '../../core/versions/encoded-object.js'
import type { Timestamp } from '../../core/versions/object.js'
import { nextTimestamp } from '../../core/versions/timestamp.js'
import type { DispatcherCounters } from '../ports.js'
import type { NodeTurn } from '../turn.js'
import type { RecordSink } from './drain.js'
import { objectOf } from './record-object.js'
import type { FrontRecord } from './slots.js'

export class RecordStore implements RecordSink {
  private stamp: Timestamp = 0
  /** The turn in which `stamp` was last raised above the timestamps of all nodes. */
  private raisedIn = -1

  constructor(
    private readonly turn: NodeTurn,
    private readonly counters: DispatcherCounters,
  ) {}

  store(record: FrontRecord, ring: Ring, uses: number): void {
    const { turn, counters } = this
    const { objects } = turn
    const { key, hash } = record
    // A late attempt of an earlier put must yield to this version.
    if (this.raisedIn !== counters.turns) this.stamp = Math.max(this.stamp, turn.latestStamp())
    this.raisedIn = counters.turns
    const local = objects.getEncoded(key, hash)
    const known = local === undefined || local === unreadable ? 0 : latestTimestamp(local)
    this.stamp = nextTimestamp(Math.max(known, this.stamp), turn.wall)
    const object = objectOf(record, this.stamp)
    objects.putEncoded(partitionOf(ring, hash), key, hash, object, 'memory', true)
    // Each lookup counts as a use, which protects the entry from eviction.
    for (let left = uses; left > 0; left--) objects.locate(key, hash)
    counters.replications++
  }

  discard(record: FrontRecord, ring: Ring): void {
    if (this.turn.objects.locate(record.key, record.hash) !== undefined)
      this.store({ ...record, value: undefined, expires: 0 }, ring, 0)
  }
}
