// The buckets of a closed directory: which keys belong in a backup, and in which ranges keys may be lost.
//
// Invariant: the keys of cleared and dropped buckets are ignored, even if the nodes have not purged them yet.

import { RingspunError } from '../../../base/errors.js'
import { bucketOf } from '../../../base/internal-key.js'
import type { Key, Partition } from '../../../base/units.js'
import type { BucketProperties } from '../../../client/api/api.js'
import { isCacheBucket } from '../../../client/arguments/keys.js'
import type { ClusterSettings } from '../../../client/arguments/options.js'
import { Buckets } from '../../../client/catalog/buckets.js'
import { CatalogReader, indexesFile } from '../../../client/catalog/buckets-file.js'
import type { Loss } from '../../../storage/damage-record.js'
import type { ClosedDirectory } from '../../../storage/data-directory.js'
import { bucketBounds } from '../../../storage/row-keys.js'
import { intersectionOf, type RowRanges } from '../../../storage/row-ranges.js'
import { unionOf } from '../../../storage/salvage/gaps.js'
import { persistentCaches, storedPrefix } from '../repair-options.js'

export interface ClosedBucket {
  readonly name: string
  readonly prefix: string
  /** The properties that were set explicitly. */
  readonly properties: Partial<BucketProperties>
  /** The number of live keys. */
  keys: number
}

/** The keys of one partition from `from` to `to`, in byte order. Null stands for no limit. */
export interface KeyRange {
  readonly partition: Partition
  readonly from: string | null
  readonly to: string | null
}

/** In these ranges, keys may be missing or outdated, and deleted keys may be back. */
export interface BucketLoss {
  readonly bucket: string
  /** True if the ranges cover the whole bucket. */
  readonly isTotal: boolean
  readonly ranges: readonly KeyRange[]
}

export class ClosedBuckets {
  readonly catalog: Buckets
  /** Set if indexes.json is corrupt. The cluster does not open then, but the keys can still be saved. */
  readonly refusal: RingspunError | undefined
  private readonly byName = new Map<string, ClosedBucket>()
  private readonly clearedCaches = new Set<string>()

  constructor(directory: ClosedDirectory, settings: ClusterSettings) {
    this.catalog = new Buckets(settings)
    try {
      this.catalog.load(new CatalogReader(directory, settings))
    } catch (error) {
      if (!(error instanceof RingspunError)) throw error
      const readJson = (file: string) => (file === indexesFile ? undefined : directory.readJson(file))
      this.catalog.load(new CatalogReader({ ...directory, readJson }, settings))
      this.refusal = error
    }
    for (const name of this.catalog.names()) this.add(name)
  }

  /** Leaves out the keys of the caches that a repair would clear. */
  clearCaches(matches: (prefix: string) => boolean): void {
    for (const name of persistentCaches(this.catalog, matches)) this.clearedCaches.add(name)
  }

  private add(name: string): ClosedBucket {
    const { catalog } = this
    const bucket = {
      name,
      prefix: storedPrefix(catalog, name),
      properties: catalog.givenOf(name) ?? {},
      keys: 0,
    }
    this.byName.set(name, bucket)
    return bucket
  }

  /** Sorted by name. Early releases did not list every bucket, so `of` may add more. */
  all(): ClosedBucket[] {
    return [...this.byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Returns undefined if the key's bucket has been cleared or dropped. */
  of(key: Key): ClosedBucket | undefined {
    const name = bucketOf(key)
    if (this.catalog.dropped.has(name) || this.clearedCaches.has(name)) return undefined
    const bucket = this.byName.get(name) ?? this.add(name)
    return key.startsWith(bucket.prefix) ? bucket : undefined
  }

  /** Translates the recorded losses into the key ranges of each bucket. */
  losses(recorded: readonly Loss[], partitions: number): BucketLoss[] {
    return this.all().flatMap(({ name, prefix }) => {
      const own = recorded.filter(({ prefixes }) => prefixes.some((each) => prefix.startsWith(each)))
      if (own.length === 0 || isCacheBucket(name)) return []
      const ranges = keyRanges(unionOf(own.flatMap((loss) => loss.ranges)), prefix, partitions)
      const isTotal = ranges.filter(({ from, to }) => from === null && to === null).length === partitions
      return ranges.length === 0 ? [] : { bucket: name, isTotal, ranges }
    })
  }
}

function keyRanges(rows: RowRanges, prefix: string, partitions: number): KeyRange[] {
  return Array.from({ length: partitions }, (_, partition) => {
    const { after, before } = bucketBounds(partition, prefix)
    // A trailing NUL only excludes or includes the key before it.
    const keyOf = (row: string) =>
      row === after || row === before
        ? null
        : Buffer.from(row.slice(after.length, row.endsWith('\0') ? -1 : undefined), 'latin1').toString()
    const parts = intersectionOf([{ from: after, to: before }], rows)
    return parts.map(({ from, to }) => ({ partition, from: keyOf(from), to: keyOf(to) }))
  }).flat()
}
