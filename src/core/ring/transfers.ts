// Handoff as the ring sees it (Dynamo 4.9): which node must give its objects of a partition to which other node, before the next
// ring holds for that partition.

import type { NodeId, Partition } from '../../base/units.js'
import { preferenceAfter, preferenceList } from './preference.js'
import type { Ring } from './ring.js'

/** One position of a preference list that passes from one node to another. */
export interface Transfer {
  readonly partition: Partition
  /** Index in the preference list. Objects with more copies than this need the position. */
  readonly place: number
  /** Objects with `place < copies <= until` pass from the giver to this receiver. */
  readonly until: number
  readonly giver: NodeId
  readonly receiver: NodeId
}

/**
 * The transfers that must end before the replicas of this partition are those of the next ring. For each n, every node that
 * drops out of the first n gives its objects to one that comes in; the others keep theirs. A write may have been acknowledged
 * by the nodes that drop out alone, and the next quorums must meet it. A giver precedes its receiver in today's list, so
 * transfers form no circle.
 */
export function transfersOf(ring: Ring, partition: Partition): Transfer[] {
  const { change } = ring
  if (change === undefined || change.moved[partition] === 1) return []
  const before = preferenceList(ring, partition)
  const after = preferenceAfter(ring, partition)
  const transfers: Transfer[] = []
  /** By giver: its transfer for the number of copies looked at so far. */
  const pairs = new Map<NodeId, Transfer>()
  for (let place = 0; place < Math.min(change.copies, after.length); place++) {
    const olds = before.slice(0, place + 1)
    const news = after.slice(0, place + 1)
    const gone = olds.filter((node) => !news.includes(node))
    for (const giver of pairs.keys()) if (!gone.includes(giver)) pairs.delete(giver)
    for (const [giver, { receiver }] of pairs) {
      if (olds.includes(receiver) || !news.includes(receiver)) pairs.delete(giver)
    }
    const free = news.filter(
      (node) => !olds.includes(node) && ![...pairs.values()].some(({ receiver }) => receiver === node),
    )
    // With one more copy, at most one node drops out and one comes in.
    const giver = gone.find((node) => !pairs.has(node))
    const receiver = free[0]
    if (giver !== undefined && receiver !== undefined) {
      const transfer = { partition, place, until: place + 1, giver, receiver }
      pairs.set(giver, transfer)
      transfers.push(transfer)
    }
    for (const transfer of pairs.values()) (transfer as { until: number }).until = place + 1
  }
  return transfers
}
