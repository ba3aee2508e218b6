// What a walk over the peers of a partition remembers between two messages (peer-walk.ts).

import type { Millis, NodeId, RequestId } from '../../base/units.js'

/** A peer that the walk has still to ask. */
export interface WalkedPeer {
  readonly node: NodeId
  /** For the sync with it (protocol/sync). */
  readonly copiesMin: number
  /** The walk waits for it only for some seconds when it is down. */
  isOptional: boolean
}

/** How far the full listing of a failed sync got. It holds only for this generation of this peer. */
export interface InterruptedSync {
  readonly peer: NodeId
  readonly generation: number
  readonly leaves: readonly number[]
  readonly after: string
}

export interface PeerWalk {
  /** The current peer is copied page by page; false: it is compared by a sync. */
  copiesPages: boolean
  /** This node's index in the preference list. It holds objects with more copies than that. */
  readonly place: number
  /** The current one first. Empty when the walk is over. */
  readonly peers: WalkedPeer[]
  /** False: the walk goes on without nodes that are full, or that the supervisor has given up. */
  readonly waitsForFailed: boolean
  /** The current page holds keys greater than `after`. `next` is the `after` of the page that follows. */
  after: string
  next: string | undefined
  /** The open request to the current peer, 0 for none, when it was sent, and in which life of the peer. */
  request: RequestId
  askedAt: Millis
  generation: number
  /** A page that has not arrived by then is requested again. */
  pageDeadline: Millis
  /** The next sync continues from here instead of starting again. */
  interrupted: InterruptedSync | undefined
  /** Rows of the current page that are not stored yet. */
  outstanding: number
  readonly begunAt: Millis
  /** No request leaves before that. */
  retryAt: Millis
  /** Tries at the current page, or sync, that met a damaged object. */
  corruptTries: number
  /** Copied so far, page by page. */
  objects: number
  bytes: number
}
