// Limits how long a write waits for a hung decider that may have carried it out. The gateway has another
// primary take the ownership word, after which the decider can no longer start the write. If it may have
// started already, it gets a short time to report that. Waiting longer would block the key, because a client
// sends the writes of a key one at a time.
//
// Invariant: the wait ends early only while other nodes could serve the key's next write.

import type { Millis, NodeId } from '../../base/units.js'
import { coordinatorSilentMs, type Put } from '../../core/protocol/write.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { isHealthy } from '../active-preference.js'
import type { GatewayTurn } from '../actor.js'
import { inLogOrder, nodeIn, timestampIn } from '../deciders.js'
import { askToTakeOver } from './ask-decider.js'
import type { GatewayState, PendingDecision } from './state.js'

/** How long a write waits for a hung node that only this write still needs, to establish its outcome. */
export const outcomeWaitMs: Millis = 1_000

/** Returns the healthy primaries of the key, or none if they are too few to read and write it. */
export function healthyQuorum(state: GatewayState, ring: Ring, { hash, n, w, pw }: Put): NodeId[] {
  const list = preferenceList(ring, partitionOf(ring, hash))
  const healthy = list.filter((node) => isHealthy(state, node))
  const primaries = healthy.filter((node) => list.indexOf(node) < n)
  return healthy.length >= w && primaries.length >= Math.max(pw, n - w + 1) ? primaries : []
}

/** Called on each sweep while the decider is unhealthy. Returns true once the wait is over. */
export function replaceDecider(
  state: GatewayState,
  ring: Ring,
  pending: PendingDecision,
  turn: GatewayTurn,
): boolean {
  // This node has just resumed, and has not been reported as healthy yet.
  if (pending.choice.decider === state.self.node) return false
  const put = pending.envelope.message as Put
  const healthy = healthyQuorum(state, ring, put)
  const [successor] = put.exact ? inLogOrder(healthy) : healthy
  if (successor === undefined) return false
  const word = turn.deciders.read(partitionOf(ring, put.hash))
  if (nodeIn(word) !== pending.choice.decider) {
    pending.replacedAt ??= turn.now
    return turn.now >= pending.replacedAt + outcomeWaitMs
  }
  if (turn.now >= pending.takeoverDue) {
    pending.takeoverDue = turn.now + coordinatorSilentMs
    askToTakeOver(state, ring, pending.envelope, { decider: successor, term: timestampIn(word) }, turn)
  }
  return false
}
