// The route from a thread's table of requests to the gateways.

import type { NodeId, RequestId } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'

export interface RequestPath {
  /** Delivers an envelope to the gateway in this thread, or sends it to one in another thread. */
  readonly deliver: (envelope: Envelope) => void
  /** Returns the thread whose gateway gets the next request. */
  readonly gateway: () => NodeId
  /**
   * Called when a request to another thread's gateway has ended. `isInTime` says whether it was answered
   * before its deadline.
   */
  readonly ended: (gateway: NodeId, isInTime: boolean) => void
}

export interface RequestObserver {
  /** Called before a request is sent. The result is passed to `ended`. */
  started(envelope: Envelope): number
  ended(slot: number): void
}

/** Returns a path that passes requests to the callback instead of sending them. */
export function heldPath(self: NodeId, deliver: (request: RequestId) => void): RequestPath {
  return { deliver: ({ request }) => deliver(request), gateway: () => self, ended: () => {} }
}
