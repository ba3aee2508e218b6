// Restores the derived rows of a node at its start (runtime/derived/), and computes from their totals the
// statistics of the objects that are not in memory.
//
// Invariant: totals are used only if they match the stored hash trees. So it does not matter which release
// wrote to the store last, or whether the store has lost rows.

import { isBytes } from '../../base/bytes.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { sign } from '../../core/merkle/signature.js'
import { endOf } from '../../core/versions/lifetime.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import { recentBounds, totalsBounds } from '../../storage/derived-rows.js'
import { cacheSizesRow } from '../../storage/meta.js'
import type { Row, Store } from '../../storage/store.js'
import type { Trees } from '../commit/trees.js'
import type { DerivedRows } from '../derived/derived-rows.js'
import { RowTotals } from '../derived/row-totals.js'
import { BucketStats, gone, type RowStats } from '../key-stats/partition-stats.js'
import { walkAll } from './restore-trees.js'

export class DerivedRestore {
  /** The totals without the rows that objects in memory replace. */
  private readonly remaining = new RowTotals()
  private readonly corrupt = new Set<Partition>()
  private readonly cacheSizes = new Map<string, Uint8Array>()

  constructor(readonly derived: DerivedRows) {}

  /** Reads the totals, the recent keys and the sizes of caches. Unreadable rows count as missing. */
  read(store: Store, done: () => void): void {
    const { totals, recent } = this.derived
    const takeTotals = (rows: readonly Row[]) => {
      for (const { row, value } of rows) {
        totals.restore(row, value)
        this.remaining.restore(row, value)
      }
    }
    const takeKeys = (rows: readonly Row[]) => {
      for (const { row, value } of rows) recent.restore(row, value)
    }
    const readKeys = () => walkAll(store, recentBounds, takeKeys, done)
    walkAll(store, totalsBounds, takeTotals, () => this.readCacheSizes(store, readKeys))
  }

  private readCacheSizes(store: Store, done: () => void): void {
    const buckets = this.derived.caches.bucketsWithRows()
    if (buckets.length === 0) return done()
    store.read(buckets.map(cacheSizesRow), (_error, rows) => {
      buckets.forEach((bucket, at) => {
        const row = rows[at]
        if (isBytes(row)) this.cacheSizes.set(bucket, row)
      })
      done()
    })
  }

  /** Records that an object in memory replaces this row. */
  replaces(partition: Partition, key: Key, hash: number, row: Uint8Array): void {
    if (!hasValidChecksum(row, hash)) this.corrupt.add(partition)
    this.derived.noteReplacedRow(key, row)
    this.derived.shrunk.noteReplayed(key, hash, row)
    this.derived.caches.noteReplayed(key, row)
    const counted = { ends: endOf(row, 0, row.length, gone) as Millis, high: 0, low: 0 }
    sign(row, hash, counted)
    this.remaining.change(-1, partition, key, counted, false)
  }

  /** Call it once the trees are restored. `areSound` is false if they could not be checked against rows. */
  verify(trees: Trees, areSound: boolean): RowStats {
    const { derived } = this
    const buckets = new Map<string, BucketStats>()
    const unknown: Partition[] = []
    for (let partition = 0; partition < trees.partitions; partition++) {
      const root = areSound && !this.corrupt.has(partition) ? trees.storedRoot(partition) : undefined
      if (root === undefined || !derived.totals.matches(partition, root)) {
        derived.markUnknown(partition)
        unknown.push(partition)
        continue
      }
      for (const [prefix, totals] of this.remaining.of(partition)) {
        if (totals.objects === 0) continue
        const bucket = buckets.get(prefix) ?? new BucketStats(prefix, trees.partitions)
        buckets.set(prefix, bucket)
        bucket.byPartition[partition] = totals.toStats()
        bucket.objects += totals.objects
      }
    }
    derived.caches.restore(this.cacheSizes)
    return { buckets: [...buckets.values()], unknown }
  }
}
