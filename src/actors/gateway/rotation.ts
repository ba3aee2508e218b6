// Selects the node whose gateway serves the client's next request under server-driven coordination (Dynamo
// 6.4). Nodes are used round-robin, but a node is skipped in two cases:
//
// - It is slow or suspected. The dispatcher of the client's thread probes it, and it is used again as soon as
//   it responds (membership/suspicion).
// - It has let a request time out. It is then skipped with exponential backoff, even if it responds to
//   probes: a node that the client can reach but the other nodes cannot completes no requests.
//
// If every node would be skipped, the least suspect one is used.

import type { Millis, NodeId } from '../../base/units.js'
import { isHealthy } from '../active-preference.js'
import type { GatewayState } from './state.js'

const pauseMs: Millis = 10_000
const pauseMsMax: Millis = 60_000

export class GatewayRotation {
  private last: NodeId = 0
  /**
   * Indexed by node ID: until when the node is skipped, and how many backoffs it has had since it last
   * responded in time.
   */
  private readonly skippedUntil: Millis[] = []
  private readonly pauses: number[] = []

  /** Returns the next node, or undefined if no node is alive. Calls with one `hash` prefer one node. */
  next(
    state: GatewayState,
    now: Millis,
    isAlive: (node: NodeId) => boolean,
    hash?: number,
  ): NodeId | undefined {
    const nodes = state.ring?.nodes ?? []
    const at = hash ?? nodes.indexOf(this.last)
    let best: NodeId | undefined
    let least = Number.POSITIVE_INFINITY
    for (let i = 1; i <= nodes.length && least > 0; i++) {
      const node = nodes[(at + i) % nodes.length] as NodeId
      if (!isAlive(node)) continue
      const doubts = !isHealthy(state, node) ? 2 : now < (this.skippedUntil[node] ?? 0) ? 1 : 0
      if (doubts >= least) continue
      best = node
      least = doubts
    }
    if (hash === undefined) this.last = best ?? this.last
    return best
  }

  /** Records that a request served by this node has completed in time or has timed out. */
  ended(state: GatewayState, node: NodeId, isInTime: boolean, now: Millis): void {
    if (isInTime) {
      this.skippedUntil[node] = 0
      this.pauses[node] = 0
      return
    }
    // Requests to one node that time out together cause only one backoff.
    if (!isHealthy(state, node) || now < (this.skippedUntil[node] ?? 0)) return
    const pauses = this.pauses[node] ?? 0
    this.skippedUntil[node] = now + Math.min(pauseMsMax, pauseMs * 2 ** pauses)
    this.pauses[node] = pauses + 1
  }
}
