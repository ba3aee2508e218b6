// Determines the rows for which some replica can vouch, and from that, whether a copy in a corrupt store may
// be left behind. No other code gives up a readable object of such a store (docs/internals/repair.md).

import { cacheBucketPrefix } from '../../base/internal-key.js'
import type { Key, NodeId, Partition } from '../../base/units.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { latestTimestamp, modeOf } from '../../core/versions/encoded-object.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { DamageRecord, Repair } from '../../storage/damage-record.js'
import { allHintBounds, objectRow, partitionBounds } from '../../storage/row-keys.js'
import { includesPrefix, intersectionOf, type RowRanges } from '../../storage/row-ranges.js'
import { isInGap, unionOf } from '../../storage/salvage/gaps.js'
import type { Row } from '../../storage/store.js'
import { LostKeys } from './lost-keys.js'

export interface Coverage {
  readonly ring: Ring
  /** The nodes that have gaps. All others vouch for every row. */
  readonly repairs: readonly Pick<Repair, 'node' | 'gaps'>[]
  /** No tombstone or expired value with a later timestamp has been reaped. */
  readonly purgedUntil: Timestamp
  readonly lost: LostKeys
}

/** Says how far the copies in a store can be trusted. */
export interface Origin {
  /** The rows that may be outdated in the store, or deleted since. */
  readonly gaps: RowRanges
  /** True for a store from an earlier repair. It supplies only rows for which no replica vouches. */
  readonly isLastResort: boolean
}

export function coverageOf(ring: Ring, record: DamageRecord, purgedUntil: Timestamp): Coverage {
  return { ring, repairs: record.repairs, purgedUntil, lost: new LostKeys(record.losses, ring.partitions) }
}

type Replicas = Pick<Coverage, 'ring' | 'repairs'>

function gapsOfReplicas(
  { ring, repairs }: Replicas,
  partition: Partition,
  replicaCount: number,
): RowRanges[] {
  const gapsOf = (node: NodeId) => repairs.find((repair) => repair.node === node)?.gaps ?? []
  return preferenceList(ring, partition).slice(0, replicaCount).map(gapsOf)
}

/** Returns the object rows for which none of the first `replicaCount` replicas can vouch. */
export function uncoveredRows(replicas: Replicas, replicaCount: number): RowRanges {
  const perPartition = Array.from({ length: replicas.ring.partitions }, (_, partition) => {
    const { after: from, before: to } = partitionBounds(partition)
    return gapsOfReplicas(replicas, partition, replicaCount).reduce(intersectionOf, [{ from, to }])
  })
  return unionOf(perPartition.flat())
}

/**
 * Whether these gaps may hide rows of the cache with this prefix. Its invalidations are rows with one
 * replica, or hints, and they apply to the entries on all nodes.
 */
export function touchesCache(gaps: RowRanges, prefix: string, partitions: number): boolean {
  const starts = Array.from({ length: partitions }, (_, partition) => objectRow(partition, prefix as Key))
  return [allHintBounds.after, ...starts].some((start) => includesPrefix(gaps, start))
}

/** Whether to keep an intact object or hint. `key` is the object's key. */
export function isNeeded(
  coverage: Coverage,
  origin: Origin,
  { row, value }: Row,
  key: Key,
  hash: number,
): boolean {
  if (!origin.isLastResort) return !isInGap(origin.gaps, row) || !mayDiscard(coverage, key, hash, value)
  return coverage.lost.has(partitionOf(coverage.ring, hash), key) && !isVouchedFor(coverage, key, hash, value)
}

/**
 * Whether a node's `kept` copy replaces one from an earlier repair of the same node. Their clocks cannot
 * decide that, because the newer clock may have been pruned since.
 */
export function replacesLastResort(kept: Uint8Array, old: Uint8Array): boolean {
  return latestTimestamp(kept) > latestTimestamp(old)
}

/** Whether to leave behind an object or a hint that was found in a gap. `key` is the object's key. */
function mayDiscard(coverage: Coverage, key: Key, hash: number, object: Uint8Array): boolean {
  // A missing cache entry is loaded again, but an outdated one would be served.
  if (key.startsWith(cacheBucketPrefix)) return true
  // An intact replica may never have received this write. If the key was deleted, the tombstone will win.
  return latestTimestamp(object) <= coverage.purgedUntil && isVouchedFor(coverage, key, hash, object)
}

function isVouchedFor(coverage: Coverage, key: Key, hash: number, object: Uint8Array): boolean {
  const partition = partitionOf(coverage.ring, hash)
  const row = objectRow(partition, key)
  return gapsOfReplicas(coverage, partition, modeOf(object).replicaCount).some((gaps) => !isInGap(gaps, row))
}
