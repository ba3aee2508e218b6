// The sizes of one cache's rows in a node's store. They are saved in every batch that changes those rows, so
// a node knows them as soon as it has started, even after a crash. Missing sizes are counted one partition
// at a time, and a restart continues that count.
//
// Invariant: the sizes and their signature describe exactly the cache's rows in the partitions before
// `countedTo`. Saved sizes are used only if the store's rows still have that signature.

import { attempt } from '../../base/system/attempt.js'
import type { Key, Partition } from '../../base/units.js'
import { type Signature, sign } from '../../core/merkle/signature.js'
import { BytesByAge, type SavedBytes } from './bytes-by-age.js'
import { type EntrySize, entrySizeOf } from './cache-entry.js'

/** A row of a cache's bucket. A stored invalidation has a signature, but no `entry`. */
export interface CacheRow extends Signature {
  readonly entry: EntrySize | undefined
}

export function cacheRowOf(key: Key, hash: number, object: Uint8Array): CacheRow {
  const row = { entry: entrySizeOf(key, object), high: 0, low: 0 }
  sign(object, hash, row)
  return row
}

/** The saved row, which is JSON. */
interface SavedSizes extends Signature, SavedBytes {
  readonly countedTo: Partition
}

class RowSum implements Signature {
  readonly bytes = new BytesByAge()
  high = 0
  low = 0

  change(by: 1 | -1, row: CacheRow | undefined): void {
    if (row === undefined) return
    this.high ^= row.high
    this.low ^= row.low
    if (row.entry !== undefined) this.bytes.add(row.entry.stamp, by * row.entry.bytes)
  }

  merge({ high, low }: Signature, bytes: SavedBytes): void {
    this.high ^= high
    this.low ^= low
    this.bytes.restore(bytes)
  }
}

/** The state of a count, which is at the partition `countedTo`. */
interface Count {
  /** The rows of that partition up to `position`, except for those in `changed`. */
  visited: RowSum
  position: string
  /** The current rows of the keys that changed before their visit, for which a page may be outdated. */
  readonly changed: Map<Partition, Map<Key, CacheRow | undefined>>
}

export class RowSizes {
  private readonly sum = new RowSum()
  private count: Count | undefined

  constructor(public countedTo: Partition) {}

  /** `signatureBefore` describes the cache's rows before a partition, or returns undefined if it cannot. */
  static decode(
    row: Uint8Array,
    signatureBefore: (partition: Partition) => Signature | undefined,
  ): RowSizes | undefined {
    return attempt(() => {
      const saved: SavedSizes = JSON.parse(Buffer.from(row).toString())
      const { countedTo, width, bins } = saved
      if (![countedTo, width, ...bins.flat()].every(Number.isSafeInteger) || countedTo < 0) return undefined
      const actual = signatureBefore(countedTo)
      if (actual === undefined || actual.high !== saved.high || actual.low !== saved.low) return undefined
      const sizes = new RowSizes(countedTo)
      sizes.sum.merge(saved, saved)
      return sizes
    })
  }

  /** Returns undefined if no row is counted, so that a cache that is gone leaves nothing behind. */
  encode(): Uint8Array | undefined {
    const { high, low, bytes } = this.sum
    if (high === 0 && low === 0) return undefined
    const saved: SavedSizes = { countedTo: this.countedTo, high, low, ...bytes.save() }
    return Buffer.from(JSON.stringify(saved))
  }

  get bytes(): BytesByAge {
    return this.sum.bytes
  }

  /** Records that a batch replaces a key's row. Undefined means that there is no row. */
  change(partition: Partition, key: Key, old: CacheRow | undefined, fresh: CacheRow | undefined): void {
    const sum = this.sumWith(partition, key)
    if (sum !== undefined) {
      sum.change(-1, old)
      sum.change(1, fresh)
    } else if (this.count !== undefined)
      this.count.changed.getOrInsertComputed(partition, () => new Map()).set(key, fresh)
  }

  /** Returns the sum that includes this key, if there is one yet. */
  private sumWith(partition: Partition, key: Key): RowSum | undefined {
    const { count, countedTo } = this
    if (partition < countedTo) return this.sum
    if (count === undefined || partition > countedTo || key > count.position) return undefined
    return count.changed.get(partition)?.has(key) ? undefined : count.visited
  }

  /**
   * Starts to count the remaining partitions. The caller must read no row before the batch in flight ends.
   */
  startCount(): { visit(key: Key, row: CacheRow): void; endPartition(): void } {
    const count: Count = { visited: new RowSum(), position: '', changed: new Map() }
    this.count = count
    return {
      visit: (key, row) => {
        count.position = key
        if (!count.changed.get(this.countedTo)?.has(key)) count.visited.change(1, row)
      },
      endPartition: () => {
        this.sum.merge(count.visited, count.visited.bytes.save())
        for (const row of count.changed.get(this.countedTo)?.values() ?? []) this.sum.change(1, row)
        count.changed.delete(this.countedTo++)
        count.visited = new RowSum()
        count.position = ''
      },
    }
  }
}
