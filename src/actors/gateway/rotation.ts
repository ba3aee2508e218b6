// Selects the node whose gateway serves the client's next request under server-driven coordination (Dynamo
// 6.4). Nodes are used round-robin, but a node is skipped in three cases:
//
// - It has stalled (actors/stalls.ts). It is used again at its next response.
// - It is slow or suspected. The dispatcher of the client's thread probes it, and it is used again as soon as
//   it responds (membership/suspicion).
// - It has let a request time out. It is then skipped with exponential backoff, even if it responds to
//   probes: a node that the client can reach but the other nodes cannot completes no requests.
//
// If every node would be skipped, the least suspect one is used.

import type { Millis, NodeId } from '../../base/units.js'
import { isHealthy } from '../active-preference.js'
import { Stalls } from '../stalls.js'
import type { GatewayState } from './state.js'

const pauseMs: Millis = 10_000
const pauseMsMax: Millis = 60_000
/** One average covers all requests, because skipping a gateway by mistake causes no extra work. */
const anyLevel = 'disk'

export class GatewayRotation {
  private last: NodeId = 0
  /**
   * Indexed by node ID: until when the node is skipped, and how many backoffs it has had since it last
   * responded in time.
   */
  private readonly skippedUntil: Millis[] = []
  private readonly pauses: number[] = []
  private readonly stalls = new Stalls()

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
      // The requests of one key stay in order only while they use one gateway.
      const hasStalled = hash === undefined && this.stalls.hasStalled(node, now)
      const doubts = !isHealthy(state, node)
        ? 3
        : now < (this.skippedUntil[node] ?? 0)
          ? 2
          : hasStalled
            ? 1
            : 0
      if (doubts >= least) continue
      best = node
      least = doubts
    }
    if (hash === undefined) this.last = best ?? this.last
    return best
  }

  sent(node: NodeId, now: Millis): void {
    this.stalls.noteAsked(node, anyLevel, now)
  }

  /** Records that a request served by this node has completed in time or has timed out. */
  ended(state: GatewayState, node: NodeId, isInTime: boolean, now: Millis): void {
    const waitedMs = this.stalls.noteResponse(node, now)
    if (waitedMs !== undefined) this.stalls.noteWait(anyLevel, waitedMs)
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
