// The node's interface to the memory limits of individual buckets in an object buffer. Each such bucket has a
// pool (pools.ts).

import type { Key } from '../../base/units.js'
import { entryUnits } from './layout.js'
import type { LiveEntries } from './live-entries.js'
import { limitPools, settlePools } from './trim.js'

export class BucketLimits {
  constructor(private readonly entries: LiveEntries) {}

  /** Sets these buckets' limits in bytes, and removes all others. Then call `settle` until it returns 0. */
  set(limits: readonly (readonly [bucket: string, bytes: number])[]): void {
    limitPools(this.entries, limits)
  }

  /**
   * Moves entries to their bucket's pool and evicts whatever exceeds the limits, a limited number of slots at
   * a time. Start with cursor 0, and continue with the returned cursor until it is 0.
   */
  settle(cursor: number, placesMax: number): number {
    const { entries } = this
    if (entries.pools.size === 0) return 0
    return entries.index.walk(cursor, placesMax, (slot) => settlePools(entries, slot))
  }

  /**
   * Returns the keys and hashes of the unflushed objects that need their rows before their buckets can meet
   * their limits. Only those found since the last call are returned.
   */
  takeOverdue(): ReadonlyMap<Key, number> {
    const { entries } = this
    const { overdue } = entries
    if (overdue.size > 0) entries.overdue = new Map()
    return overdue
  }

  /** Returns a bucket's limit in bytes, or 0 if it has none. */
  budgetOf(bucket: string): number {
    const { pools } = this.entries
    const pool = pools.named(bucket)
    return pool === 0 ? 0 : pools.limitUnits(pool) * 8
  }

  /** The sum of all buckets' limits. */
  get reservedBytes(): number {
    return this.entries.pools.reservedUnits * 8
  }

  /** What the buckets without a limit may keep in a store that is in memory. */
  get storedBytesMax(): number {
    const { pools } = this.entries
    return pools.limitUnits(pools.stored) * 8
  }

  /** Makes the objects of those buckets displace volatile ones, up to `storedBytesMax`. */
  preferStored(): void {
    this.entries.pools.hasStored = true
  }

  isLimited(key: Key): boolean {
    return this.entries.poolFor(key) > 0
  }

  /** Whether another value fits within the limit of the key's bucket. */
  hasRoomFor(key: Key, valueLength: number): boolean {
    const { entries } = this
    const { arena, pools } = entries
    const pool = entries.poolFor(key)
    return pool === 0 || !pools.isOver(pool, arena.footprint(entryUnits(key.length, valueLength)))
  }

  /** Whether the value alone exceeds the limit of the key's bucket. */
  isTooLarge(key: Key, valueLength: number): boolean {
    const { entries } = this
    const { arena, pools } = entries
    const pool = entries.poolFor(key)
    return pool > 0 && arena.footprint(entryUnits(key.length, valueLength)) > pools.limitUnits(pool)
  }

  /** Counts a value that `isTooLarge` as evicted. */
  countDropped(key: Key): void {
    this.entries.pools.countEviction(this.entries.poolFor(key))
  }

  /** The number of dropped objects that have a row, in buckets with a limit. */
  get rowDrops(): number {
    return this.entries.limitedRowDrops
  }

  /** Records that memory holds every object that has a row, except for some in buckets with a limit. */
  noteOtherRows(): void {
    this.entries.noteOtherRows()
  }
}
