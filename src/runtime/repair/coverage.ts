// Determines the rows for which some replica can vouch, and from that, whether a copy in a corrupt store may
// be left behind. No other code gives up a readable object of such a store (docs/internals/repair.md).

import { cacheBucketPrefix } from '../../base/internal-key.js'
import type { Key, NodeId, Partition } from '../../base/units.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { latestTimestamp, modeOf } from '../../core/versions/encoded-object.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { Repair } from '../../storage/damage-record.js'
import { objectRow, partitionBounds } from '../../storage/row-keys.js'
import { intersectionOf, type RowRanges } from '../../storage/row-ranges.js'
import { isInGap, unionOf } from '../../storage/salvage/gaps.js'

export interface Coverage {
  readonly ring: Ring
  /** The nodes that have gaps. All others vouch for every row. */
  readonly repairs: readonly Pick<Repair, 'node' | 'gaps'>[]
  /** No tombstone or expired value with a later timestamp has been reaped. */
  readonly purgedUntil: Timestamp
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

/** Whether to leave behind an object or a hint that was found in a gap. `key` is the object's key. */
export function mayDiscard(coverage: Coverage, key: Key, hash: number, object: Uint8Array): boolean {
  // A missing cache entry is loaded again, but an outdated one would be served.
  if (key.startsWith(cacheBucketPrefix)) return true
  // An intact replica may never have received this write. If the key was deleted, the tombstone will win.
  if (latestTimestamp(object) > coverage.purgedUntil) return false
  const partition = partitionOf(coverage.ring, hash)
  const row = objectRow(partition, key)
  return gapsOfReplicas(coverage, partition, modeOf(object).replicaCount).some((gaps) => !isInGap(gaps, row))
}
