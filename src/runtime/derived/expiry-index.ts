// An index of the rows that are deleted or expire, ordered by partition and by deletion or expiry time. The
// reaper reads the entries that are due instead of the objects (background/dead-objects.ts).
//
// Invariant: every such row has one entry, which is written and deleted in the same batch as the row.
// Except during a search, `earliest` is never later than the first entry of a partition, so a partition with
// nothing due costs no read.

import type { Key, Millis, Partition } from '../../base/units.js'
import { encodeSize, expiryRow, timeOfExpiryRow } from '../../storage/derived-rows.js'
import { partitionOfRow } from '../../storage/row-keys.js'
import type { RowKey, Write } from '../../storage/store.js'

export class ExpiryIndex {
  /** A lower bound of the times of death in each partition. It is 0 until the partition has been searched. */
  private readonly bounds: Float64Array
  private readonly pending = new Map<RowKey, Uint8Array | undefined>()
  /** The entries of the last batch, which a read of the store may not see yet. */
  private lastAdded: RowKey[] = []

  constructor(partitions: number) {
    this.bounds = new Float64Array(partitions)
  }

  earliest(partition: Partition): Millis {
    return this.bounds[partition] as Millis
  }

  /** Notes that an object of the partition dies at this time. */
  note(partition: Partition, diesAt: Millis): void {
    if (diesAt < this.earliest(partition)) this.bounds[partition] = diesAt
  }

  /** Resets the bound and returns its old value. The search must `note` the first entry that it finds. */
  beginSearch(partition: Partition): Millis {
    const from = this.earliest(partition)
    this.bounds[partition] = Number.POSITIVE_INFINITY
    for (const row of this.lastAdded)
      if (partitionOfRow(row) === partition) this.note(partition, timeOfExpiryRow(row))
    return from
  }

  add(partition: Partition, key: Key, diesAt: Millis, bytes: number): void {
    this.pending.set(expiryRow(partition, diesAt, key), encodeSize(bytes))
  }

  remove(partition: Partition, key: Key, diesAt: Millis): void {
    this.pending.set(expiryRow(partition, diesAt, key), undefined)
  }

  get hasWrites(): boolean {
    return this.pending.size > 0
  }

  takeWrites(writes: Write[]): void {
    if (this.lastAdded.length > 0) this.lastAdded = []
    if (this.pending.size === 0) return
    for (const [row, value] of this.pending) {
      writes.push({ row, value })
      if (value === undefined) continue
      this.lastAdded.push(row)
      this.note(partitionOfRow(row), timeOfExpiryRow(row))
    }
    this.pending.clear()
  }
}
