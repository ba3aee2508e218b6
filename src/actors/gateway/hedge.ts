// Hedged reads. Dynamo queries all n replicas, which is cheap only while they have the key in memory. While
// gets reach the stores, a get therefore queries just the first r replicas, which shared-memory reads use
// too. It queries the *spare* replicas as soon as a response is late, failed, incomplete or different, or if
// the key was in memory after all.
//
// Invariant: a spare slot is open in the tally, like a replica whose message is still in flight, so hedging
// changes no quorum.

import type { Millis, NodeId, RequestId } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import type { Fetched } from '../../core/protocol/read.js'
import { hasSlot } from '../../core/quorum/tally.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { isHealthy } from '../active-preference.js'
import type { GatewayTurn } from '../actor.js'
import { sweepMs } from './pending-requests.js'
import type { GatewayState, Hedging, PendingRead } from './state.js'

/** One cold get in this many queries all replicas, so that read repair reaches the spare ones. */
const getsPerVisit = 64
/** Hedging ends after this many consecutive responses from memory. */
const warmResponsesMax = 256
/** Until the first response, only the gets behind this many pending requests are assumed to be cold. */
const burstMin = 32
const delayMsMin: Millis = 10
const delayMsMax: Millis = 250
/** The weight of a new sample in the mean latency. */
const sampleWeight = 1 / 16
const noNodes: readonly NodeId[] = []

export function startHedging(): Hedging {
  return { warmResponsesLeft: undefined, gets: 0, meanMs: 0, laggards: new Set() }
}

function delayOf({ meanMs }: Hedging): Millis {
  return Math.min(delayMsMax, delayMsMin + 2 * meanMs)
}

function expectsCold({ hedging: { warmResponsesLeft }, pending }: GatewayState): boolean {
  return warmResponsesLeft === undefined ? pending.size >= burstMin : warmResponsesLeft > 0
}

function isPlainGet({ envelope, choice }: PendingRead): boolean {
  return envelope.message.type === 'get' && choice === undefined
}

/** Returns the bitmask of the slots that a new read does not query yet. */
export function spareSlots(state: GatewayState, pending: PendingRead, turn: GatewayTurn): number {
  const { hedging } = state
  if (!expectsCold(state) || !isPlainGet(pending)) return 0
  const { tally, replicas, envelope, differ } = pending
  // Read repair needs two copies to compare, even if the quorum is one.
  const asked = Math.max(2, tally.r, tally.pr)
  if (asked >= tally.n || differ || state.ring?.change !== undefined) return 0
  if (envelope.deadline !== 0 && envelope.deadline < turn.now + 4 * (delayOf(hedging) + sweepMs)) return 0
  for (const node of replicas) if (!isHealthy(state, node) || turn.hasHintsBeside(node, noNodes)) return 0
  for (let slot = 0; slot < asked; slot++) if (hedging.laggards.has(replicas[slot] as NodeId)) return 0
  return ++hedging.gets % getsPerVisit === 0 ? 0 : (1 << tally.n) - (1 << asked)
}

/** Learns from a response how cold the keys are, and how fast the stores. */
export function noteFetched(
  { hedging }: GatewayState,
  pending: PendingRead,
  node: NodeId,
  { wasCold }: Fetched,
  turn: GatewayTurn,
): void {
  if (!isPlainGet(pending)) return
  hedging.warmResponsesLeft = wasCold ? warmResponsesMax : Math.max(0, (hedging.warmResponsesLeft ?? 0) - 1)
  if (!wasCold) return
  pending.wasCold = true
  const latency = turn.now - pending.startedAt
  if (!pending.hasResponded) hedging.meanMs += (latency - hedging.meanMs) * sampleWeight
  if (latency < delayOf(hedging)) hedging.laggards.delete(node)
}

/**
 * Whether the responses so far call for the spare replicas. A get of a key in memory may have been sent
 * because a shared-memory read found that a spare replica differs.
 */
export function needsSpares({ tally, spare, differ, mayBeLost, wasCold }: PendingRead): boolean {
  if (differ || mayBeLost || tally.incomplete !== 0) return true
  return !wasCold && (tally.complete | spare) === (1 << tally.n) - 1
}

export function askSpares(
  state: GatewayState,
  request: RequestId,
  pending: PendingRead,
  turn: GatewayTurn,
): void {
  const { spare, replicas, envelope } = pending
  if (spare === 0) return
  pending.spare = 0
  const { key, hash, n } = envelope.message
  // A read never starts without a ring.
  const partition = partitionOf(state.ring as Ring, hash)
  for (const [slot, node] of replicas.entries())
    if (hasSlot(spare, slot))
      turn.send(vnodeAddress(node, partition), { type: 'fetch', key, hash, n }, request, envelope.deadline)
}

/** Called in each sweep. Later gets do not rely on a late node until it has responded in time again. */
export function hedgeIfLate(
  state: GatewayState,
  request: RequestId,
  pending: PendingRead,
  turn: GatewayTurn,
): void {
  const { spare, replicas, tally, startedAt } = pending
  if (spare === 0 || turn.now < startedAt + delayOf(state.hedging)) return
  for (const [slot, node] of replicas.entries())
    if (!hasSlot(tally.complete | spare, slot)) state.hedging.laggards.add(node)
  askSpares(state, request, pending, turn)
}
