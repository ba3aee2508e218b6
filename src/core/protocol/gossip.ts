// The membership messages. Dynamo 4.8.1: "each node contacts a peer chosen at random every second and the two
// nodes efficiently reconcile their persisted membership change histories".
//
//     gossip --gossip--> gossip        the sender's history digest; nothing follows if both are equal
//            <--gossip--               the recipient has fewer entries, and requests the history this way
//            <--gossip-history--       or it has at least as many, and sends them
//     gossip --ring-changed--> dispatcher       of a node whose digest names an older ring
//
//     client --change-membership--> gossip --persist-membership--> dispatcher of its thread
//            <--membership-changed | membership-refused--  <--membership-persisted--

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { MemberChange } from '../membership/change.js'
import type { History } from '../membership/history.js'

/** Gossip actor to the gossip actor of a random node, about once a second. */
export interface Gossip {
  readonly type: 'gossip'
  readonly digest: string
  /** The number of entries in the history. The longer of two histories cannot be a subset of the shorter. */
  readonly count: number
  /** The epoch of the sender's ring. */
  readonly epoch: number
}

/** The response to a `gossip` whose digest differs. A recipient with more entries sends its history back. */
export interface GossipHistory {
  readonly type: 'gossip-history'
  readonly history: History
}

/** The gossip actor's timer for the next round. */
export interface GossipDue {
  readonly type: 'gossip-due'
}

/** Client to the gossip actor of any node. The changes are applied atomically. */
export interface ChangeMembership {
  readonly type: 'change-membership'
  readonly changes: readonly MemberChange[]
}

/** The change is on the disk of the node that was asked, and has been sent to the others. */
export interface MembershipChanged {
  readonly type: 'membership-changed'
  /** The epoch of the ring that results from this node's history. */
  readonly epoch: number
}

/** The change was refused, and had no effect. */
export interface MembershipRefused {
  readonly type: 'membership-refused'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gossip actor to its thread's dispatcher, for each new history. The response is `membership-persisted`. */
export interface PersistMembership {
  readonly type: 'persist-membership'
  /** The sequence number of the history within this incarnation, starting at 1. */
  readonly version: number
  readonly history: History
}

/** This version and all earlier ones are on disk. */
export interface MembershipPersisted {
  readonly type: 'membership-persisted'
  readonly version: number
}
