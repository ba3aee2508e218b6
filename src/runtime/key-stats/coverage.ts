// Tracks which objects a node's statistics have counted. An incarnation that starts with existing rows counts
// them in the background (census.ts), one partition at a time, in key order.
//
//     partition:  counted | counted | key ... position ... key | not counted | not counted
//
// Invariant: a change to a counted object updates its partition's statistics. A change further along in the
// current partition is recorded, and counted when that partition is finished. All other changes are left to
// the census.

import type { Key, Millis, Partition } from '../../base/units.js'
import type { Signature } from '../../core/merkle/signature.js'

/** The properties of an object that the statistics need. */
export interface Counted extends Readonly<Signature> {
  readonly hash: number
  /** When its last value expires: never for most objects, and at or before 0 for a tombstone. */
  readonly ends: Millis
}

export class Coverage {
  private readonly missing = new Set<Partition>()
  /** Partitions that have been counted but should be recounted. */
  private readonly stale = new Set<Partition>()
  /** The partition being counted, or -1 if there is none. */
  private partition: Partition = -1
  /** The last key counted in that partition. */
  private position = ''
  private changed = new Map<Key, Counted | undefined>()

  get isWhole(): boolean {
    return this.missing.size === 0
  }

  /** The partition to be counted next. */
  get next(): Partition | undefined {
    for (const partition of this.missing) return partition
    for (const partition of this.stale) return partition
    return undefined
  }

  /** Schedules a recount. The partition remains valid until the census reaches it. */
  markStale(partition: Partition): void {
    this.stale.add(partition)
  }

  hasPartition(partition: Partition): boolean {
    return !this.missing.has(partition)
  }

  has(partition: Partition, key: Key): boolean {
    if (partition !== this.partition) return !this.missing.has(partition)
    return key <= this.position && !this.changed.has(key)
  }

  /** Records a change to an object that is not counted yet. Undefined means that it no longer exists. */
  note(partition: Partition, key: Key, object: Counted | undefined): void {
    if (partition === this.partition) this.changed.set(key, object)
  }

  /** Marks the partition as not counted. */
  remove(partition: Partition): void {
    // Move it to the end of the queue.
    this.missing.delete(partition)
    this.missing.add(partition)
    this.stale.delete(partition)
    if (partition === this.partition) this.end()
  }

  begin(partition: Partition): void {
    this.partition = partition
    this.position = ''
    this.changed = new Map()
  }

  isAt(partition: Partition): boolean {
    return partition === this.partition
  }

  /** Marks the objects up to `position` as counted, except those for which `isChanged` is true. */
  moveTo(position: string): void {
    this.position = position
  }

  isChanged(key: Key): boolean {
    return this.changed.has(key)
  }

  /** Marks the current partition as counted, and returns the changed objects the caller must still count. */
  complete(): ReadonlyMap<Key, Counted | undefined> {
    const { changed } = this
    this.missing.delete(this.partition)
    this.end()
    return changed
  }

  private end(): void {
    this.partition = -1
    this.changed = new Map()
  }
}
