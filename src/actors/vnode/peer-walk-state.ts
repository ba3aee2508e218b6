// The state of a walk over the peers of a partition (peer-walk.ts).

import type { Millis, NodeId, RequestId } from '../../base/units.js'

/** A peer that the walk has yet to copy from. */
export interface WalkedPeer {
  readonly node: NodeId
  /** The minimum replica count of the objects to sync with this peer (protocol/sync). */
  readonly replicasMin: number
  /** Whether the walk gives up on this peer after a few seconds if it is down. */
  isOptional: boolean
}

/** The progress of a failed sync's full listing. It is valid only for this peer, until the peer restarts. */
export interface InterruptedSync {
  readonly peer: NodeId
  readonly startCount: number
  readonly leaves: readonly number[]
  readonly after: string
}

export interface PeerWalk {
  /** True if the current peer is copied page by page, false if it is synced. */
  copiesPages: boolean
  /** This node's index in the preference list. It holds the objects whose replica count exceeds the index. */
  readonly place: number
  /** The remaining peers, starting with the current one. Empty when the walk is over. */
  readonly peers: WalkedPeer[]
  /** If false, the walk skips nodes that the supervisor has marked as failed. */
  readonly waitsForFailed: boolean
  /** The current page holds keys greater than `after`. `next` is the `after` of the page that follows. */
  after: string
  next: string | undefined
  /** The pending request to the current peer (or 0), when it was sent, and the peer's start count then. */
  request: RequestId
  askedAt: Millis
  startCount: number
  /** A page that has not arrived by then is requested again. */
  pageDeadline: Millis
  /** The next sync continues from here instead of starting again. */
  interrupted: InterruptedSync | undefined
  /** The number of rows of the current page that are not stored yet. */
  outstanding: number
  readonly begunAt: Millis
  /** No request is sent before this time. */
  retryAt: Millis
  /** The number of attempts at the current page or sync that hit a corrupt object. */
  corruptTries: number
  /** True if the current peer has an object that is too large for this node's memory. */
  hasOversized: boolean
  /** The objects and bytes copied so far in pages. */
  objects: number
  bytes: number
}
