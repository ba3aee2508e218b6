// The state of both sides of a transfer, and of the sweep for leftovers.

import type { Key, Millis, NodeId, RequestId } from '../../../base/units.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import type { Timestamp } from '../../../core/versions/object.js'
import type { PageWalk } from '../../page-walk.js'
import type { PeerWalk } from '../peer-walk-state.js'

/** A transfer in which this node is the receiver (receiver.ts). */
export interface Receiving {
  /** Index in the preference list. */
  readonly place: number
  /** The largest n that the transfer covers. */
  readonly until: number
  /** The source node, or 0 if it is permanently gone and all other replicas are used instead. */
  readonly source: NodeId
  readonly startCount: number
  /** Whether this node already holds the partition for another position and needs only the differences. */
  readonly isHolder: boolean
  /** The latest write that the source has forwarded for each recent cache key (cache-entries.ts). */
  readonly forwarded: Map<Key, Timestamp>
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
 * A transfer in which this node is the source (source.ts). It covers the keys whose n is greater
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

/** One pass over the partition that removes its leftovers (leftovers.ts). */
export interface Sweep {
  readonly walk: PageWalk
  /** This node's position in the preference list when the sweep started. */
  readonly place: number
  /** The finished transfers, whose receivers have the objects that they cover. */
  readonly transfers: readonly Transfer[]
  /** The number of objects that await a replica's response, and the time by which it must arrive. */
  inFlight: number
  deadline: Millis
}
