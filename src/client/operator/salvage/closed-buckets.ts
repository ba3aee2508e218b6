// The buckets of a closed directory: which keys belong in a backup, and in which ranges keys may be lost.
//
// Invariant: the keys of cleared and dropped buckets are ignored, even if the nodes have not purged them yet.

import { bucketOf, bucketPrefix } from '../../../base/internal-key.js'
import type { Key, Partition } from '../../../base/units.js'
import { type Coverage, uncoveredRows } from '../../../runtime/repair/coverage.js'
import type { Loss } from '../../../storage/damage-record.js'
import type { ClosedDirectory } from '../../../storage/data-directory.js'
import { bucketBounds } from '../../../storage/row-keys.js'
import { intersectionOf, type RowRanges } from '../../../storage/row-ranges.js'
import { unionOf } from '../../../storage/salvage/gaps.js'
import type { BucketProperties } from '../../api/api.js'
import { isCacheBucket } from '../../arguments/keys.js'
import { everyBucket, type FileSummary, readBuckets } from '../../catalog/buckets-file.js'
import { fitDefaults } from '../../catalog/given-properties.js'

export interface ClosedBucket {
  readonly name: string
  readonly prefix: string
  /** The properties that were set explicitly. */
  readonly properties: Partial<BucketProperties>
  readonly isPersistent: boolean
  /**
   * The number of replicas that can vouch for the bucket. It is below n until a higher n has taken effect.
   */
  replicaCount: number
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
  readonly ranges: readonly KeyRange[]
}

export class ClosedBuckets {
  private readonly byName = new Map<string, ClosedBucket>()
  private readonly dropped: ReadonlySet<string>

  constructor(
    directory: ClosedDirectory,
    private readonly defaults: BucketProperties,
  ) {
    const { [everyBucket]: summary, ...stored } = readBuckets(directory)
    this.dropped = new Set((summary as FileSummary | undefined)?.dropped)
    for (const [name, { generation, ...properties }] of Object.entries(stored))
      if (!this.dropped.has(name)) this.add(name, properties, generation)
  }

  private add(name: string, properties: Partial<BucketProperties>, generation = 0): ClosedBucket {
    const { n, durability } = { ...fitDefaults(this.defaults, properties), ...properties }
    const isPersistent = durability !== 'memory' && (!isCacheBucket(name) || 'durability' in properties)
    const bucket = {
      name,
      prefix: bucketPrefix(name, generation),
      properties,
      isPersistent,
      replicaCount: n,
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
    if (this.dropped.has(name)) return undefined
    const bucket = this.byName.get(name) ?? this.add(name, {})
    return key.startsWith(bucket.prefix) ? bucket : undefined
  }

  /** Returns the ranges for which no replica vouches, together with the losses that the cluster recorded. */
  losses(coverage: Coverage, recorded: readonly Loss[]): BucketLoss[] {
    const durable = this.all().filter(
      ({ name, isPersistent, keys }) => (isPersistent || keys > 0) && !isCacheBucket(name),
    )
    const counts = [...new Set(durable.map(({ replicaCount }) => replicaCount))]
    const uncovered = new Map(
      counts.map((replicaCount) => [replicaCount, uncoveredRows(coverage, replicaCount)]),
    )
    return durable.flatMap(({ name, prefix, replicaCount }) => {
      const earlier = recorded.filter(({ prefixes }) => prefixes.some((each) => prefix.startsWith(each)))
      const rows = unionOf([
        ...(uncovered.get(replicaCount) ?? []),
        ...earlier.flatMap((loss) => loss.ranges),
      ])
      const ranges = rows.length === 0 ? [] : keyRanges(rows, prefix, coverage.ring.partitions)
      return ranges.length === 0 ? [] : { bucket: name, ranges }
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
