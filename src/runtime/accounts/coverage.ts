// Which objects the accounts of a node have counted. A life that begins with rows counts them in the background (census.ts), one
// partition after the other, in the order of keys.
//
//     partition:  counted | counted | key ... position ... key | not counted | not counted
//
// Invariant: a change of an object that is counted changes its account. A change further on in the present partition is noted, and
// counted at the partition's end. All other changes are left to the census.

import type { Key, Millis, Partition } from '../../base/units.js'

/** An object, as an account counts it. */
export interface Counted {
  readonly hash: number
  readonly ends: Millis
  readonly high: number
  readonly low: number
}

export class Coverage {
  private readonly missing = new Set<Partition>()
  /** Partitions that are counted, and should be counted again. */
  private readonly stale = new Set<Partition>()
  /** The partition that is being counted; -1 for none. */
  private partition: Partition = -1
  /** Its last key that is counted. */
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

  /** The partition stays counted until the census comes to it. */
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

  /** An object that is not counted has changed. Undefined: it does not exist any more. */
  note(partition: Partition, key: Key, object: Counted | undefined): void {
    if (partition === this.partition) this.changed.set(key, object)
  }

  /** The partition must be counted, or counted again. */
  remove(partition: Partition): void {
    // To the end of the queue.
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

  /** The objects up to `position` are counted, except those that `isChanged`. */
  moveTo(position: string): void {
    this.position = position
  }

  isChanged(key: Key): boolean {
    return this.changed.has(key)
  }

  /** All of the present partition is counted, except the objects that this returns. */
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
