// Delivers hints (Dynamo 4.6). When an owner is healthy, all its hints are sent to it in rounds, page by
// page, with at most `limits.hintsInFlightMax` in flight. If either node dies, the round restarts, which is
// safe because delivery is idempotent. Hints for an owner that has left the cluster go to another node. A new
// incarnation first counts the hints that it has inherited.
//
// Invariant: delivery deletes a hint only if the receiver has acknowledged it, if the receiver has found that
// no replica can store it, or if its bucket was cleared.

import { limits } from '../../base/limits.js'
import type { Millis, NodeId, RequestId } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { keyOfHint } from '../../core/protocol/hint.js'
import type { NodesChanged, RingChanged } from '../../core/protocol/nodes.js'
import type { RowsRead, WalkedRow } from '../../core/protocol/pages.js'
import type { ReplicateFailed } from '../../core/protocol/write.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { nextRequest, nodesById, type StorageTurn, startCountOf } from '../actor.js'
import { awaitsPage, isWalkDone, newWalk, type PageWalk, requestPage, takePage } from '../page-walk.js'
import {
  type Delivery,
  type DeliveryRound,
  deleteHint,
  type HintedHandoffState,
  hintsOf,
  isDeliverable,
  type OwnerHints,
  reportMissedWrites,
} from './state.js'

/** Time between two checks for owners that are healthy again. */
const checkEveryMs: Millis = 200
/** A new round starts if the hints of a page are not acknowledged within this time. */
const deliveryMsMax: Millis = 10_000

/** Sets the `hints-due` timer if there is an owner to deliver to, unless it is set to fire earlier. */
export function armDelivery(
  state: HintedHandoffState,
  turn: StorageTurn,
  delay: Millis = checkEveryMs,
): void {
  if (state.deliveryDue !== 0 && state.deliveryDue <= turn.now + delay) return
  for (const owner of state.owners.keys()) {
    if (!isDeliverable(state, owner)) continue
    state.deliveryDue = turn.now + delay
    turn.after(delay, state.self, { type: 'hints-due' })
    return
  }
}

export function hintsDue(state: HintedHandoffState, turn: StorageTurn): void {
  // Ignore a timer that was superseded by an earlier one.
  if (turn.now < state.deliveryDue || state.deliveryDue === 0) return
  state.deliveryDue = 0
  for (const [owner, hints] of state.owners) {
    const { round } = hints
    // The dispatcher responds to every page request, however slow the disk is. Only deliveries can be lost.
    const isLate = round?.walk.request === 0 && turn.now > round.pageAt + deliveryMsMax
    const isInterrupted = round !== undefined && (startCountOf(state, owner) !== round.startCount || isLate)
    if (isInterrupted) endRound(state, owner, hints)
    if (hints.round === undefined && isDeliverable(state, owner)) startRound(state, owner, hints, turn)
  }
  armDelivery(state, turn)
}

function startRound(state: HintedHandoffState, owner: NodeId, hints: OwnerHints, turn: StorageTurn): void {
  hints.storedInRound = 0
  hints.round = {
    startCount: startCountOf(state, owner),
    walk: newWalk('hints', [owner], turn.now),
    rewritten: new Set(),
    pageAt: turn.now,
    outstanding: 0,
    found: 0,
    failed: 0,
  }
  readPage(state, hints.round, turn)
}

/** Abandons in-flight deliveries so late acknowledgements delete nothing. The next round resends them. */
export function endRound(state: HintedHandoffState, owner: NodeId, hints: OwnerHints): void {
  hints.round = undefined
  for (const [request, delivery] of state.deliveries) {
    if (delivery.owner !== owner) continue
    state.deliveries.delete(request)
    state.deliveriesByHint.delete(delivery.hint)
  }
}

function readPage(state: HintedHandoffState, { walk, rewritten }: DeliveryRound, turn: StorageTurn): void {
  rewritten.clear()
  const limit = turn.rarely('hint-alone') ? 1 : limits.hintsInFlightMax
  // The first page shows whether there are any hints, and shared-memory reads are waiting to know that.
  requestPage(
    walk,
    state.self,
    nextRequest(state),
    turn,
    limit,
    walk.after === '' ? 'shared-reads' : 'background',
  )
}

export function rowsRead(
  state: HintedHandoffState,
  envelope: Envelope,
  message: RowsRead,
  turn: StorageTurn,
): void {
  const { ring } = state
  for (const [owner, hints] of state.owners) {
    const { round } = hints
    if (round === undefined || !awaitsPage(round.walk, envelope.request) || ring === undefined) continue
    if (message.failed) return endRound(state, owner, hints)
    takePage(round.walk, message)
    round.pageAt = turn.now
    round.found += message.rows.length
    for (const row of message.rows) {
      // No request will read a cleared key again.
      if (turn.objects.isCleared(keyOfHint(row.key))) deleteHint(hints, ring, row, turn)
      else deliver(state, ring, owner, round, row, turn)
    }
    if (round.outstanding === 0) pageDelivered(state, owner, hints, round, turn)
    return
  }
}

function deliver(
  state: HintedHandoffState,
  ring: Ring,
  owner: NodeId,
  round: DeliveryRound,
  { key: hint, object }: WalkedRow,
  turn: StorageTurn,
): void {
  const key = keyOfHint(hint)
  const hash = hashOf(ring, key)
  const partition = partitionOf(ring, hash)
  const request = nextRequest(state)
  const bytes = key.length + object.length
  const delivery: Delivery = { owner, hint, hash, partition, bytes, isStale: round.rewritten.has(hint) }
  state.deliveries.set(request, delivery)
  state.deliveriesByHint.set(hint, delivery)
  round.outstanding++
  turn.send(
    vnodeAddress(targetOf(state, ring, owner, partition), partition),
    { type: 'replicate', key, hash, object, level: 'disk' },
    request,
    // A copy must not arrive long after it was read (docs/internals/reaping.md). It was read no earlier than
    // `askedAt`.
    round.walk.askedAt + Math.max(deliveryMsMax, turn.transitMsMax),
  )
}

/**
 * Returns the node that receives the hint: its owner or, if the owner has left the cluster, the first node on
 * the preference list that can accept hints. If there is none, the hint is sent to the owner in vain and
 * remains for the next round.
 */
function targetOf(state: HintedHandoffState, ring: Ring, owner: NodeId, partition: number): NodeId {
  if (ring.nodes.includes(owner)) return owner
  return preferenceList(ring, partition).find((node) => isDeliverable(state, node)) ?? owner
}

function pageDelivered(
  state: HintedHandoffState,
  owner: NodeId,
  hints: OwnerHints,
  round: DeliveryRound,
  turn: StorageTurn,
): void {
  if (!isWalkDone(round.walk)) return readPage(state, round, turn)
  hints.round = undefined
  const isEmpty = round.found === 0 && hints.storedInRound === 0
  if (isEmpty) state.owners.delete(owner)
  else if (round.failed === 0) startRound(state, owner, hints, turn)
}

export function replicated(state: HintedHandoffState, envelope: Envelope, turn: StorageTurn): void {
  if (state.deliveries.has(envelope.request)) turn.count('hintsDelivered')
  closeDelivery(state, envelope.request, true, turn)
}

/**
 * Keeps a refused hint for the next round. If no replica can ever store it, deletes it and triggers
 * anti-entropy instead.
 */
export function replicateFailed(
  state: HintedHandoffState,
  envelope: Envelope,
  message: ReplicateFailed,
  turn: StorageTurn,
): void {
  const isCorrupt = message.code === 'unreadable' || message.code === 'value-too-large'
  if (isCorrupt) {
    state.corrupt++
    const owner = state.deliveries.get(envelope.request)?.owner
    if (owner !== undefined) reportMissedWrites(state, owner, turn)
  }
  closeDelivery(state, envelope.request, isCorrupt, turn)
}

/** Finishes a delivery. If `isDone`, deletes the obsolete hint, unless it has changed since it was sent. */
function closeDelivery(
  state: HintedHandoffState,
  request: RequestId,
  isDone: boolean,
  turn: StorageTurn,
): void {
  const delivery = state.deliveries.get(request)
  if (delivery === undefined) return
  state.deliveries.delete(request)
  state.deliveriesByHint.delete(delivery.hint)
  const hints = state.owners.get(delivery.owner)
  if (isDone && !delivery.isStale) {
    turn.objects.delete(delivery.partition, delivery.hint, delivery.hash)
    if (hints !== undefined) {
      hints.count = Math.max(0, hints.count - 1)
      hints.bytes = Math.max(0, hints.bytes - delivery.bytes)
      if (hints.count === 0) turn.note(`has delivered all hints for node ${delivery.owner}`)
    }
  }
  const round = hints?.round
  if (hints === undefined || round === undefined) return
  if (!isDone) round.failed++
  round.outstanding--
  if (round.outstanding === 0 && round.walk.request === 0)
    pageDelivered(state, delivery.owner, hints, round, turn)
}

// Ring and node changes, which trigger delivery to owners that are healthy again. A new incarnation does not
// know for which owners its predecessors stored hints, so it checks every possible node once.

export function ringChanged(state: HintedHandoffState, message: RingChanged, turn: StorageTurn): void {
  if (state.ring === undefined && !turn.objects.isEmpty) {
    // This includes nodes that have left the cluster, whose keys have moved to other nodes.
    for (let node = 1; node <= limits.nodesMax; node++) {
      if (node !== state.self.node) hintsOf(state, node, turn.now).isAssumed = true
    }
    const owners = Array.from({ length: limits.nodesMax }, (_, index) => index + 1)
    // One walk for all owners, so that unflushed hints are flushed only once.
    state.counting = newWalk('hints', owners, turn.now)
    countNext(state, state.counting, turn)
  }
  state.ring = message.ring
  armDelivery(state, turn)
}

export function nodesChanged(state: HintedHandoffState, message: NodesChanged, turn: StorageTurn): void {
  state.nodes = nodesById(message)
  // Deliver immediately: until a recovered owner has these writes, they are missing from its responses to
  // reads.
  armDelivery(state, turn, 1)
}

// Counts the hints that the node's earlier incarnations stored, so that the size limit holds across restarts.
// Hints stored or delivered during the count make it slightly inaccurate, until a delivery round finds no
// hints and resets it.

function countNext(state: HintedHandoffState, walk: PageWalk, turn: StorageTurn): void {
  if (isWalkDone(walk)) state.counting = undefined
  else requestPage(walk, state.self, nextRequest(state), turn, limits.hintsInFlightMax, 'shared-reads')
}

export function countPage(
  state: HintedHandoffState,
  walk: PageWalk,
  message: RowsRead,
  turn: StorageTurn,
): void {
  const hints = state.owners.get(takePage(walk, message))
  if (hints !== undefined) {
    hints.count += message.rows.length
    if (message.rows.length > 0) hints.isAssumed = false
    for (const { key, object } of message.rows) hints.bytes += key.length + object.length
  }
  countNext(state, walk, turn)
}
