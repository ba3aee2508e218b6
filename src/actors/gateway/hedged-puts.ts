// Decides, in one pass over the pending requests, which puts go around a silent node:
//
//     The put waits for                     It gets                 Limited by
//     a stalled log (actors/stalls.ts)      a second log            the budget
//     a stalled coordinator                 a second coordinator    the budget and `doubledMax`
//     a coordinator that may have failed    a second coordinator    `doubledMax`
//
// The first two are hedges, which only save time. The third needs no budget, because the put could otherwise
// time out.
//
// Invariants: no quorum changes, and a put asks the budget at most once.

import type { Millis, NodeId, RequestId } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import { Copy, coordinatorSilentMs } from '../../core/protocol/write.js'
import { countBits, hasSlot } from '../../core/quorum/tally.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { isHealthy } from '../active-preference.js'
import type { GatewayTurn } from '../actor.js'
import { hedgingPutsMax, silenceEnd } from '../stalls.js'
import {
  addCoordinator,
  awaitedLevel,
  replaceIfFailed,
  responsiveCoordinator,
  stallFactorOf,
} from './coordinated-put.js'
import { isPastDeadline } from './pending-requests.js'
import type { GatewayState, Pending, PendingAttempt, PendingDirectPut } from './state.js'

/**
 * The maximum number of puts that have two coordinators at once. It lets the puts of one unresponsive node
 * move to other nodes within a few sweeps.
 */
const doubledMax = 64
/** The reduced limit while all nodes are slow for lack of CPU, when each extra attempt adds to their load. */
const doubledMaxOverloaded = 4

type Requests = readonly (readonly [RequestId, Pending])[]

/** Called in each sweep with all pending requests. */
export function hedgePuts(state: GatewayState, all: Requests, turn: GatewayTurn): void {
  const silentUntil = silenceEnd(state.sweepDue, turn.now)
  let { mayHedge, room } = allowanceOf(state, all, turn)
  for (const [request, pending] of all) {
    if (isPastDeadline(pending, turn)) continue
    if (pending.type === 'direct-put' && mayHedge) hedgeLog(state, request, pending, silentUntil, turn)
    if (pending.type !== 'attempt' || pending.hasSecondCoordinator || room <= 0) continue
    const isReplaced = isSilent(pending, turn) && replaceIfFailed(state, pending, turn)
    if (isReplaced || (mayHedge && hedgeCoordinator(state, pending, silentUntil, turn))) room--
  }
}

function isSilent({ sentAt }: PendingAttempt, { now }: GatewayTurn): boolean {
  return now >= sentAt + coordinatorSilentMs
}

interface Allowance {
  readonly mayHedge: boolean
  /** How many more puts may get a second coordinator. */
  readonly room: number
}

function allowanceOf(state: GatewayState, all: Requests, turn: GatewayTurn): Allowance {
  let puts = 0
  let doubled = 0
  let silentHealthy = 0
  let silentUnhealthy = 0
  for (const [, pending] of all) {
    if (pending.type === 'direct-put' && !pending.hasResponded) puts++
    if (pending.type !== 'attempt') continue
    puts++
    if (pending.hasSecondCoordinator) doubled++
    if (!isSilent(pending, turn)) continue
    if (isHealthy(state, pending.coordinator)) silentHealthy++
    else silentUnhealthy++
  }
  // If healthy coordinators are late as well, the cause is an overload rather than one unresponsive node.
  const limit = silentHealthy * 8 > silentUnhealthy ? doubledMaxOverloaded : doubledMax
  return { mayHedge: puts <= hedgingPutsMax, room: limit - doubled }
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
  const { message } = put.envelope
  const factor = stallFactorOf(message)
  if (!state.coordinators.isOverdue(coordinator, awaitedLevel(message), sentAt, silentUntil, factor))
    return false
  const next = responsiveCoordinator(state, put, turn, coordinator)
  if (next === undefined || !state.hedges.take(put, turn)) return false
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
  const { tally, list, level, logWriters, sentAt, transitDeadline } = pending
  if (!pending.mayHedge || pending.hasResponded) return
  if (turn.now > transitDeadline || countBits(tally.stored) + 1 < tally.w) return
  let stalled = 0
  let spare: number | undefined
  for (let slot = 0; slot < tally.n; slot++) {
    const node = list[slot] as NodeId
    if (hasSlot(logWriters & ~tally.durable, slot)) {
      if (state.logRotation.stalls.isOverdue(node, level, sentAt, silentUntil)) stalled++
    } else if (hasSlot(tally.stored & ~logWriters & ~tally.failed, slot) && isHealthy(state, node)) {
      if (spare === undefined || !turn.logShifts.isRecovering(node)) spare = slot
    }
  }
  // One more log cannot replace two, or help a put that needs the stalled replica anyway.
  if (stalled !== 1 || spare === undefined || tally.w === tally.n || !state.hedges.take(pending, turn)) return
  const { key, hash } = pending.envelope.message
  pending.hedged = 1 << spare
  const to = vnodeAddress(list[spare] as NodeId, partitionOf(state.ring as Ring, hash))
  turn.send(to, new Copy(key, hash, pending.object, level), request, transitDeadline)
}
