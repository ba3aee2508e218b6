// The ports through which a thread's requests (requests.ts) reach the cluster.

import type { Millis, NodeId } from '../../base/units.js'
import type { ClientMessage, Envelope, Message } from '../../core/protocol/envelope.js'
import type { Get } from '../../core/protocol/read.js'
import type { Put } from '../../core/protocol/write.js'
import type { Ring } from '../../core/ring/ring.js'
import type { ReadinessGate } from './deferred-requests.js'
import type { DraftReads, FollowClear } from './open-request.js'

/** The way from this thread to the gateways. */
export interface RequestPath {
  /** Delivers an envelope to the gateway in this thread, or sends it to one in another thread. */
  readonly deliver: (envelope: Envelope) => void
  /** Returns the thread whose gateway gets the next request. */
  readonly gateway: (message?: Message) => NodeId
  readonly startCountOf?: (node: NodeId) => number
  /**
   * Called when a request to another thread's gateway has ended. `isInTime` says whether it was answered
   * before its deadline.
   */
  readonly ended: (gateway: NodeId, isInTime: boolean) => void
  /** Resolves to the response to a request that met a locked key, or to undefined if it can be sent again. */
  readonly passLock: (message: Get | Put, deadline: Millis) => Promise<ClientMessage | undefined>
  readonly followClear?: FollowClear
  readonly drafts?: DraftReads
  /** Returns the ring, once this thread knows it. */
  readonly ring?: () => Ring | undefined
  /** Undefined if the cluster has no home. */
  readonly gate?: ReadinessGate | undefined
}
