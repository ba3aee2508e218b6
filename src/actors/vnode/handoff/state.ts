// What the two sides of a transfer, and the return of leftovers, remember between two messages.

import type { Millis, NodeId, RequestId } from '../../../base/units.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import type { PageWalk } from '../../page-walk.js'
import type { PeerWalk } from '../peer-walk-state.js'

/** A transfer of which this node is the receiver (receiver.ts). */
export interface Receiving {
  /** Index in the preference list. */
  readonly place: number
  /** 0: the giver is gone for good, and all other replicas are asked. */
  readonly giver: NodeId
  readonly generation: number
  /** This node holds the partition already, for another position: it needs only what differs. */
  readonly isHolder: boolean
  stage: 'starting' | 'copying' | 'taking-over'
  /** With the stage 'copying'. */
  walk: PeerWalk | undefined
  /** The open request to the giver, 0 for none, and when it was sent last. */
  request: RequestId
  askedAt: Millis
  /** When it was sent first, and the pause until it is sent again. */
  since: Millis
  pause: Millis
  objects: number
  bytes: number
}

/** A transfer of which this node is the giver (giver.ts): objects with more copies than `place`, and at most `until`. */
export interface Transfer {
  readonly receiver: NodeId
  generation: number
  readonly place: number
  until: number
  stage: 'forwarding' | 'taken-over'
  /** The ring change has ended. Only nodes that have not heard of it send requests here. */
  isOver: boolean
  /** Forwarded writes without an answer, when the first of them was sent, and how many have failed. */
  outstanding: number
  oldest: Millis
  failed: number
  /** The receiver's `take-over` that is not answered yet. */
  takeOver: Envelope | undefined
  /** The number of the last `take-over` that was refused, 0 for none. It may come twice. */
  refused: RequestId
}

/** Returns what this node holds of a partition of which it is no replica (leftovers.ts). */
export interface LeftoverRun {
  readonly walk: PageWalk
  readonly endsAt: Millis
  /** Of the ring. With another one the run ends. */
  readonly epoch: number
  /** Objects that were sent to a replica and are not answered. */
  inFlight: number
}
