// Hedges the puts that wait for a stalled node (actors/stalls.ts). A coordinated put gets a second
// coordinator, and a direct put a second log. Later puts avoid that node from the start.
//
// Invariants: hedging changes no quorum, and a put is hedged here at most once.

import type { Millis, NodeId, RequestId } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import { Copy } from '../../core/protocol/write.js'
import { countBits, hasSlot } from '../../core/quorum/tally.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { isHealthy } from '../active-preference.js'
import type { GatewayTurn } from '../actor.js'
import { hedgingPutsMax, silenceEnd } from '../stalls.js'
import { addCoordinator, hedgedMax, responsiveCoordinator, stallFactorOf } from './coordinated-put.js'
import { isPastDeadline } from './pending-requests.js'
import type { GatewayState, Pending, PendingAttempt, PendingDirectPut } from './state.js'

/** Called in each sweep with all pending requests. */
export function hedgePuts(
  state: GatewayState,
  all: readonly (readonly [RequestId, Pending])[],
  turn: GatewayTurn,
): void {
  const silentUntil = silenceEnd(state.sweepDue, turn.now)
  const puts = all.filter(
    ([, each]) => each.type === 'attempt' || (each.type === 'direct-put' && !each.hasResponded),
  )
  if (puts.length > hedgingPutsMax) return
  let doubled = puts.filter(([, each]) => each.type === 'attempt' && each.hasSecondCoordinator).length
  for (const [request, pending] of puts) {
    if (isPastDeadline(pending, turn)) continue
    if (pending.type === 'direct-put') hedgeLog(state, request, pending, silentUntil, turn)
    else if (doubled < hedgedMax && hedgeCoordinator(state, pending as PendingAttempt, silentUntil, turn))
      doubled++
  }
}

/** Returns true if the put has got a second coordinator. */
function hedgeCoordinator(
  state: GatewayState,
  pending: PendingAttempt,
  silentUntil: Millis,
  turn: GatewayTurn,
): boolean {
  const { put, coordinator, sentAt } = pending
  if (!put.mayHedge || put.tried.length > 0 || turn.now < put.aloneUntil) return false
  const factor = stallFactorOf(put.envelope.message)
  if (!state.coordinators.isOverdue(coordinator, sentAt, silentUntil, factor)) return false
  const next = responsiveCoordinator(state, put, turn, coordinator)
  if (next === undefined || !state.hedges.take()) return false
  addCoordinator(state, pending, next, turn)
  return true
}

/** Asks a replica that has the version in memory to log it too, because any dw logs will do. */
function hedgeLog(
  state: GatewayState,
  request: RequestId,
  pending: PendingDirectPut,
  silentUntil: Millis,
  turn: GatewayTurn,
): void {
  const { tally, list, logWriters, sentAt, transitDeadline } = pending
  if (pending.hedged !== 0 || turn.now > transitDeadline || countBits(tally.stored) + 1 < tally.w) return
  let stalled = 0
  let spare: number | undefined
  for (let slot = 0; slot < tally.n; slot++) {
    const node = list[slot] as NodeId
    if (hasSlot(logWriters & ~tally.durable, slot)) {
      if (state.logs.isOverdue(node, sentAt, silentUntil)) stalled++
    } else if (hasSlot(tally.stored & ~logWriters & ~tally.failed, slot) && isHealthy(state, node)) {
      if (spare === undefined || !turn.logShifts.isRecovering(node)) spare = slot
    }
  }
  // One more log cannot replace two, or help a put that needs the stalled replica anyway.
  if (stalled !== 1 || spare === undefined || tally.w === tally.n || !state.hedges.take()) return
  const { key, hash } = pending.envelope.message
  pending.hedged = 1 << spare
  const to = vnodeAddress(list[spare] as NodeId, partitionOf(state.ring as Ring, hash))
  turn.send(to, new Copy(key, hash, pending.object, pending.level), request, transitDeadline)
}
