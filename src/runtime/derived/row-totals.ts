// The statistics of a node's rows, by partition and bucket. The live statistics (key-stats/key-stats.ts) also
// cover unflushed and volatile objects and follow the clock. These totals change only when a batch changes a
// row, and are stored in that batch, so a node that has crashed can count without reading its objects.
//
// Invariant: the signatures of a partition's totals add up to the roots of its stored hash trees. Every
// release maintains those trees, so a start detects totals that an earlier release has left behind.

import type { Key, Partition } from '../../base/units.js'
import type { Signature } from '../../core/merkle/signature.js'
import { prefixOfTotalsRow, totalsRow } from '../../storage/derived-rows.js'
import { partitionOfRow } from '../../storage/row-keys.js'
import type { RowKey, Write } from '../../storage/store.js'
import type { Counted } from '../key-stats/coverage.js'
import { Totals } from '../key-stats/partition-stats.js'
import { decodeTotals, encodeTotals } from '../key-stats/stats-codec.js'

export class RowTotals {
  /** Keyed by partition, then by bucket prefix. */
  private readonly partitions = new Map<Partition, Map<string, Totals>>()
  /** The rows that the next batch writes or deletes. */
  private readonly changed = new Map<Totals, RowKey>()
  private readonly discarded = new Set<RowKey>()

  /** Adds a stored row. A corrupt row counts as empty, so its partition fails the verification. */
  restore(row: RowKey, value: Uint8Array): void {
    this.of(partitionOfRow(row)).set(prefixOfTotalsRow(row), decodeTotals(value) ?? new Totals())
  }

  /** The totals of a partition, by the prefix of the bucket. */
  of(partition: Partition): Map<string, Totals> {
    let buckets = this.partitions.get(partition)
    if (buckets === undefined) {
      buckets = new Map()
      this.partitions.set(partition, buckets)
    }
    return buckets
  }

  /** The prefixes of the buckets that have rows in any partition. */
  prefixes(): Set<string> {
    return new Set([...this.partitions.values()].flatMap((buckets) => [...buckets.keys()]))
  }

  matches(partition: Partition, root: Signature): boolean {
    let { high, low } = root
    for (const { allHigh, allLow } of this.of(partition).values()) {
      high ^= allHigh
      low ^= allLow
    }
    return high === 0 && low === 0
  }

  /** Adds or removes a row. While a partition is being recounted, `isStored` is false. */
  change(by: 1 | -1, partition: Partition, key: Key, row: Omit<Counted, 'hash'>, isStored: boolean): void {
    const buckets = this.of(partition)
    const prefix = key.slice(0, key.indexOf('\0') + 1)
    let totals = buckets.get(prefix)
    if (totals === undefined) {
      totals = new Totals()
      buckets.set(prefix, totals)
    }
    totals.changeRow(by, row.ends, row)
    if (isStored && !this.changed.has(totals)) this.changed.set(totals, totalsRow(partition, prefix))
  }

  /** Discards a partition's totals, and deletes their rows in the next batch. */
  discard(partition: Partition): void {
    for (const [prefix, totals] of this.of(partition)) {
      this.changed.delete(totals)
      this.discarded.add(totalsRow(partition, prefix))
    }
    this.partitions.delete(partition)
  }

  /** Stores all totals of a partition with the next batch. */
  store(partition: Partition): void {
    for (const [prefix, totals] of this.of(partition)) this.changed.set(totals, totalsRow(partition, prefix))
  }

  get hasWrites(): boolean {
    return this.changed.size > 0 || this.discarded.size > 0
  }

  takeWrites(writes: Write[]): void {
    for (const row of this.discarded) writes.push({ row, value: undefined })
    for (const [totals, row] of this.changed) {
      const isEmpty = totals.objects <= 0
      if (isEmpty) this.of(partitionOfRow(row)).delete(prefixOfTotalsRow(row))
      // Negative totals result from a corrupt row. Without their row the next start recounts the partition.
      const isValid = !isEmpty && totals.keys >= 0 && totals.expires >= 0
      writes.push({ row, value: isValid ? encodeTotals(totals) : undefined })
    }
    this.discarded.clear()
    this.changed.clear()
  }
}
