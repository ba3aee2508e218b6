// The key statistics of one bucket in one partition on one node, as sums over its objects.
// Two replicas with equal sums hold the same live objects.
//
// Invariant: the statistics count an object as live if its last value expires after `asOf`, the point in time
// that all of the node's statistics share. The same objects therefore have the same sums at the same time,
// regardless of the order of their changes.

import type { Millis, Partition } from '../../base/units.js'
import type { Signature } from '../../core/merkle/signature.js'

export const never: Millis = Number.POSITIVE_INFINITY
/** The expiry time of a nonexistent object. Passing it to `endOf` makes tombstones count as expired. */
export const gone: Millis = Number.NEGATIVE_INFINITY

export class PartitionStats {
  /** The number of keys with a live value. */
  keys = 0
  /** How many of the live keys have an expiry time, and the sum of those times. */
  expires = 0
  expirySum = 0
  /** The XOR of the signatures of all live objects. */
  high = 0
  low = 0
  /** The number of objects, including tombstones and expired objects. */
  objects = 0
  /**
   * The earliest expiry of an object that exists only in the store, where it cannot be looked up by hash. The
   * statistics are valid until then.
   */
  knownUntil = never

  /** Records that an object which exists only in the store expires at `ends`. */
  limit(ends: Millis): void {
    if (ends < this.knownUntil) this.knownUntil = ends
  }

  /** Replaces one live object with another, where neither expires. */
  replace(old: Signature, fresh: Signature): void {
    this.high ^= old.high ^ fresh.high
    this.low ^= old.low ^ fresh.low
  }

  /** Adds an object (`by` is 1) or removes it (`by` is -1). `ends` is when its last value expires. */
  change(by: 1 | -1, ends: Millis, asOf: Millis, signature: Signature): void {
    this.objects += by
    if (ends <= asOf) return
    this.keys += by
    this.high ^= signature.high
    this.low ^= signature.low
    if (ends === never) return
    this.expires += by
    this.expirySum = this.expires === 0 ? 0 : this.expirySum + by * ends
  }
}

/**
 * The statistics of a bucket's rows in one partition (derived/row-totals.ts). They do not follow the clock:
 * every row that expires counts as live, and `knownUntil` says how long that is certain.
 */
export class Totals extends PartitionStats {
  /** The XOR of the signatures of all rows, including tombstones. */
  allHigh = 0
  allLow = 0

  changeRow(by: 1 | -1, ends: Millis, signature: Signature): void {
    this.change(by, ends, 0, signature)
    this.allHigh ^= signature.high
    this.allLow ^= signature.low
    if (this.expires === 0) this.knownUntil = never
    else if (by === 1 && ends > 0) this.limit(ends)
  }

  toStats(): PartitionStats {
    const { allHigh: _high, allLow: _low, ...fields } = this
    return Object.assign(new PartitionStats(), fields)
  }
}

/** The statistics a node can recover after a crash: those of its rows, except in the `unknown` partitions. */
export interface RowStats {
  readonly buckets: readonly BucketStats[]
  readonly unknown: readonly Partition[]
}

/** The statistics of one bucket. */
export class BucketStats {
  readonly byPartition: (PartitionStats | undefined)[]
  /** The number of objects in the bucket. */
  objects = 0

  constructor(
    /** The bucket's name and generation followed by NUL, which is the prefix of all its keys. */
    readonly prefix: string,
    partitions: number,
  ) {
    this.byPartition = new Array(partitions)
  }

  at(partition: Partition): PartitionStats {
    const known = this.byPartition[partition]
    if (known !== undefined) return known
    const stats = new PartitionStats()
    this.byPartition[partition] = stats
    return stats
  }

  drop(partition: Partition): void {
    this.objects -= this.byPartition[partition]?.objects ?? 0
    this.byPartition[partition] = undefined
  }
}
