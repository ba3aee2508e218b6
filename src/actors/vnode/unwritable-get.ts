// Answers a get of an exact bucket while full disks leave fewer than w primaries that can write. The decider
// cannot make a version durable then (conditional-puts.ts), so it asks all n primaries what they have logged,
// and reports the latest of those versions. If the primaries disagree, it first pins that version: it gives
// it a timestamp of this term, and the primaries store it, in memory if need be. The gateway then retries.
//
//     decider --fetch-logged--> all n primaries
//             <--logged-fetched | fetch-failed--
//             --pin--> all n primaries               only if they disagree
//
// Invariant: the reported version wins whether or not the process survives. If it survives, w primaries have
// the version and none has a later one. If it dies, the version is the latest on any primary's disk, and
// reads consult all n primaries until they have caught up (core/quorum/tally.ts).

import { copyBytes } from '../../base/bytes.js'
import type { Millis, NodeId, RequestId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { FetchLogged, LoggedFetched, Pin } from '../../core/protocol/read.js'
import type { Put } from '../../core/protocol/write.js'
import { latestOf, merge } from '../../core/versions/merge.js'
import type { StoredObject, Timestamp } from '../../core/versions/object.js'
import { encodeObject, tryDecodeObject } from '../../core/versions/object-codec.js'
import { acceptsWrites, isAlive } from '../active-preference.js'
import type { VnodeTurn } from '../actor.js'
import { unreadable } from '../storage.js'
import { getResponse, newTombstone, renewed } from './conditional-puts.js'
import { successorFor } from './handoff/source.js'
import { addPending, type UnwritableGet } from './pending.js'
import { isIntact } from './placement.js'
import type { VnodeState } from './state.js'
import { isInTerm, noteDoubted, raiseWord, refuseAsNonDecider } from './term.js'

/** After this time, another get of the key assumes that a message was lost, and starts over. */
const lostMs: Millis = 1_000

/** Whether all primaries are alive, but too few of them have disk space for an exact write. */
export function isUnwritable(state: VnodeState, primaries: readonly NodeId[], w: number): boolean {
  if (primaries.length < w || !primaries.every((node) => isAlive(state, node))) return false
  return primaries.filter((node) => acceptsWrites(state, node)).length < w
}

/** Whether w primaries could write but for full disks. The get then waits for those that are down. */
export function awaitsRestart(state: VnodeState, primaries: readonly NodeId[], w: number): boolean {
  const count = (isAble: typeof isAlive) => primaries.filter((node) => isAble(state, node)).length
  return count(acceptsWrites) < w && count(isAlive) >= w
}

/** Makes the gateway retry after a pause. */
export function refuseForNow({ self }: VnodeState, { from, request }: Envelope, turn: VnodeTurn): void {
  const refusal = { type: 'put-failed', code: 'recovering', details: { node: self.node } } as const
  turn.send(from as Address<'gateway'>, refusal, request)
}

export function startUnwritableGet(
  state: VnodeState,
  envelope: Envelope,
  message: Put,
  primaries: readonly NodeId[],
  turn: VnodeTurn,
): void {
  const { key, hash, n } = message
  const { term, ring, self } = state
  if (term.open.has(key) || ring === undefined) return refuseForNow(state, envelope, turn)
  // Gets of one key share a query, so that none pins a version after another has reported a different one.
  for (const [request, other] of state.pending) {
    if (other.type !== 'unwritable-get' || other.message.key !== key) continue
    if (turn.now < other.askedAt + lostMs) return void other.waiting.push(envelope)
    abandonUnwritableGet(state, request, other, turn)
  }
  const request = addPending(state, {
    type: 'unwritable-get',
    message,
    waiting: [envelope],
    primaries,
    responses: new Map(),
    term: term.since,
    askedAt: turn.now,
  })
  const query = { type: 'fetch-logged', key, hash, n, epoch: ring.epoch } as const
  for (const node of primaries)
    turn.send(vnodeAddress(node, self.partition), query, request, turn.transitDeadline)
}

export function abandonUnwritableGet(
  state: VnodeState,
  request: RequestId,
  { waiting }: UnwritableGet,
  turn: VnodeTurn,
): void {
  state.pending.delete(request)
  for (const envelope of waiting) refuseForNow(state, envelope, turn)
}

/** Called when a node or the ring changes. Writes may be possible again, and would outdate the responses. */
export function abandonUnwritableGets(state: VnodeState, turn: VnodeTurn): void {
  for (const [request, pending] of state.pending)
    if (pending.type === 'unwritable-get') abandonUnwritableGet(state, request, pending, turn)
}

export function loggedFetched(
  state: VnodeState,
  { request, from }: Envelope,
  pending: UnwritableGet,
  { logged, latest, intact }: LoggedFetched,
  turn: VnodeTurn,
): void {
  const { message, responses, primaries, waiting } = pending
  const copy = logged && tryDecodeObject(copyBytes(logged), message.hash)
  if (logged !== undefined && copy === undefined) return abandonUnwritableGet(state, request, pending, turn)
  responses.set(from.node, { logged: copy, latest, intact })
  if (responses.size < primaries.length) return
  const all = [...responses.values()]
  const mayMissWrite = all.filter((each) => !each.intact).length >= message.w
  if (mayMissWrite || !isInTerm(state, pending.term, turn) || turn.now > pending.askedAt + turn.transitMsMax)
    return abandonUnwritableGet(state, request, pending, turn)
  state.pending.delete(request)
  let object: StoredObject | undefined
  for (const each of all)
    if (each.logged !== undefined) object = merge(object, each.logged, message.conflicts)
  if (isStable(state, pending, stampOf(object))) {
    const response = getResponse(message, object, turn)
    for (const each of waiting) turn.send(each.from as Address<'gateway'>, response, each.request)
    return
  }
  pinVersion(state, pending, object, turn)
  for (const each of waiting) refuseAsNonDecider(each, turn)
}

/**
 * Whether w primaries have the version with this timestamp, and none has a later one. A primary that can
 * write must be among them, because it could otherwise log a version that the pinned one has replaced.
 */
function isStable(state: VnodeState, { responses, message }: UnwritableGet, stamp: Timestamp): boolean {
  let holders = 0
  for (const [node, { logged, latest }] of responses) {
    if (latest > stamp) return false
    if (stampOf(logged) === stamp) holders++
    else if (acceptsWrites(state, node)) return false
  }
  return holders >= message.w
}

function pinVersion(
  state: VnodeState,
  { message, responses, waiting, askedAt }: UnwritableGet,
  logged: StoredObject | undefined,
  turn: VnodeTurn,
): void {
  const { key, hash } = message
  for (const { latest } of responses.values()) state.lastStamp = Math.max(state.lastStamp, latest)
  const object = encodeObject(renewed(state, message, logged ?? newTombstone(state), turn), hash)
  if (!raiseWord(state, waiting.at(-1) as Envelope, turn)) return
  // The first request that can write makes the version durable on w primaries.
  noteDoubted(state, message)
  // The pinned version need not descend from the one that this term inherited.
  state.term.inherited.delete(key)
  const copy = { type: 'pin', key, hash, object } as const
  for (const node of responses.keys())
    turn.send(vnodeAddress(node, state.self.partition), copy, 0, askedAt + turn.transitMsMax)
}

// The primaries' side of the conversation.

export function fetchLogged(
  state: VnodeState,
  envelope: Envelope,
  message: FetchLogged,
  turn: VnodeTurn,
): void {
  const { key, hash, n, epoch } = message
  const decider = envelope.from as Address<'vnode'>
  const failed = { type: 'fetch-failed', code: 'recovering' } as const
  const current = turn.objects.get(key, hash)
  const logged = turn.objects.getLogged(key, hash)
  const hasMoved = state.ring?.epoch !== epoch || state.isUnsure || successorFor(state, n) !== undefined
  if (hasMoved || current === unreadable || logged === unreadable)
    return turn.send(decider, failed, envelope.request)
  const response = {
    type: 'logged-fetched',
    logged: logged && copyBytes(logged),
    latest: stampOf(current),
    intact: isIntact(state, n),
  } as const
  turn.sendDurable(
    turn.objects.log === 'unsynced' ? 'disk' : 'memory',
    decider,
    response,
    failed,
    envelope.request,
  )
}

export function pin(
  state: VnodeState,
  { deadline }: Envelope,
  { key, hash, object }: Pin,
  turn: VnodeTurn,
): void {
  const local = turn.objects.get(key, hash)
  const pinned = tryDecodeObject(object, hash)
  if (turn.now > deadline || local === unreadable || pinned === undefined) return
  if (stampOf(pinned) > stampOf(local)) turn.objects.pin(state.self.partition, key, hash, pinned)
}

function stampOf(object: StoredObject | undefined): Timestamp {
  return object === undefined ? 0 : latestOf(object).stamp
}
