// Maintains the data that a node derives from its object rows: the totals that it counts with after a crash,
// the reaper's expiry index, the sizes of caches, and the recent keys for syncs. The turn reports which rows
// are about to be replaced or deleted, and the journal asks for the derived rows of each batch.
//
// Invariant: for every partition that `coverage` includes, the totals and the expiry index describe exactly
// the rows that the store holds after the last batch. The other partitions are recounted (row-census.ts).

import type { Key, Millis, Partition } from '../../base/units.js'
import { type Signature, sign } from '../../core/merkle/signature.js'
import { isMortal, isMortalAt, type Located, modeOf } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import type { HashedKey } from '../../storage/derived-rows.js'
import type { Write } from '../../storage/store.js'
import { CacheUsage } from '../cache-disk/cache-usage.js'
import type { CacheRow } from '../cache-disk/row-sizes.js'
import type { Flushed } from '../commit/trees.js'
import { type Counted, Coverage } from '../key-stats/coverage.js'
import { gone, never } from '../key-stats/partition-stats.js'
import { ExpiryIndex } from './expiry-index.js'
import { RecentKeys } from './recent-keys.js'
import { RowTotals } from './row-totals.js'
import { ShrunkRows } from './shrunk-rows.js'

/** An object whose row is in a batch. */
export type FlushedObject = Flushed & HashedKey

/** `ends` is the time for the totals, and `diesAt` for the expiry index. They differ for tombstones. */
interface Lifetime {
  readonly ends: Millis
  readonly diesAt: Millis
}

type OldRow = Lifetime & CacheRow

const immortal: Lifetime = { ends: never, diesAt: never }

function lifetimeAt(bytes: Uint8Array, start: number, end: number): Lifetime {
  if (!isMortalAt(bytes, start, end)) return immortal
  return { ends: endOf(bytes, start, end, gone), diesAt: timeOfDeath(bytes, start, end) }
}

/** Returns when an object's last version was deleted or expires, or infinity if any version never expires. */
export function timeOfDeath(bytes: Uint8Array, start = 0, end = bytes.length): Millis {
  return endOf(bytes, start, end, 0)
}

export class DerivedRows {
  readonly totals = new RowTotals()
  readonly recent = new RecentKeys()
  readonly expiries: ExpiryIndex
  readonly coverage = new Coverage()
  readonly shrunk: ShrunkRows
  readonly caches: CacheUsage
  /** The earliest time of death of any object that this incarnation has written. */
  earliestWrittenDeath: Millis = never
  /** The number of durable tombstones and expiring values that this incarnation has written. */
  mortalWrites = 0
  /**
   * The lifetimes of mortal (deleted or expiring) rows that an unflushed object will replace. The object
   * buffer remembers only a replaced row's signature, which is enough for all other rows.
   */
  private readonly replacedMortals = new Map<Key, Lifetime>()
  /** The rows that the next batch deletes. */
  private deleted: (HashedKey & OldRow)[] = []

  constructor(
    private readonly memory: Pick<ObjectBuffer, 'staleRow' | 'peek' | 'eachUnflushed'>,
    private readonly partitions: number,
  ) {
    this.expiries = new ExpiryIndex(partitions)
    this.shrunk = new ShrunkRows(memory)
    this.caches = new CacheUsage(memory, partitions, this.totals, this.coverage)
  }

  private partitionOf(hash: number): Partition {
    return Math.floor((hash * this.partitions) / 0x1_0000_0000)
  }

  /** Call it before an object is overwritten or removed in memory. */
  replacing(key: Key, hash: number, { bytes, start, end }: Located): void {
    // If the row is older than this object, it was noted when it was first replaced.
    if (isMortalAt(bytes, start, end) && this.memory.staleRow(key, hash) === undefined)
      this.noteReplacedRow(key, bytes, start, end)
  }

  noteReplacedRow(key: Key, bytes: Uint8Array, start = 0, end = bytes.length): void {
    const lifetime = lifetimeAt(bytes, start, end)
    if (lifetime !== immortal) this.replacedMortals.set(key, lifetime)
  }

  /** Called when an object is written to memory, so that the reaper need not wait for its row. */
  written(partition: Partition, object: Uint8Array): void {
    if (!isMortal(object) || modeOf(object).volatile) return
    this.mortalWrites++
    const diesAt = timeOfDeath(object)
    this.expiries.note(partition, diesAt)
    if (diesAt < this.earliestWrittenDeath) this.earliestWrittenDeath = diesAt
  }

  /** Records that the next batch deletes this key's row, which has this signature. */
  deleting(key: Key, hash: number, { high, low }: Signature): void {
    this.deleted.push({ key, hash, ...this.oldRow(key, high, low) })
  }

  private oldRow(key: Key, high: number, low: number): OldRow {
    const lifetime = this.replacedMortals.size === 0 ? undefined : this.replacedMortals.get(key)
    if (lifetime !== undefined) this.replacedMortals.delete(key)
    const { ends, diesAt } = lifetime ?? immortal
    return { ends, diesAt, high, low, entry: this.caches.takeReplaced(key) }
  }

  /** Marks a partition's derived rows as possibly wrong, so that the row census rebuilds them. */
  markUnknown(partition: Partition): void {
    this.coverage.remove(partition)
    this.totals.discard(partition)
  }

  /** True if the row census or the count of a cache has produced rows that wait for a batch. */
  get hasWrites(): boolean {
    return this.totals.hasWrites || this.expiries.hasWrites || this.caches.unsaved.size > 0
  }

  /** Appends the derived rows of the batch that writes these objects. */
  write(
    sequence: number,
    flushed: readonly FlushedObject[],
    lacksSince: () => Timestamp | undefined,
    writes: Write[],
  ): void {
    const { deleted } = this
    if (deleted.length > 0 || flushed.length > 0) {
      this.deleted = []
      for (const row of deleted) this.changeRow(row, row, undefined)
      for (const object of flushed)
        this.changeRow(object, this.oldRow(object.key, object.storedHigh, object.storedLow), object.value)
      this.recent.write(sequence, [...deleted, ...flushed], lacksSince() !== undefined, writes)
    }
    this.expiries.takeWrites(writes)
    this.caches.takeWrites(writes)
    if (this.totals.hasWrites) this.totals.takeWrites(writes)
  }

  private changeRow({ key, hash }: HashedKey, old: OldRow, value: Uint8Array | undefined): void {
    const partition = this.partitionOf(hash)
    const hadRow = old.high !== 0 || old.low !== 0
    if (hadRow && old.diesAt !== never) this.expiries.remove(partition, key, old.diesAt)
    this.caches.rowChanged(partition, key, hash, hadRow ? old : undefined, value)
    const fresh = value && this.indexRow(key, hash, value)
    const { coverage, totals } = this
    if (!coverage.has(partition, key)) return coverage.note(partition, key, fresh)
    const isStored = coverage.hasPartition(partition)
    if (hadRow) totals.change(-1, partition, key, old, isStored)
    if (fresh !== undefined) totals.change(1, partition, key, fresh, isStored)
  }

  /** Adds a row to the expiry index if it is mortal, and returns the properties that the totals need. */
  private indexRow(key: Key, hash: number, value: Uint8Array): Counted {
    const { ends, diesAt } = lifetimeAt(value, 0, value.length)
    if (diesAt !== never) this.expiries.add(this.partitionOf(hash), key, diesAt, value.length)
    const counted = { hash, ends, high: 0, low: 0 }
    sign(value, hash, counted)
    return counted
  }

  /** Counts a row that the row census has read. */
  countRow(key: Key, hash: number, value: Uint8Array): void {
    if (this.coverage.isChanged(key)) return
    this.totals.change(1, this.partitionOf(hash), key, this.indexRow(key, hash, value), false)
  }

  /** Called when the row census has read all rows of this partition. */
  complete(partition: Partition): void {
    for (const [key, row] of this.coverage.complete())
      if (row !== undefined) this.totals.change(1, partition, key, row, false)
    this.totals.store(partition)
  }
}
