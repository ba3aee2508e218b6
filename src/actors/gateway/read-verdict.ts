// The end of a read: enough replicas have answered, or too many cannot. A get is answered, a put goes on to its decider or coordinator.

import type { Millis, NodeId, RequestId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { isDecided, isExact, type Put } from '../../core/protocol/write.js'
import { countBits, exactVerdict, type ReadTally, readVerdict } from '../../core/quorum/tally.js'
import { partitionOf } from '../../core/ring/ring.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { hasLost, isReadable, takesWrites } from '../active-preference.js'
import type { Turn } from '../actor.js'
import { askDecider } from './ask-decider.js'
import { putByCoordinator } from './coordinated-put.js'
import { fail } from './open-requests.js'
import type { GatewayState, PendingRead } from './state.js'

export function settleRead(state: GatewayState, request: RequestId, pending: PendingRead, turn: Turn): void {
  if (pending.answered) return settleRepair(state, request, pending, turn)
  const { tally, envelope } = pending
  const verdict = isExact(envelope.message) ? exactVerdict(tally) : readVerdict(tally)
  if (verdict === 'waiting' || (verdict === 'enough' && mayBeNowhere(state, pending, turn))) return
  if (mustHearOthers(state, pending)) return
  if (verdict === 'enough' || maySufficeForPut(pending)) conclude(state, pending, turn)
  else failUnavailable(pending, turn)
  // A failed read repairs too. Otherwise a damaged copy would fail every later read of all replicas.
  pending.answered = true
  pending.restDue = turn.now + repairWaitMs
  settleRepair(state, request, pending, turn)
}

/**
 * An exact get has found nothing so far. It waits a little for all n replicas: when none of them has the key, the decider need not write
 * before it answers (vnode/conditional-puts.ts).
 */
function mayBeNowhere(state: GatewayState, pending: PendingRead, turn: Turn): boolean {
  const { choice, envelope, object, tally, replicas, hasHints, restDue } = pending
  if (choice === undefined || envelope.message.type !== 'get' || object !== undefined) return false
  if (hasHints || turn.now >= restDue) return false
  return (
    tally.complete !== (1 << tally.n) - 1 &&
    replicas.every((node, slot) => ((tally.complete >>> slot) & 1) === 1 || isOpen(state, tally, node, slot))
  )
}

function isOpen(state: GatewayState, { incomplete, failed }: ReadTally, node: NodeId, slot: number): boolean {
  return (((incomplete | failed) >>> slot) & 1) === 0 && isReadable(state, node)
}

/**
 * A condition must be judged with the last write. With fewer than r answers that lack no hint, that write may be on the other primaries
 * alone. So the gateway waits for them, also when it suspects them, unless their threads stand still.
 */
export function mustHearOthers(state: GatewayState, pending: PendingRead): boolean {
  const { choice, envelope, tally, replicas, generations, refused } = pending
  if (choice === undefined || isExact(envelope.message)) return false
  if (countBits(tally.complete & ~tally.mayLackHints) >= tally.r) return false
  const heard = tally.primariesAnswered | refused
  return replicas.some(
    (node, slot) =>
      ((heard >>> slot) & 1) === 0 &&
      !hasLost(state, node, generations[slot] as number) &&
      state.nodes[node]?.state !== 'slow',
  )
}

/** A put goes on with fewer answers than wanted: its coordinator refuses it if that is not enough. */
function maySufficeForPut({ envelope, tally }: PendingRead): boolean {
  const { message } = envelope
  if (message.type !== 'put' || message.exact) return false
  return !isDecided(message) || tally.primariesAnswered !== 0 || tally.hintsFound !== 0
}

function conclude(state: GatewayState, pending: PendingRead, turn: Turn): void {
  const { envelope, object, fastest, travelEnd, choice } = pending
  const { message } = envelope
  if (message.type === 'get' && choice === undefined) {
    const client = envelope.from as Address<'client'>
    return turn.send(client, { type: 'get-answered', object, fastest }, envelope.request)
  }
  const encoded = object === undefined ? undefined : encodeObject(object, message.hash)
  if (choice !== undefined) return askDecider(state, pending, encoded, turn)
  const read = { object: encoded, travelEnd, term: 0, isAgreed: false }
  putByCoordinator(state, envelope as Envelope<Put>, turn, { read })
}

function failUnavailable(pending: PendingRead, turn: Turn): void {
  const { r, incomplete } = pending.tally
  const details = {
    needed: r,
    reached: reachedOf(pending),
    incomplete: countBits(incomplete),
    of: pending.replicas.length,
  }
  fail(pending, 'unavailable', details, turn)
}

/** Nodes that answered or still may. The verdict can be certain before all have answered. A fallback counts once. */
function reachedOf({ tally, hintReads }: PendingRead): number {
  const { n, primariesLost, incomplete, primariesAnswered } = tally
  const primaries = n - countBits(primariesLost | (incomplete & primariesAnswered))
  const fallbacks = hintReads.filter(({ answered, hasHint }) => hasHint || !answered).map(({ node }) => node)
  return primaries + Math.min(countBits(primariesLost), new Set(fallbacks).size)
}

// Read repair, Dynamo 5: after its answer a read waits a little for the other replicas, merges all answers, and sends the result
// to each replica that lacks some of it. `replicate` merges, so a late or repeated repair changes nothing.
//
// Best effort, bounded in time and number. Keys that are never read are left to anti-entropy.

/** How long a read waits for the replicas that its answer did not need. */
const repairWaitMs: Millis = 100
/** With more open requests than this, an answered read does not wait. */
const openMax = 4_096

function settleRepair(state: GatewayState, request: RequestId, pending: PendingRead, turn: Turn): void {
  const { n, complete, incomplete, failed } = pending.tally
  const all = (1 << n) - 1
  if ((complete | incomplete | failed) !== all && state.pending.size <= openMax) return
  endRead(state, request, pending, turn)
}

/** Closes the read, and repairs the replicas that it found stale. */
export function endRead(state: GatewayState, request: RequestId, pending: PendingRead, turn: Turn): void {
  state.pending.delete(request)
  const { object, replicas, answers, tally, envelope, differ, damaged } = pending
  const { ring } = state
  if (!differ || object === undefined || ring === undefined) return
  const { key, hash } = envelope.message
  const encoded = encodeObject(object, hash)
  const partition = partitionOf(ring, hash)
  // A replica with a damaged copy has failed to answer, and can store the good copy.
  const reached = tally.complete | tally.incomplete | damaged
  for (let slot = 0; slot < replicas.length; slot++) {
    const node = replicas[slot] as NodeId
    if (((reached >>> slot) & 1) === 0 || !takesWrites(state, node)) continue
    const answer = ((damaged >>> slot) & 1) === 1 ? undefined : answers[slot]
    if (answer !== undefined && Buffer.compare(answer, encoded) === 0) continue
    const copy = { type: 'replicate', key, hash, object: encoded, level: 'memory' } as const
    turn.send(vnodeAddress(node, partition), copy, 0, pending.travelEnd)
  }
}
