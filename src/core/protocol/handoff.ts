// Handoff, Dynamo 4.9: one position of a partition's preference list passes from the node that has it (the giver) to the node
// that the next ring names (the receiver).
//
//   claimant --start-transfer--> receiver --forward-writes--> giver      each new write goes to the receiver too
//                                receiver <--forwarding-started--
//                                receiver copies the partition (fetch-page) and compares it with the giver (sync)
//                                receiver --take-over--> giver           the giver asks the receiver before it answers
//                                receiver <-- taken-over | take-over-refused
//   claimant <--transfer-progress, transfer-done | transfer-failed--
//   claimant --persist-ring--> machine --ring-persisted--> claimant --ring-changed--> every host
//   claimant --drop-partition--> giver, when no node sends to it as a replica any more

import type { ErrorCode } from '../../base/errors.js'
import type { NodeId, Partition } from '../../base/units.js'
import type { Ring } from '../ring/ring.js'

/** Claimant to the receiver's vnode: take over this position. Ends with `transfer-done` or `transfer-failed`. */
export interface StartTransfer {
  readonly type: 'start-transfer'
  /** Index in the preference list, 0 for the first node. */
  readonly place: number
  /** 0 when that node will not come back: the receiver copies from all other replicas instead. */
  readonly giver: NodeId
}

/** Receiver to claimant: it holds all that the position needs, on disk. */
export interface TransferDone {
  readonly type: 'transfer-done'
  readonly partition: Partition
  readonly place: number
  readonly objects: number
  readonly bytes: number
}

/** Receiver to claimant, which starts the transfer again later. */
export interface TransferFailed {
  readonly type: 'transfer-failed'
  readonly partition: Partition
  readonly place: number
  readonly code: ErrorCode
}

/** Receiver to claimant, after each page: what was copied so far. Without it the claimant takes the transfer for stuck. */
export interface TransferProgress {
  readonly type: 'transfer-progress'
  readonly partition: Partition
  readonly place: number
  readonly objects: number
  readonly bytes: number
}

/**
 * Receiver to giver: send me every write from now on. Answered by `forwarding-started`. A giver that does not know of the
 * transfer yet stays silent, and the receiver asks again.
 */
export interface ForwardWrites {
  readonly type: 'forward-writes'
  readonly place: number
}

export interface ForwardingStarted {
  readonly type: 'forwarding-started'
}

/** Receiver to giver, when it has copied everything. Answered by `taken-over` or `take-over-refused`. */
export interface TakeOver {
  readonly type: 'take-over'
}

/** The receiver has every write that the giver acknowledged. From here on the giver relays requests to it. */
export interface TakenOver {
  readonly type: 'taken-over'
  /** The giver lacked no write that it had logged (`Fetched.intact`). */
  readonly intact: boolean
}

/** A forwarded write did not arrive: the receiver compares once more, then asks again. */
export interface TakeOverRefused {
  readonly type: 'take-over-refused'
}

/** Claimant to a former giver: delete the partition, unless this node is a replica of it after all. No answer. */
export interface DropPartition {
  readonly type: 'drop-partition'
  /** The first so many nodes of the preference list are replicas. */
  readonly copies: number
}

/** Anti-entropy to a vnode of its own node that is no replica: send what you hold to one, then delete it. No answer. */
export interface ReturnLeftovers {
  readonly type: 'return-leftovers'
}

/** Client to claimant: bring the ring to these owners, one per partition. Ignored while another change is under way. */
export interface ChangeOwners {
  readonly type: 'change-owners'
  readonly owners: readonly NodeId[]
  /** The largest n of any bucket. */
  readonly copies: number
}

/** Claimant to machine: write this ring to disk. Answered by `ring-persisted`; only then does any node hear of the ring. */
export interface PersistRing {
  readonly type: 'persist-ring'
  readonly ring: Ring
}

export interface RingPersisted {
  readonly type: 'ring-persisted'
  readonly epoch: number
}

/** Timer of a receiver whose `forward-writes` or `take-over` has no answer yet. */
export interface TransferRetryDue {
  readonly type: 'transfer-retry-due'
}

/** Timer of a giver: forget relayed requests that the receiver did not answer in time. */
export interface RelaySweepDue {
  readonly type: 'relay-sweep-due'
}

/** Timer of the claimant: start the transfers that can start, and publish what has arrived. */
export interface ClaimDue {
  readonly type: 'claim-due'
}
