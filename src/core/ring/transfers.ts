// Computes the transfers of a handoff (Dynamo 4.9): which nodes must send a partition's objects to which
// others before the next ring takes effect for that partition.

import type { NodeId, Partition } from '../../base/units.js'
import { preferenceAfter, preferenceList } from './preference.js'
import type { Ring } from './ring.js'

/** The transfer of one position in a preference list from a source node to a receiver. */
export interface Transfer {
  readonly partition: Partition
  /** The index in the preference list. Objects with a greater replica count need this position. */
  readonly place: number
  /** Objects with `place < copies <= until` move from the source to this receiver. */
  readonly until: number
  readonly source: NodeId
  readonly receiver: NodeId
}

/**
 * Returns the transfers that must finish before this partition switches to its replicas in the next ring. For
 * each n, every node that drops out of the first n sends its objects to a node that enters, and the other
 * nodes keep theirs. This is necessary because a write may have been acknowledged only by departing nodes,
 * and later quorums must still find it. A source precedes its receiver in the current list, so transfers
 * never form a cycle.
 */
export function transfersOf(ring: Ring, partition: Partition): Transfer[] {
  const { change } = ring
  if (change === undefined || change.moved[partition] === 1) return []
  const before = preferenceList(ring, partition)
  const after = preferenceAfter(ring, partition)
  const transfers: Transfer[] = []
  /** Each source's transfer for the replica count considered so far. */
  const pairs = new Map<NodeId, Transfer>()
  for (let place = 0; place < Math.min(change.copies, after.length); place++) {
    const oldReplicas = before.slice(0, place + 1)
    const newReplicas = after.slice(0, place + 1)
    const gone = oldReplicas.filter((node) => !newReplicas.includes(node))
    for (const source of pairs.keys()) if (!gone.includes(source)) pairs.delete(source)
    for (const [source, { receiver }] of pairs) {
      if (oldReplicas.includes(receiver) || !newReplicas.includes(receiver)) pairs.delete(source)
    }
    const free = newReplicas.filter(
      (node) => !oldReplicas.includes(node) && ![...pairs.values()].some(({ receiver }) => receiver === node),
    )
    // Raising the replica count by one adds at most one departing and one entering node.
    const source = gone.find((node) => !pairs.has(node))
    const receiver = free[0]
    if (source !== undefined && receiver !== undefined) {
      const transfer = { partition, place, until: place + 1, source, receiver }
      pairs.set(source, transfer)
      transfers.push(transfer)
    }
    for (const transfer of pairs.values()) (transfer as { until: number }).until = place + 1
  }
  return transfers
}
