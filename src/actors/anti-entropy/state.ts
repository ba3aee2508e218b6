// State of anti-entropy: which replicas are still to be compared, and how far raising the number of copies has come. All of it may
// be lost at any time: a new life begins with the first partition again.

import type { Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { NodeView } from '../../core/protocol/nodes.js'
import type { SyncReport } from '../../core/protocol/sync.js'
import type { Ring } from '../../core/ring/ring.js'
import type { PageWalk } from '../page-walk.js'

/** This node's replica of a partition is compared with the peer's. */
export interface Pair {
  readonly partition: Partition
  readonly peer: NodeId
}

export interface AntiEntropyState {
  readonly self: Address<'anti-entropy'>
  ring: Ring | undefined
  nodes: readonly (NodeView | undefined)[]
  /** The rest of this round. */
  pairs: Pair[]
  /** Compared before all others: the peer is known to lack writes. */
  urgent: Pair[]
  /** Nodes that lack writes for which no hint was kept, until they are up again. */
  readonly lacking: Set<NodeId>
  lastRequest: RequestId
  /** The sync under way; 0 for none. */
  syncRequest: RequestId
  isArmed: boolean
  /** Consecutive rounds without a difference; -1 when this round has found one. The pause grows with 4 ** equalRounds. */
  equalRounds: number
  /** When to look again for partitions that this node holds without being a replica. */
  leftoversDue: Millis
  /** Sum of the reports of all syncs. */
  total: SyncReport
  /** Number of syncs that have ended. */
  compared: number
  readonly raising: Raising
}

/** The search for objects that carry a smaller n than their bucket has (raise-copies.ts). */
export interface Raising {
  /** The n of every bucket that is not in `nByBucket`; undefined until this node is told. */
  defaultN: number | undefined
  nByBucket: ReadonlyMap<string, number>
  /** The rest of this round. */
  walk: PageWalk
  /** This round has found such an object. */
  hasFound: boolean
  roundDue: Millis
  /** A round that was due before this is followed by another. */
  repeatUntil: Millis
  /** When the next `raise-copies-due` comes; undefined for never. */
  timerAt: Millis | undefined
}
