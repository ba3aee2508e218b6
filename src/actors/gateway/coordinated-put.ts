// A put with a coordinator: only a vnode of the key's preference list may make a version that depends on what is stored
// (Dynamo 5). The gateway chooses it, sends it the put, and passes its answer to the client.
//
// It goes to the replica that answered the client's last read first, or to the first healthy node. When that coordinator is silent
// or dies, another gets the put too. These attempts have numbers, and a version of a later attempt replaces those of earlier ones:
// the put makes one version (docs/internals/coordination.md). Puts with a condition come here only while no primary is up: a
// fallback then decides alone.

import { type ErrorCode, type ErrorDetails, errorTable } from '../../base/errors.js'
import type { Incarnation, NodeId, RequestId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import {
  coordinatorSilentMs,
  isDecided,
  mayReadStale,
  needsRead,
  type PriorRead,
  type Put,
  type PutAnswered,
  type PutFailed,
  putForCoordinator,
} from '../../core/protocol/write.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { attemptsBefore, isFirstAttempt } from '../../core/versions/attempts.js'
import type { Context, Stamp } from '../../core/versions/object.js'
import { join } from '../../core/versions/vector.js'
import { nextWriteStamp } from '../../core/versions/write.js'
import { coordinatorOf, hasLost, isHealthy } from '../active-preference.js'
import { fullAmong, generationOf, nextRequest, type Turn } from '../actor.js'
import { fail, isOver, open, type RequestKind } from './open-requests.js'
import type { CoordinatedPut, GatewayState, Pending, PendingAttempt } from './state.js'

/** Coordinators that are asked for one put. */
const coordinatorsMax = 5

/** Puts that have two coordinators at a time: those of one silent node pass to the others within a few sweeps. */
const joinedMax = 64
/** The same while all nodes are slow for want of processors, where each attempt adds to their work. */
const joinedMaxOverloaded = 4

/** What the gateway did for the put before it needed a coordinator. */
interface Earlier {
  readonly read?: PriorRead
  readonly mayBeStored?: boolean
  readonly direct?: CoordinatedPut['direct']
}

export function putByCoordinator(
  state: GatewayState,
  envelope: Envelope<Put>,
  turn: Turn,
  earlier: Earlier = {},
): void {
  const put: CoordinatedPut = {
    envelope,
    begunAt: turn.now,
    stamp: stampOf(state, envelope.message, turn),
    read: earlier.read,
    direct: earlier.direct,
    mayBeStored: earlier.mayBeStored === true,
    tried: [],
    attempt: 0,
    requests: [],
  }
  tryNext(state, put, turn)
}

/** Sends the put to the next coordinator, or refuses it when there is none. */
function tryNext(state: GatewayState, put: CoordinatedPut, turn: Turn): void {
  const coordinator = nextCoordinator(state, put)
  if (coordinator === undefined) refuseUnavailable(state, put, turn)
  else attempt(state, put, coordinator, turn)
}

/** Orders last-write-wins puts of this gateway, also within a millisecond and when the clock is set back. */
function stampOf(state: GatewayState, { conflicts, context }: Put, turn: Turn): Stamp {
  if (conflicts === 'siblings') return 0
  state.lastStamp = nextWriteStamp(undefined, context, state.lastStamp, turn.wall)
  return state.lastStamp
}

/** Undefined without a ring, or when every candidate was tried. */
function nextCoordinator(state: GatewayState, put: CoordinatedPut): NodeId | undefined {
  const { ring } = state
  const { message } = put.envelope
  if (ring === undefined) return undefined
  const list = preferenceList(ring, partitionOf(ring, message.hash))
  return coordinatorOf(state, list, message.n, message.coordinator, put.tried)
}

function refuseUnavailable(state: GatewayState, put: CoordinatedPut, turn: Turn): void {
  const { n, w, hash } = put.envelope.message
  const { ring } = state
  if (ring === undefined) return refuse(put, 'unavailable', {}, turn)
  const full = fullAmong(state, preferenceList(ring, partitionOf(ring, hash)).slice(0, n))
  refuse(put, 'unavailable', { needed: w, reached: 0, of: n, ...full }, turn)
}

/** Sends the put to a coordinator. */
function attempt(state: GatewayState, put: CoordinatedPut, coordinator: NodeId, turn: Turn): void {
  const { envelope, requests, read } = put
  const { message } = envelope
  const ring = state.ring as Ring
  const partition = partitionOf(ring, message.hash)
  const primaries = preferenceList(ring, partition).slice(0, message.n)
  const fallbackFor = primaries.includes(coordinator)
    ? 0
    : (primaries.find((owner) => !isHealthy(state, owner)) ?? (primaries[0] as NodeId))
  const sent = putForCoordinator(message, {
    fallbackFor,
    priorRead: read,
    attempt: needsRead(message)
      ? undefined
      : { number: nextAttempt(state, put), begunAt: put.begunAt, stamp: put.stamp },
  })
  const request = nextRequest(state)
  requests.push(request)
  turn.send(vnodeAddress(coordinator, partition), sent, request, envelope.deadline)
  const pending: PendingAttempt = {
    type: 'attempt',
    envelope,
    put,
    coordinator,
    generation: generationOf(state, coordinator),
    wasPrimary: fallbackFor === 0,
    silentAt: turn.now + coordinatorSilentMs,
    hasSecondCoordinator: false,
  }
  open(state, request, pending, turn)
}

function nextAttempt(state: GatewayState, put: CoordinatedPut): Incarnation {
  put.attempt = put.attempt === 0 ? state.putSeries.begin(put.envelope.message.hash) : put.attempt + 1
  return put.attempt
}

/**
 * Another coordinator may get the put too. Not where the version depends on what is stored: the second coordinator could decide
 * otherwise than the first.
 */
function mayTryAgain(put: CoordinatedPut): boolean {
  return !needsRead(put.envelope.message) && put.tried.length < coordinatorsMax
}

/** Has another coordinator join each that is silent, for some puts at a time. `all`: the open requests. */
export function askSecondCoordinators(
  state: GatewayState,
  all: readonly (readonly [RequestId, Pending])[],
  turn: Turn,
): void {
  let joined = 0
  let most: number | undefined
  for (const [, pending] of all) {
    if (!isSilent(pending, turn) || isOver(pending, turn)) continue
    most ??= areHealthyLate(state, all, turn) ? joinedMaxOverloaded : joinedMax
    if (joined < most) coordinatorSilent(state, pending, turn)
    if (pending.hasSecondCoordinator) joined++
  }
}

function isSilent(pending: Pending, { now }: Turn): pending is PendingAttempt {
  return pending.type === 'attempt' && now >= pending.silentAt
}

/** True when healthy coordinators are late too. Beside a single silent node they are not. */
function areHealthyLate(
  state: GatewayState,
  all: readonly (readonly [RequestId, Pending])[],
  turn: Turn,
): boolean {
  let healthy = 0
  let silent = 0
  for (const [, pending] of all) {
    if (!isSilent(pending, turn)) continue
    if (isHealthy(state, pending.coordinator)) healthy++
    else silent++
  }
  return healthy * 8 > silent
}

/** The coordinator is silent. If it is not healthy, or has passed the put on, the next one gets it too; either may still answer. */
function coordinatorSilent(state: GatewayState, pending: PendingAttempt, turn: Turn): void {
  const { put, coordinator } = pending
  if (pending.hasSecondCoordinator || !mayTryAgain(put)) return
  if (isHealthy(state, coordinator) && !mayHavePassedOn(state, pending)) return
  if (!put.tried.includes(coordinator)) put.tried.push(coordinator)
  const next = nextCoordinator(state, put)
  if (next === undefined || !isHealthy(state, next)) return
  pending.hasSecondCoordinator = true
  put.mayBeStored = true
  attempt(state, put, next, turn)
}

/** A coordinator that is no primary any more passes the put on to one. The gateway does not know to which, nor whether that one has died. */
function mayHavePassedOn(
  { ring }: GatewayState,
  { wasPrimary, coordinator, envelope }: PendingAttempt,
): boolean {
  if (!wasPrimary || ring === undefined) return false
  const { hash, n } = envelope.message
  return !preferenceList(ring, partitionOf(ring, hash)).slice(0, n).includes(coordinator)
}

export const attemptKind: RequestKind<PendingAttempt> = {
  nodesChanged(state, request, pending, turn) {
    const { put, coordinator, generation } = pending
    if (!hasLost(state, coordinator, generation)) return
    closeAttempt(state, request, put)
    put.mayBeStored = true
    if (!put.tried.includes(coordinator)) put.tried.push(coordinator)
    if (put.requests.length > 0) return
    const next = mayTryAgain(put) ? nextCoordinator(state, put) : undefined
    if (next === undefined) fail(pending, 'coordinator-lost', { coordinator }, turn)
    else attempt(state, put, next, turn)
  },

  expired(state, { put }) {
    closeAttempts(state, put)
    return false
  },

  details: ({ coordinator }) => ({ coordinator }),
}

function closeAttempt(state: GatewayState, request: RequestId, { requests }: CoordinatedPut): void {
  state.pending.delete(request)
  requests.splice(requests.indexOf(request), 1)
  // The attempt that is left needs another coordinator beside it again, if it stays silent.
  const last = state.pending.get(requests.at(-1) ?? 0)
  if (last?.type === 'attempt') last.hasSecondCoordinator = false
}

/** The put is answered. Later answers of its coordinators are ignored. */
function closeAttempts(state: GatewayState, { requests }: CoordinatedPut): void {
  for (const request of requests) state.pending.delete(request)
  requests.length = 0
}

export function putAnswered(state: GatewayState, envelope: Envelope, message: PutAnswered, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'attempt') return
  const { put } = pending
  closeAttempts(state, put)
  if (put.attempt !== 0) state.putSeries.acknowledged(put.envelope.message.hash, put.attempt)
  // Later puts of this gateway get greater stamps.
  if (put.stamp !== 0) state.lastStamp = Math.max(state.lastStamp, message.context.stamp)
  noteUnseen(state, put.envelope.message, envelope.from.node, turn)
  // The coordinator does not count a version that the same put had stored before.
  const existed = message.existed || put.direct?.existed === true
  const context = withAttempts(message.context, put, turn)
  const isUnchanged = existed === message.existed && context === message.context
  turn.send(
    put.envelope.from as Address<'client'>,
    isUnchanged ? message : { ...message, existed, context },
    put.envelope.request,
  )
}

/** The writer's next put must also replace versions of this put that other attempts make, now or later. */
function withAttempts(context: Context, { attempt: last, envelope }: CoordinatedPut, turn: Turn): Context {
  if (isFirstAttempt(last) || envelope.message.conflicts === 'last-write-wins') return context
  const own = attemptsBefore(last + 1, Math.floor(turn.wall / 1000))
  return { clock: join(context.clock, own), stamp: context.stamp }
}

/** Where the first replica was not the coordinator, it may not have the version yet. */
export function noteUnseen(
  { ring, unseenWrites }: GatewayState,
  put: Put,
  coordinator: NodeId,
  turn: Turn,
): void {
  if (ring === undefined || !mayReadStale(put)) return
  const [first] = preferenceList(ring, partitionOf(ring, put.hash))
  if (first !== coordinator) unseenWrites.note(put.hash, 0, turn.now)
}

export function putFailed(state: GatewayState, envelope: Envelope, message: PutFailed, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'attempt') return
  const { put, coordinator } = pending
  closeAttempt(state, envelope.request, put)
  if (!put.tried.includes(coordinator)) put.tried.push(coordinator)
  if (put.requests.length > 0) return
  const mayAskNext = !isDecided(put.envelope.message) && put.tried.length < coordinatorsMax
  if (mayAskNext && concernsOneNode(message)) tryNext(state, put, turn)
  else refuse(put, message.code, message.details, turn)
}

/** The coordinator refused without effect, for a reason of its own, or is dead: another node may accept the put. */
function concernsOneNode({ code, isUnseen }: PutFailed): boolean {
  return isUnseen || code === 'unreadable' || code === 'overloaded'
}

function refuse(put: CoordinatedPut, code: ErrorCode, details: ErrorDetails, turn: Turn): void {
  const isWrong = put.mayBeStored && errorTable[code].outcome === 'refused'
  fail(put, isWrong ? 'quorum-lost' : code, details, turn)
}
