// Routes a put through a coordinator. Only a vnode on the key's preference list may create a version that
// depends on the stored object (Dynamo 5). The gateway selects that vnode, sends it the put, and relays its
// response to the client.
//
// The put goes to the replica that responded first to the client's last read, or else to the first healthy
// node, unless that one has stalled or is recovering. If the coordinator stalls (hedged-puts.ts), hangs or
// dies, the put is also sent to another. The attempts are numbered, and a later attempt's version supersedes
// those of earlier attempts, so the put still results in one version (docs/internals/coordination.md).
// The delete of a stored key goes to the first healthy node, and is not hedged (`sharesCoordinator`).
// Conditional puts take this path only while no primary is up, in which case a fallback decides alone.

import { type ErrorCode, type ErrorDetails, errorTable } from '../../base/errors.js'
import { isOfCache } from '../../base/internal-key.js'
import type { Incarnation, NodeId, RequestId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import {
  coordinatorSilentMs,
  isDecided,
  isOvertakenByClear,
  type Level,
  mayReadStale,
  needsRead,
  type PriorRead,
  type Put,
  type PutFailed,
  type PutResponse,
  putForCoordinator,
} from '../../core/protocol/write.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { attemptsBefore, isFirstAttempt } from '../../core/versions/attempts.js'
import type { Context, Timestamp } from '../../core/versions/object.js'
import { join } from '../../core/versions/vector.js'
import { nextWriteTimestamp } from '../../core/versions/write.js'
import {
  coordinatorOf,
  hasDiedOrRestarted,
  isHealthy,
  majorityNeeded,
  primariesReached,
} from '../active-preference.js'
import { fullAmong, type GatewayTurn, startCountOf } from '../actor.js'
import { hedgingPutsMax } from '../stalls.js'
import { addPending, fail, isPastDeadline, type RequestKind, sweepMs } from './pending-requests.js'
import type { CoordinatedPut, GatewayState, PendingAttempt } from './state.js'

/** The maximum number of coordinators tried for one put. */
const coordinatorsMax = 5

/** What the gateway did for the put before it needed a coordinator. */
interface PriorWork {
  readonly read?: PriorRead
  readonly mayBeStored?: boolean
  readonly direct?: CoordinatedPut['direct']
}

export function putByCoordinator(
  state: GatewayState,
  envelope: Envelope<Put>,
  turn: GatewayTurn,
  earlier: PriorWork = {},
): void {
  const { message } = envelope
  const hedgeMs = state.coordinators.hedgeMs(awaitedLevel(message)) * stallFactorOf(message)
  const mayHedge =
    canAvoidOneReplica(message) &&
    !sharesCoordinator(message, earlier.read) &&
    earlier.direct === undefined &&
    state.pending.size <= hedgingPutsMax
  const put: CoordinatedPut = {
    envelope,
    begunAt: turn.now,
    stamp: nextPutTimestamp(state, envelope.message, turn),
    mayHedge,
    aloneUntil: turn.now + (mayHedge ? Math.min(hedgeMs, coordinatorSilentMs) : coordinatorSilentMs),
    read: earlier.read,
    direct: earlier.direct,
    mayBeStored: earlier.mayBeStored === true,
    tried: [],
    isSloppy: false,
    attempt: 0,
    requests: [],
  }
  tryNext(state, put, turn)
}

/** Whether another coordinator could finish the put while the first one is paused. */
function canAvoidOneReplica(message: Put): boolean {
  return message.w < message.n && !needsRead(message)
}

/**
 * Whether all gateways must choose the same coordinator, which then tells exactly one of several concurrent
 * deletes that the key existed. Gateways differ in the stalls that they see, and in their clients' last
 * reads.
 */
function sharesCoordinator({ change }: Put, read: PriorRead | undefined): boolean {
  return change === 'delete' && read?.object !== undefined
}

/** Returns the level that the put's response waits for. */
export function awaitedLevel({ dw, level }: Put): Level {
  return dw === 0 ? 'memory' : level
}

/** A coordinator that needs another node's log gets the time to go around a stalled one itself. */
export function stallFactorOf({ dw }: Put): number {
  return dw > 1 ? 2 : 1
}

/** Returns a healthy primary that has neither stalled nor restarted recently, preferably the put's choice. */
export function responsiveCoordinator(
  state: GatewayState,
  { envelope: { message }, tried, read }: CoordinatedPut,
  turn: GatewayTurn,
  except: NodeId = 0,
): NodeId | undefined {
  const { ring, coordinators } = state
  if (ring === undefined || needsRead(message) || sharesCoordinator(message, read)) return undefined
  const list = preferenceList(ring, partitionOf(ring, message.hash))
  // Before the first response, no silence is unusual.
  const knowsUsualWait = Number.isFinite(coordinators.hedgeMs(awaitedLevel(message)))
  let first: NodeId | undefined
  let recovering: NodeId | undefined
  for (let slot = 0; slot < message.n && slot < list.length; slot++) {
    const node = list[slot] as NodeId
    if (node === except || !isHealthy(state, node) || tried.includes(node)) continue
    if (knowsUsualWait && coordinators.hasStalled(node, turn.now, stallFactorOf(message))) continue
    if (turn.logShifts.isRecovering(node)) recovering ??= node
    else if (node === message.coordinator) return node
    else first ??= node
  }
  return first ?? recovering
}

/** Sends the put to the next coordinator, or refuses it when there is none. */
function tryNext(state: GatewayState, put: CoordinatedPut, turn: GatewayTurn): void {
  // A replica that has overtaken a direct put must coordinate it, because only it knows the later timestamp.
  const isNamed = put.direct !== undefined && put.tried.length === 0
  const coordinator =
    (isNamed ? undefined : responsiveCoordinator(state, put, turn)) ?? nextCoordinator(state, put)
  if (coordinator === undefined) refuseUnavailable(state, put, turn)
  else attempt(state, put, coordinator, turn)
}

/**
 * Returns a timestamp above that of every write that any gateway has acknowledged, even within the same
 * millisecond or before the clock moved backwards. Neither a coordinator that has missed such a write nor a
 * late attempt (vnode/earlier-attempts.ts) could establish that order.
 */
function nextPutTimestamp(state: GatewayState, { context }: Put, turn: GatewayTurn): Timestamp {
  const floor = Math.max(state.lastStamp, Math.ceil(turn.latestStamp()))
  state.lastStamp = nextWriteTimestamp(undefined, context, floor, turn.wall)
  return state.lastStamp
}

/** Returns the next coordinator, or undefined if there is no ring or every candidate has been tried. */
function nextCoordinator(state: GatewayState, put: CoordinatedPut): NodeId | undefined {
  const { ring } = state
  const { message } = put.envelope
  if (ring === undefined) return undefined
  const list = preferenceList(ring, partitionOf(ring, message.hash))
  const candidates = needsPrimary(state, list, put) ? list.slice(0, message.n) : list
  const preferred = sharesCoordinator(message, put.read) ? 0 : message.coordinator
  return coordinatorOf(state, candidates, message.n, preferred, put.tried)
}

/**
 * Whether the put must wait for its primaries even if they are all slow. A fallback that coordinated it would
 * take the slot of one of them, and then miss the majority or `pw`.
 */
function needsPrimary(state: GatewayState, list: readonly NodeId[], put: CoordinatedPut): boolean {
  const { message } = put.envelope
  const { n, pw, dw } = message
  if (!put.isSloppy && majorityNeeded(state, list, message) > 0) return true
  if (pw === 0) return false
  const reached = primariesReached(state, list, n)
  return reached > 0 && Math.max(pw, dw) >= reached
}

function refuseUnavailable(state: GatewayState, put: CoordinatedPut, turn: GatewayTurn): void {
  const { n, w, hash } = put.envelope.message
  const { ring } = state
  if (ring === undefined) return refuse(state, put, 'unavailable', {}, turn)
  const full = fullAmong(state, preferenceList(ring, partitionOf(ring, hash)).slice(0, n))
  refuse(state, put, 'unavailable', { needed: w, reached: 0, of: n, ...full }, turn)
}

/** Sends the put to a coordinator. */
function attempt(state: GatewayState, put: CoordinatedPut, coordinator: NodeId, turn: GatewayTurn): void {
  const { envelope, requests, read } = put
  const { message } = envelope
  const ring = state.ring as Ring
  const partition = partitionOf(ring, message.hash)
  const primaries = preferenceList(ring, partition).slice(0, message.n)
  const fallbackFor = primaries.includes(coordinator)
    ? 0
    : (primaries.find((owner) => !isHealthy(state, owner)) ?? (primaries[0] as NodeId))
  const { aloneUntil, stamp } = put
  const directStamp = put.direct?.put.stamp ?? 0
  const sent = putForCoordinator(message, {
    fallbackFor,
    priorRead: read,
    attempt: needsRead(message)
      ? undefined
      : { number: nextAttempt(state, put), aloneUntil, stamp, directStamp },
  })
  const pending: PendingAttempt = {
    type: 'attempt',
    envelope,
    put,
    coordinator,
    startCount: startCountOf(state, coordinator),
    wasPrimary: fallbackFor === 0,
    sentAt: turn.now,
    hasSecondCoordinator: false,
  }
  const request = addPending(state, pending, turn)
  requests.push(request)
  // A put that needs every replica can be late through no fault of its coordinator.
  if (canAvoidOneReplica(message)) state.coordinators.noteAsked(coordinator, awaitedLevel(message), turn.now)
  turn.send(vnodeAddress(coordinator, partition), sent, request, envelope.deadline)
}

function nextAttempt(state: GatewayState, put: CoordinatedPut): Incarnation {
  put.attempt = put.attempt === 0 ? state.putSeries.begin(put.envelope.message.hash) : put.attempt + 1
  return put.attempt
}

/**
 * Whether the put may also be sent to another coordinator. It may not if its version depends on the stored
 * object, because the two coordinators could decide differently.
 */
function mayTryAgain(put: CoordinatedPut): boolean {
  return !needsRead(put.envelope.message) && put.tried.length < coordinatorsMax
}

/**
 * Handles an unresponsive coordinator. If it is unhealthy or may have forwarded the put, the next coordinator
 * gets the put too, and the result is true. Either of them may still respond.
 */
export function replaceIfFailed(state: GatewayState, pending: PendingAttempt, turn: GatewayTurn): boolean {
  const { put, coordinator } = pending
  if (!mayTryAgain(put) || (isHealthy(state, coordinator) && !mayHaveForwarded(state, pending))) return false
  if (!put.tried.includes(coordinator)) put.tried.push(coordinator)
  const next = nextCoordinator(state, put)
  if (next === undefined || !isHealthy(state, next)) return false
  put.mayBeStored = true
  addCoordinator(state, pending, next, turn)
  return true
}

export function addCoordinator(
  state: GatewayState,
  pending: PendingAttempt,
  next: NodeId,
  turn: GatewayTurn,
): void {
  const { put, coordinator } = pending
  if (!put.tried.includes(coordinator)) put.tried.push(coordinator)
  pending.hasSecondCoordinator = true
  attempt(state, put, next, turn)
}

/**
 * Whether the coordinator is no longer a primary, and so may have forwarded the put to one. The gateway knows
 * neither which primary that is nor whether it has died.
 */
function mayHaveForwarded(
  { ring }: GatewayState,
  { wasPrimary, coordinator, envelope }: PendingAttempt,
): boolean {
  if (!wasPrimary || ring === undefined) return false
  const { hash, n } = envelope.message
  return !preferenceList(ring, partitionOf(ring, hash)).slice(0, n).includes(coordinator)
}

export const attemptKind: RequestKind<PendingAttempt> = {
  nodesChanged(state, request, pending, turn) {
    const { put, coordinator, startCount } = pending
    if (!hasDiedOrRestarted(state, coordinator, startCount)) return
    closeAttempt(state, request, put)
    put.mayBeStored = put.isSloppy = true
    if (!put.tried.includes(coordinator)) put.tried.push(coordinator)
    if (put.requests.length > 0) return
    const next = mayTryAgain(put) ? nextCoordinator(state, put) : undefined
    if (next === undefined) refuse(state, put, 'coordinator-lost', { coordinator }, turn)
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
  // If the remaining attempt stays unresponsive, it needs a second coordinator again.
  const last = state.pending.get(requests.at(-1) ?? 0)
  if (last?.type === 'attempt') last.hasSecondCoordinator = false
}

/** Closes all attempts of a finished put, so that later responses from its coordinators are ignored. */
function closeAttempts(state: GatewayState, { requests, direct }: CoordinatedPut): void {
  for (const request of requests) state.pending.delete(request)
  if (direct !== undefined) state.pending.delete(direct.request)
  requests.length = 0
}

export function putResponse(
  state: GatewayState,
  envelope: Envelope,
  message: PutResponse,
  turn: GatewayTurn,
): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'attempt') return
  const { put, sentAt } = pending
  closeAttempts(state, put)
  const asked = put.envelope.message
  // The latency of a delete that waits out stalls says little about the usual wait.
  if (canAvoidOneReplica(asked) && !sharesCoordinator(asked, put.read))
    state.coordinators.noteWait(awaitedLevel(asked), turn.now - sentAt)
  if (put.attempt !== 0) state.putSeries.acknowledged(put.envelope.message.hash, put.attempt)
  // Later puts from this gateway must get greater timestamps.
  state.lastStamp = Math.max(state.lastStamp, message.context.stamp)
  noteUnseen(state, put.envelope.message, envelope.from.node, turn)
  // The coordinator's `existed` ignores a version that this same put stored earlier.
  const existed = message.existed || put.direct?.put.existed === true
  const context = withAttempts(message.context, put, turn)
  const isUnchanged = existed === message.existed && context === message.context
  turn.send(
    put.envelope.from as Address<'client'>,
    isUnchanged ? message : { ...message, existed, context },
    put.envelope.request,
  )
}

/**
 * Extends the context so that the writer's next put also supersedes the versions that other attempts of this
 * put have created or will create.
 */
function withAttempts(
  context: Context,
  { attempt: last, envelope }: CoordinatedPut,
  turn: GatewayTurn,
): Context {
  if (isFirstAttempt(last) || envelope.message.conflicts === 'last-write-wins') return context
  const own = attemptsBefore(last + 1, Math.floor(turn.wall / 1000))
  return { clock: join(context.clock, own), stamp: context.stamp }
}

/** Records that the first replica may not have the version yet, unless it was the coordinator. */
export function noteUnseen(
  { ring, unseenWrites }: GatewayState,
  put: Put,
  coordinator: NodeId,
  turn: GatewayTurn,
): void {
  if (ring === undefined || !mayReadStale(put)) return
  const [first] = preferenceList(ring, partitionOf(ring, put.hash))
  if (first !== coordinator) unseenWrites.note(put.hash, 0, turn.now)
}

export function putFailed(
  state: GatewayState,
  envelope: Envelope,
  message: PutFailed,
  turn: GatewayTurn,
): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'attempt') return
  const { put, coordinator } = pending
  closeAttempt(state, envelope.request, put)
  if (!put.tried.includes(coordinator)) put.tried.push(coordinator)
  if (errorTable[message.code].outcome === 'indeterminate') put.mayBeStored = true
  // An attempt that has given way to a later one shows no failure.
  const isSuperseded = message.code === 'coordinator-lost'
  if (!isSuperseded) put.isSloppy = true
  // Whatever another attempt has stored is cleared too, so the put need not wait for a hung coordinator.
  if (isOvertakenByClear(message)) put.mayBeStored ||= put.requests.length > 0
  else if (put.requests.length > 0) return
  if (message.code === 'expired' && mayReadAgain(put, turn)) return restart(state, put, turn)
  // A late attempt has found a version that it cannot order (vnode/put.ts).
  if (message.code === 'expired' && isOfCache(put.envelope.message.key) && !isPastDeadline(pending, turn))
    return putByCoordinator(state, put.envelope, turn, { mayBeStored: put.mayBeStored, direct: put.direct })
  // The replicas were stalled for so long that the coordinator's copies expired in transit.
  const haveCopiesExpired = message.code === 'quorum-lost' && turn.now > put.begunAt + turn.transitMsMax
  if ((haveCopiesExpired || (isSuperseded && put.isSloppy)) && mayTryAgain(put))
    return tryNext(state, put, turn)
  const mayAskNext = !isDecided(put.envelope.message) && put.tried.length < coordinatorsMax
  const isLastOverloaded = message.code === 'overloaded' && nextCoordinator(state, put) === undefined
  if (mayAskNext && isLocalFailure(message) && !isLastOverloaded) tryNext(state, put, turn)
  else refuse(state, put, message.code, message.details, turn)
}

/** Whether the put has had no effect and has time left, but its read grew too old during a stall. */
function mayReadAgain(
  { read, mayBeStored, envelope: { deadline } }: CoordinatedPut,
  { now }: GatewayTurn,
): boolean {
  const hasTime = deadline === 0 || now + 2 * sweepMs < deadline
  return hasTime && !mayBeStored && read !== undefined && now > read.travelEnd
}

/** Lets the next sweep start the put over. */
function restart(state: GatewayState, { envelope }: CoordinatedPut, turn: GatewayTurn): void {
  const waiting = { type: 'catch-up', envelope, resumesAt: turn.now, tries: undefined, details: {} } as const
  addPending(state, waiting, turn)
}

/**
 * Whether another node may accept the put, because this coordinator is dead or refused it for a local reason
 * without writing anything.
 */
function isLocalFailure({ code, isUnseen }: PutFailed): boolean {
  return isUnseen || code === 'unreadable' || code === 'overloaded'
}

function refuse(
  state: GatewayState,
  put: CoordinatedPut,
  code: ErrorCode,
  details: ErrorDetails,
  turn: GatewayTurn,
): void {
  closeAttempts(state, put)
  const isWrong = put.mayBeStored && errorTable[code].outcome === 'refused'
  const indeterminate = code === 'expired' ? 'deadline' : 'quorum-lost'
  fail(put, isWrong ? indeterminate : code, details, turn)
}
