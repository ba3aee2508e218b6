// The handoff messages (Dynamo 4.9). One position in a partition's preference list is transferred from the
// node that holds it (the source) to the node that the next ring names (the receiver).
//
//     claimant --start-transfer--> receiver
//         receiver --forward-writes--> source       every new write also goes to the receiver
//         receiver <--forwarding-started--
//         the receiver copies the partition (fetch-page) and compares it with the source (sync)
//         receiver --take-over--> source            the source then relays requests to the receiver
//         receiver <--taken-over | take-over-refused--
//     claimant <--transfer-progress, transfer-done | transfer-failed--
//     claimant --persist-ring--> machine --ring-persisted--> claimant --ring-changed--> every dispatcher
//     claimant --drop-partition--> source           once no node treats it as a replica any longer

import type { ErrorCode } from '../../base/errors.js'
import type { Millis, NodeId, Partition } from '../../base/units.js'
import type { Ring } from '../ring/ring.js'

/** How long after a change other nodes may still treat a transfer's source as a replica. */
export const oldRingMsMax: Millis = 10_000

/**
 * Claimant to the receiver's vnode: take over this position. The transfer ends with `transfer-done` or
 * `transfer-failed`.
 */
export interface StartTransfer {
  readonly type: 'start-transfer'
  /** Index in the preference list, 0 for the first node. */
  readonly place: number
  /** The largest n that the transfer covers. It tells the attempts before and after a widening apart. */
  readonly until: number
  /** The source node, or 0 if it will not come back. The receiver then copies from all other replicas. */
  readonly giver: NodeId
}

/** Receiver to claimant: all the data for the position is on the receiver's disk. */
export interface TransferDone {
  readonly type: 'transfer-done'
  readonly partition: Partition
  readonly place: number
  readonly until: number
  readonly objects: number
  readonly bytes: number
}

/** Receiver to claimant, which retries the transfer later. */
export interface TransferFailed {
  readonly type: 'transfer-failed'
  readonly partition: Partition
  readonly place: number
  readonly code: ErrorCode
}

/**
 * Receiver to claimant after each page, with the amount copied so far. Without these reports, the claimant
 * considers the transfer stalled.
 */
export interface TransferProgress {
  readonly type: 'transfer-progress'
  readonly partition: Partition
  readonly place: number
  readonly objects: number
  readonly bytes: number
}

/**
 * Receiver to source: forward all further writes. The response is `forwarding-started`. A source that does
 * not know of the transfer yet does not respond, and the receiver retries.
 */
export interface ForwardWrites {
  readonly type: 'forward-writes'
  readonly place: number
  readonly until: number
}

export interface ForwardingStarted {
  readonly type: 'forwarding-started'
}

/** Receiver to source, once it has copied everything. The response is `taken-over` or `take-over-refused`. */
export interface TakeOver {
  readonly type: 'take-over'
}

/** The receiver has every write acknowledged by the source. From now on, the source relays requests to it. */
export interface TakenOver {
  readonly type: 'taken-over'
  /** Whether the source had every write that it had ever logged (`Fetched.intact`). */
  readonly intact: boolean
}

/** A forwarded write did not arrive. The receiver syncs again and then retries. */
export interface TakeOverRefused {
  readonly type: 'take-over-refused'
}

/** Claimant to a former source, with no response: stop relaying, and remove the leftovers. */
export interface DropPartition {
  readonly type: 'drop-partition'
}

/** The same, from anti-entropy to a local vnode whose hash trees show leftovers, or as the vnode's timer. */
export interface ReturnLeftovers {
  readonly type: 'return-leftovers'
}

/** Client to claimant: change the ring to these owners, one per partition. Ignored during another change. */
export interface ChangeOwners {
  readonly type: 'change-owners'
  readonly owners: readonly NodeId[]
  /** The largest n of any bucket. */
  readonly copies: number
}

/**
 * Claimant to machine: write this ring to disk. No node learns of the ring before the response,
 * `ring-persisted`.
 */
export interface PersistRing {
  readonly type: 'persist-ring'
  readonly ring: Ring
}

export interface RingPersisted {
  readonly type: 'ring-persisted'
  readonly epoch: number
  /**
   * The stored ring's `change.copies`, or 0. It exceeds the proposed one if the change was widened instead.
   */
  readonly copies: number
}

/** A receiver's timer for retrying an unanswered `forward-writes` or `take-over`. */
export interface TransferRetryDue {
  readonly type: 'transfer-retry-due'
}

/** A source's timer for dropping relayed requests to which the receiver did not respond in time. */
export interface RelaySweepDue {
  readonly type: 'relay-sweep-due'
}

/** The claimant's timer for starting transfers and publishing the partitions that have arrived. */
export interface ClaimDue {
  readonly type: 'claim-due'
}
