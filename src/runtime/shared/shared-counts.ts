// Reads the key statistics of a count from shared memory, in place of the nodes' responses.
//
// Invariant: each result is a response that its node could have sent during the read. All n replicas of every
// partition are read, under the conditions of a get (shared-reads.ts), or none is.

import type { Millis, NodeId } from '../../base/units.js'
import type { CountRequest } from '../../core/protocol/count.js'
import { preferenceList } from '../../core/ring/preference.js'
import type { SharedReads } from './shared-reads.js'

/** Implements `GatewayTurn.publishedStats`. */
export function readPublishedStats(
  reads: SharedReads | undefined,
  wanted: CountRequest,
  wall: Millis,
): (Float64Array | undefined)[] | undefined {
  const ring = reads?.settledRing()
  if (reads === undefined || ring === undefined || reads.isDetached) return undefined
  const { era } = reads
  const isReplica: boolean[] = []
  for (const partition of wanted.partitions) {
    const list = preferenceList(ring, partition)
    for (let slot = 0; slot < wanted.n && slot < list.length; slot++) {
      const node = list[slot] as NodeId
      if (!reads.mayRead(node, partition, ring)) return undefined
      isReplica[node] = true
    }
  }
  const stats: (Float64Array | undefined)[] = []
  for (const node of ring.nodes) {
    if (isReplica[node] !== true) continue
    stats[node] = reads.isCut(node) ? undefined : reads.stats.read(node, wanted, wall)
    if (stats[node] === undefined) return undefined
  }
  // A node that has restarted or handed off a partition in the meantime may have published too few keys.
  reads.checkView()
  return reads.era === era ? stats : undefined
}
