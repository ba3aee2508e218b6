// Membership, Dynamo 4.8.1: "each node contacts a peer chosen at random every second and the two nodes efficiently reconcile
// their persisted membership change histories".
//
//   gossip --gossip--> gossip             the digest of the sender's history; the exchange ends when both are equal
//          <--gossip--                    the addressee has fewer entries, and asks for the history in the same way
//          <--gossip-history--            or it has at least as many, and sends them
//   gossip --ring-changed--> host         of a node whose digest names an earlier ring
//
//   client --change-membership--> gossip --persist-membership--> host of its thread
//          <--membership-changed | membership-refused--  <--membership-persisted--

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Change } from '../membership/change.js'
import type { History } from '../membership/history.js'

/** Gossip actor to that of a random node, about once a second. */
export interface Gossip {
  readonly type: 'gossip'
  readonly digest: string
  /** Entries of the history: the longer of two histories cannot be part of the shorter. */
  readonly count: number
  /** Of the ring that the sender knows. */
  readonly epoch: number
}

/** Answer to a `gossip` with another digest. An addressee that knows more entries sends its own history back. */
export interface GossipHistory {
  readonly type: 'gossip-history'
  readonly history: History
}

/** Timer of a gossip actor: the next round. */
export interface GossipDue {
  readonly type: 'gossip-due'
}

/** Client to the gossip actor of any node. All changes are made, or none. */
export interface ChangeMembership {
  readonly type: 'change-membership'
  readonly changes: readonly Change[]
}

/** The change is on the disk of the node that was asked, and on its way to the others. */
export interface MembershipChanged {
  readonly type: 'membership-changed'
  /** Of the ring that this node's history makes. */
  readonly epoch: number
}

/** Nothing was changed. */
export interface MembershipRefused {
  readonly type: 'membership-refused'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gossip actor to the host of its thread, for each new history. Answered by `membership-persisted`. */
export interface PersistMembership {
  readonly type: 'persist-membership'
  /** Counts the histories of this life, from 1. */
  readonly version: number
  readonly history: History
}

/** This version and all before it are on disk. */
export interface MembershipPersisted {
  readonly type: 'membership-persisted'
  readonly version: number
}
