// The state of both sides of a transfer, and of handing back leftovers.

import type { Millis, NodeId, RequestId } from '../../../base/units.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import type { PageWalk } from '../../page-walk.js'
import type { PeerWalk } from '../peer-walk-state.js'

/** A transfer in which this node is the receiver (receiver.ts). */
export interface Receiving {
  /** Index in the preference list. */
  readonly place: number
  /** The source node, or 0 if it is permanently gone and all other replicas are used instead. */
  readonly source: NodeId
  readonly startCount: number
  /** Whether this node already holds the partition for another position and needs only the differences. */
  readonly isHolder: boolean
  stage: 'starting' | 'copying' | 'taking-over'
  /** Set during the 'copying' stage. */
  walk: PeerWalk | undefined
  /** The pending request to the source (0 for none), and when it was last sent. */
  request: RequestId
  askedAt: Millis
  /** When the request was first sent, and the delay until the next retry. */
  since: Millis
  pause: Millis
  objects: number
  bytes: number
}

/**
 * A transfer in which this node is the source (source.ts). It covers objects whose replica count is greater
 * than `place` and at most `until`.
 */
export interface Transfer {
  readonly receiver: NodeId
  startCount: number
  readonly place: number
  until: number
  stage: 'forwarding' | 'taken-over'
  /** Whether the ring change has ended. After that, only nodes with the old ring send requests here. */
  isOver: boolean
  /** The number of unacknowledged forwarded writes, when the first was sent, and how many have failed. */
  outstanding: number
  oldest: Millis
  failed: number
  /** The receiver's `take-over`, while it awaits a response. */
  takeOver: Envelope | undefined
  /** The request ID of the last refused `take-over`, or 0 for none. That request may arrive twice. */
  refused: RequestId
}

/** The return of this node's objects of a partition that it no longer replicates (leftovers.ts). */
export interface Handback {
  readonly walk: PageWalk
  readonly endsAt: Millis
  /** The epoch of the ring. The handback ends if the ring changes. */
  readonly epoch: number
  /** The number of objects sent to a replica that are awaiting a response. */
  inFlight: number
}
