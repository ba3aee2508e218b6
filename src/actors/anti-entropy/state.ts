// The state of the anti-entropy actor: the replicas left to compare, and the progress of updating replica
// counts. All of it can safely be lost, because a new incarnation starts again at the first partition.

import type { Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import type { SyncReport } from '../../core/protocol/sync.js'
import type { ActorState } from '../actor.js'
import type { PageWalk } from '../page-walk.js'

/** A comparison of this node's replica of a partition with the peer's replica. */
export interface Pair {
  readonly partition: Partition
  readonly peer: NodeId
}

export interface AntiEntropyState extends ActorState<'anti-entropy'> {
  /** The pairs that remain in this round. */
  pairs: Pair[]
  /** Pairs to compare before all others, because the peer is known to have missed writes. */
  urgent: Pair[]
  /** Nodes that missed writes for which no hint was stored. They stay in the set until they are up again. */
  readonly lacking: Set<NodeId>
  /** When each node that is slow now became slow. */
  readonly slowSince: Map<NodeId, Millis>
  /** The request ID of the sync in progress, or 0 for none. */
  syncRequest: RequestId
  /** The timer for the next sync. Any other `anti-entropy-due` is from an abandoned idle pause. */
  timer: { readonly due: Millis; readonly isIdlePause: boolean } | undefined
  /** True after a difference, a node failure or a ring change, until a whole round finds no difference. */
  expectsDifferences: boolean
  /**
   * The number of consecutive rounds without a difference, or -1 if this round has found one. The pause grows
   * with `4 ** equalRounds`.
   */
  equalRounds: number
  /** When to check again for partitions that this node holds without being a replica. */
  leftoversDue: Millis
  /** The sum of all sync reports. */
  total: SyncReport
  /** The number of finished syncs. */
  compared: number
  readonly scan: ReplicaCountScan
}

/** The state of the scan for objects whose n differs from their bucket's n (replica-count.ts). */
export interface ReplicaCountScan {
  /** The n of every bucket that is not in `nByBucket`. Undefined until the first `copies-changed` arrives. */
  defaultN: number | undefined
  nByBucket: ReadonlyMap<string, number>
  /** The remainder of this round. */
  walk: PageWalk
  /** Whether this round has found an object with the wrong n. */
  hasFound: boolean
  /**
   * What is known about this node's objects with one replica. Usually they are all cache entries, whose count
   * never changes, so one round is enough to rule out any others.
   */
  singles: 'unknown' | 'only-caches' | 'any'
  roundDue: Millis
  /** Any round that was due before this time is followed by another round. */
  repeatUntil: Millis
  /** When the next `raise-copies-due` fires, or undefined if no timer is set. */
  timerAt: Millis | undefined
}
