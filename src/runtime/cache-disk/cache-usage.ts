// Counts the bytes that each kept cache occupies in a node's store, including expired and invalidated entries
// and tombstones. A graceful shutdown saves the counts in one row. After a crash, a sweep recounts them.
//
// Invariant: the counts follow every change to a durable entry. A wrong count costs space or entries, but
// never changes a value.

import { isBytes, viewOf } from '../../base/bytes.js'
import { bucketOf, cacheBucketPrefix, invalidationRowPrefix } from '../../base/internal-key.js'
import { getOrInsert } from '../../base/maps.js'
import { attempt } from '../../base/system/attempt.js'
import type { Key, Partition } from '../../base/units.js'
import { type Located, latestTimestamp, modeOf } from '../../core/versions/encoded-object.js'
import type { Timestamp } from '../../core/versions/object.js'
import { cacheUsageRow } from '../../storage/meta.js'
import { rowBytes } from '../../storage/row-keys.js'
import type { Write } from '../../storage/store.js'
import { BytesByAge, type SavedBytes } from './bytes-by-age.js'
import type { CacheSweep } from './cache-sweep.js'

export interface Usage {
  readonly bucket: string
  stored: BytesByAge
  /** The size of the deleted and replaced entries whose space the store may not have returned yet. */
  garbageBytes: number
}

/** The row is JSON. It is valid only if no batch has followed the one that wrote it. */
interface SavedUsage {
  readonly sequence: number
  readonly caches: readonly (readonly [bucket: string, bytes: SavedBytes])[]
}

/** True for the key of a cache's entry. The stored invalidations are not entries, and must stay on disk. */
export function isCacheEntry(key: Key): boolean {
  return key.startsWith(cacheBucketPrefix) && !key.startsWith(invalidationRowPrefix, key.indexOf('\0') + 1)
}

/** A corrupt object counts as the oldest. */
export function stampOf(object: Uint8Array): Timestamp {
  const stamp = attempt(() => latestTimestamp(object))
  return Number.isSafeInteger(stamp) ? (stamp as Timestamp) : 0
}

export class CacheUsage {
  readonly byBucket = new Map<string, Usage>()
  /** The sweep in progress, which must learn of every change. */
  sweep: CacheSweep | undefined
  /** While this is true, the counts lack the rows that the sweep has not visited. */
  isRecounting = false
  /** The size of all entries that this incarnation has written. */
  writtenBytes = 0

  of(bucket: string): Usage {
    return getOrInsert(this.byBucket, bucket, () => ({ bucket, stored: new BytesByAge(), garbageBytes: 0 }))
  }

  get totalBytes(): number {
    let sum = 0
    for (const { stored } of this.byBucket.values()) sum += Math.max(0, stored.total)
    return sum
  }

  objectChanged(partition: Partition, key: Key, before?: Located, after?: Uint8Array): void {
    if (!isCacheEntry(key)) return
    const old = before && viewOf(before.bytes, before.start, before.end)
    const wasDurable = old !== undefined && !modeOf(old).volatile
    const isDurable = after !== undefined && !modeOf(after).volatile
    if (!wasDurable && !isDurable) return
    const isVisited = this.sweep?.noteChange(partition, key)
    if (isDurable) this.writtenBytes += this.count(key, after)
    if (!wasDurable) return
    const usage = this.of(bucketOf(key))
    const bytes = rowBytes(key, old.length)
    usage.garbageBytes += bytes
    if (isVisited || !this.isRecounting) usage.stored.add(stampOf(old), -bytes)
  }

  /** Starts all counts from zero, for a sweep that visits every entry. */
  beginRecount(): void {
    this.isRecounting = true
    for (const usage of this.byBucket.values()) usage.stored = new BytesByAge()
  }

  /** Adds an entry, and returns its size. */
  count(key: Key, object: Uint8Array): number {
    const bytes = rowBytes(key, object.length)
    this.of(bucketOf(key)).stored.add(stampOf(object), bytes)
    return bytes
  }

  /** Returns the row for the last batch of a graceful shutdown. */
  save(sequence: number): Write[] {
    if (this.byBucket.size === 0) return []
    const caches = Array.from(this.byBucket, ([bucket, { stored }]) => [bucket, stored.save()] as const)
    const saved: SavedUsage = { sequence, caches }
    return [{ row: cacheUsageRow, value: Buffer.from(JSON.stringify(saved)) }]
  }

  /** Adds the saved counts. Returns false if the row is missing, or was not written by batch `sequence`. */
  restore(row: Uint8Array | Error | undefined, sequence: number): boolean {
    const restored = attempt(() => {
      const saved: SavedUsage | undefined = isBytes(row) ? JSON.parse(Buffer.from(row).toString()) : undefined
      if (saved?.sequence !== sequence) return false
      for (const [bucket, bytes] of saved.caches) this.of(bucket).stored.restore(bytes)
      return true
    })
    return restored === true
  }
}
