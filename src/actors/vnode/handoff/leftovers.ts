// Sweeps a partition for leftovers: objects that this node has, although it does not hold their keys
// (placement.ts). A ring change or a lower n leaves them behind.
//
// Invariants: a leftover of a durable bucket may be the only copy of a write, so it is deleted only after a
// replica has stored it, either in a transfer or because the sweep has handed it back. A volatile leftover is
// never handed back, because the replicas may have evicted the version that replaced it.

import { assert } from '../../../base/assert.js'
import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import { type Signature, sign } from '../../../core/merkle/signature.js'
import { vnodeAddress } from '../../../core/protocol/address.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import { oldRingMsMax } from '../../../core/protocol/handoff.js'
import type { RowsRead, WalkedRow } from '../../../core/protocol/pages.js'
import type { Replicated, ReplicateFailed } from '../../../core/protocol/write.js'
import { hashOf, type Ring } from '../../../core/ring/ring.js'
import { modeOf } from '../../../core/versions/encoded-object.js'
import { tryDecodeObject } from '../../../core/versions/object-codec.js'
import { isHealthy } from '../../active-preference.js'
import type { VnodeTurn } from '../../actor.js'
import { isWalkDone, newWalk, requestPage, takePage } from '../../page-walk.js'
import { addPending, type PendingLeftover } from '../pending.js'
import { placeIn, positionsInUse, replicaCountFor, willHold } from '../placement.js'
import { isAmong, newActor, type VnodeState } from '../state.js'
import { mayLeave, releaseWord } from '../term.js'
import { isFor, removeFinishedTransfers } from './source.js'
import type { Sweep, Transfer } from './state.js'

/** A page whose leftovers are not acknowledged within this time has lost a message. */
const responseMs: Millis = 20_000
/** The delay before another try while puts that this node has decided are still pending. */
const retryMs: Millis = 50

/** The claimant tells every source, whereas anti-entropy tells only the vnodes that have leftovers. */
export function dropPartition(state: VnodeState, turn: VnodeTurn): void {
  returnLeftovers(state, turn)
}

/** Stops relaying for the finished transfers and starts a sweep, once no node still uses the old ring. */
export function returnLeftovers(state: VnodeState, turn: VnodeTurn): void {
  if (state.ring === undefined || state.receiving !== undefined || state.hasReceived) return
  const later = (ms: Millis) => turn.after(ms, state.self, { type: 'return-leftovers' })
  const relayMs = state.movedAt + oldRingMsMax - turn.now
  if (relayMs > 0 && isRelaying(state)) return later(Math.ceil(relayMs))
  if (!isAmong(state.preference, positionsInUse(state, turn), state.self.node)) {
    if (!mayLeave(state, turn)) return later(retryMs)
    releaseWord(state, turn)
  }
  startSweep(state, removeFinishedTransfers(state), turn)
}

/**
 * Returns whether the node may receive the partition, and otherwise works toward that. The transfer would
 * make its leftovers current again, and a running sweep would delete the new objects.
 */
export function prepareToReceive(state: VnodeState, turn: VnodeTurn): boolean {
  if (state.receiving !== undefined || state.hasReceived) return true
  if (isRelaying(state) && turn.now < state.movedAt + oldRingMsMax) return false
  if (isRelaying(state) || state.leftovers === 'unknown')
    startSweep(state, removeFinishedTransfers(state), turn)
  if (isSweeping(state, turn)) return false
  abandonSweep(state)
  return true
}

function isRelaying({ transfers }: VnodeState): boolean {
  return transfers.some(({ isOver }) => isOver)
}

export function isSweeping({ sweep }: VnodeState, { now }: VnodeTurn): boolean {
  return sweep !== undefined && (sweep.inFlight === 0 || now < sweep.deadline)
}

/**
 * Whether a node that has left the ring may still have an object that none of its transfers has passed on.
 */
export function mayHoldOnlyCopy(state: VnodeState, { partitions }: VnodeTurn): boolean {
  const { sweep, leftovers, mayHoldMore, self } = state
  if (sweep === undefined && leftovers === 'none') return false
  const transfers = mayHoldMore ? [] : (sweep ?? state).transfers
  for (let n = 1; n <= limits.replicasMax; n++)
    if (!transfers.some((each) => isFor(each, n)) && partitions.holds(self.partition, n, n)) return true
  return false
}

function startSweep(state: VnodeState, finished: readonly Transfer[], turn: VnodeTurn): void {
  if (finished.length === 0 && isSweeping(state, turn)) return
  const transfers = [...(state.sweep?.transfers ?? []), ...finished]
  abandonSweep(state)
  const { partition, node } = state.self
  const place = placeIn(state.preference, node)
  if (state.leftovers === 'none') return
  state.leftovers = 'none'
  const walk = newWalk('objects', [partition])
  state.sweep = { walk, place, transfers, inFlight: 0, deadline: 0 }
  continueSweep(state, state.sweep, turn)
}

function abandonSweep(state: VnodeState): void {
  if (state.sweep === undefined) return
  state.pending.delete(state.sweep.walk.request)
  for (const [request, { type }] of state.pending) if (type === 'leftover') state.pending.delete(request)
  state.sweep = undefined
  noteUnfinished(state)
}

function noteUnfinished(state: VnodeState): void {
  if (state.leftovers === 'none') state.leftovers = 'some'
}

function continueSweep(state: VnodeState, sweep: Sweep, turn: VnodeTurn): void {
  if (sweep.inFlight > 0) return
  const holdsUpTo = (count: number) => turn.partitions.holds(state.self.partition, 1, count)
  const hasLeftovers = holdsUpTo(sweep.place)
  // For a while after n has been lowered, leftovers still carry the higher count, so the trees hide them.
  const mayHaveMore = () => turn.deciders.changed.hasAtMost(sweep.place) && holdsUpTo(limits.replicasMax)
  if (isWalkDone(sweep.walk) || !(hasLeftovers || mayHaveMore())) {
    state.sweep = undefined
    if (state.leftovers === 'none' && state.ring?.change === undefined) state.mayHoldMore = false
    return
  }
  const handsBack = hasLeftovers && (sweep.transfers.length === 0 || state.mayHoldMore)
  const rows = handsBack ? limits.hintsInFlightMax : limits.walkRowsMax
  const request = addPending(state, { type: 'leftover-page', sweep })
  requestPage(sweep.walk, state.self, request, turn, rows, hasLeftovers ? 'cleanup' : 'background')
}

export function sweepPage(state: VnodeState, sweep: Sweep, message: RowsRead, turn: VnodeTurn): void {
  assert(
    state.sweep === sweep && state.receiving === undefined,
    'a sweep never overlaps a transfer to its node',
  )
  takePage(sweep.walk, message)
  if (message.failed) noteUnfinished(state)
  sweep.deadline = turn.now + responseMs
  // The dispatcher deletes cleared keys itself, and the hash tree must be updated only once.
  for (const row of message.rows) if (!turn.objects.isCleared(row.key)) sweepRow(state, sweep, row, turn)
  continueSweep(state, sweep, turn)
}

function sweepRow(state: VnodeState, sweep: Sweep, { key, object }: WalkedRow, turn: VnodeTurn): void {
  const { replicaCount: stored, volatile } = modeOf(object)
  const n = replicaCountFor(turn.deciders, key, stored)
  if (!isLeftover(state, sweep, n)) return
  const hash = hashOf(state.ring as Ring, key)
  const decoded = tryDecodeObject(object, hash)
  // This vnode may coordinate the key again, and an actor may count on only while it holds all its events.
  if (decoded?.clock.some(({ actor }) => actor === state.actor) !== false) state.actor = newActor(state)
  const isTransferred = sweep.transfers.some((each) => isFor(each, n) && stored > each.place)
  const isMemoryOnly = turn.deciders.changed.of(key)?.isMemoryOnly === true
  if (volatile || (!state.mayHoldMore && (isTransferred || isMemoryOnly)))
    return turn.objects.delete(state.self.partition, key, hash, object)
  // The transfer that this node is about to receive merges the object.
  if (willHold(state, n)) return
  const replica = state.preference.slice(0, n).find((node) => isHealthy(state, node))
  if (replica === undefined) return noteUnfinished(state)
  const signature: Signature = { high: 0, low: 0 }
  sign(object, hash, signature)
  const request = addPending(state, { type: 'leftover', sweep, key, hash, n, ...signature })
  sweep.inFlight++
  const copy = { type: 'replicate', key, hash, object, level: 'disk' } as const
  turn.send(vnodeAddress(replica, state.self.partition), copy, request, sweep.deadline)
}

/** Objects that became leftovers during the sweep stay, because nodes with the old ring may ask for them. */
function isLeftover({ preference, self }: VnodeState, sweep: Sweep, n: number): boolean {
  return n <= sweep.place && !isAmong(preference, n, self.node)
}

/** Handles a replica's acknowledgement or refusal of a leftover. */
export function leftoverEnded(
  state: VnodeState,
  { request }: Envelope,
  { sweep, key, hash, n, high, low }: PendingLeftover,
  response: Replicated | ReplicateFailed,
  turn: VnodeTurn,
): void {
  state.pending.delete(request)
  assert(sweep.inFlight > 0, 'a sweep counts every leftover that it has sent')
  sweep.inFlight--
  if (response.type !== 'replicated' || response.mayBeDisplaced) noteUnfinished(state)
  // `reap` deletes the object only if it is still the version that was sent.
  else if (isLeftover(state, sweep, replicaCountFor(turn.deciders, key, n)))
    turn.send(state.self, { type: 'reap', key, hash, high, low })
  continueSweep(state, sweep, turn)
}
