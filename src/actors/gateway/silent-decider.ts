// Handles a write whose decider hangs, and may have carried it out. The gateway has another primary take the
// ownership word, after which the decider can no longer start the write. If it may have started already, the
// write waits for its report until the deadline. A client sends the writes of a key one at a time, so it
// hurries a write that blocks others. The gateway, not the client, then ends that write, because it would
// otherwise be free to resend it after the next one.
//
// Invariant: the wait ends early only at the client's request, and while other nodes could serve the key.

import type { NodeId } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { coordinatorSilentMs, type Hurry, outcomeWaitMs, type Put } from '../../core/protocol/write.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { inLogOrder, isHealthy } from '../active-preference.js'
import type { GatewayTurn } from '../actor.js'
import { nodeIn, timestampIn } from '../deciders.js'
import { askToTakeOver } from './ask-decider.js'
import { fail } from './pending-requests.js'
import type { GatewayState, PendingDecision } from './state.js'

/** Returns the healthy primaries of the key, or none if they are too few to read and write it. */
function healthyQuorum(state: GatewayState, ring: Ring, { hash, n, w, pw }: Put): NodeId[] {
  const list = preferenceList(ring, partitionOf(ring, hash))
  const healthy = list.filter((node) => isHealthy(state, node))
  const primaries = healthy.filter((node) => list.indexOf(node) < n)
  return healthy.length >= w && primaries.length >= Math.max(pw, n - w + 1) ? primaries : []
}

/** Called on each sweep while the decider is unhealthy. */
export function replaceDecider(
  state: GatewayState,
  ring: Ring,
  pending: PendingDecision,
  turn: GatewayTurn,
): void {
  // This node has just resumed, and has not been reported as healthy yet.
  if (pending.choice.decider === state.self.node) return
  const put = pending.envelope.message as Put
  const healthy = healthyQuorum(state, ring, put)
  const [successor] = put.exact ? inLogOrder(state, healthy) : healthy
  if (successor === undefined) return
  const word = turn.deciders.read(partitionOf(ring, put.hash))
  if (nodeIn(word) !== pending.choice.decider)
    pending.silent ??= { node: pending.choice.decider, since: turn.now }
  else if (turn.now >= pending.takeoverDue) {
    pending.takeoverDue = turn.now + coordinatorSilentMs
    askToTakeOver(state, ring, pending.envelope, { decider: successor, term: timestampIn(word) }, turn)
  }
}

/** Fails the named puts if they have waited for a hung node for `outcomeWaitMs`. */
export function hurry(state: GatewayState, { from, message }: Envelope<Hurry>, turn: GatewayTurn): void {
  const hurried = new Set(message.requests)
  for (const [request, pending] of state.pending.entries()) {
    if (pending.type !== 'decision' && pending.type !== 'inquiry') continue
    const { envelope, silent } = pending
    if (envelope.from.node !== from.node || !hurried.has(envelope.request)) continue
    if (silent === undefined || turn.now < silent.since + outcomeWaitMs) continue
    if (isHealthy(state, silent.node)) continue
    // No request reaches a decider without a ring.
    if (healthyQuorum(state, state.ring as Ring, envelope.message as Put).length === 0) continue
    const { choice } = pending.type === 'inquiry' ? pending.decision : pending
    state.pending.delete(request)
    fail(pending, 'coordinator-lost', { coordinator: choice.decider }, turn)
  }
}
