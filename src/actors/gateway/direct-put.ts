// A put without a coordinator: the gateway makes the version, sends it to all n replicas at once and collects their answers.
// Dynamo 6.4: where versions are timestamps, any node may coordinate. One hop to each replica and one back, not two and two.
//
// Only for last-write-wins values, while all primaries are healthy and the ring does not change. When replicas fail so that
// w copies, or dw durable ones, cannot be reached, a coordinator takes the put over (coordinated-put.ts) and makes a later version, which
// replaces this one. Otherwise the put is answered, makes no other version, and a replica that has failed gets a hint.
//
// Invariants: the stamp is greater than every stamp of this thread, and than the clock at the start of any node. A replica that holds a
// greater stamp says so and becomes the coordinator. Since 2w > n, two write quorums overlap. So among the replicas that have answered a
// put, one has stored each put of the key that was answered before this one began.

import { errorTable } from '../../base/errors.js'
import type { NodeId, RequestId } from '../../base/units.js'
import { type Address, singleAddress, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import {
  Copy,
  type Level,
  mayReadStale,
  type Put,
  type Replicated,
  type ReplicateFailed,
  StampedAnswer,
} from '../../core/protocol/write.js'
import { countBits, noteFailed, noteStored, writeVerdict } from '../../core/quorum/tally.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { withMode } from '../../core/versions/mode.js'
import type { Sibling } from '../../core/versions/object.js'
import { decodeObject, encodeFresh, hasValidChecksum } from '../../core/versions/object-codec.js'
import { stampSeconds } from '../../core/versions/stamp.js'
import { nextWriteStamp } from '../../core/versions/write.js'
import { isHealthy, nextFallback, takesWrites } from '../active-preference.js'
import { generationOf, nextRequest, type Turn } from '../actor.js'
import { putByCoordinator } from './coordinated-put.js'
import { chooseLogWriters, logWriterAnswered } from './log-writers.js'
import { isOver, open, type RequestKind } from './open-requests.js'
import { type GatewayState, PendingDirectPut, type PendingHint } from './state.js'

const nothing = Buffer.alloc(0)

function needsCoordinator(
  state: GatewayState,
  ring: Ring,
  list: readonly NodeId[],
  message: Put,
  turn: Turn,
): boolean {
  const { conflicts, n, w, pw } = message
  if (conflicts !== 'last-write-wins' || message.change === 'merge') return true
  // Where two write quorums need not overlap, gateways whose clocks differ could order two puts wrongly.
  if (2 * w <= n) return true
  if (pw > 0 || ring.change !== undefined || turn.rarely('put-coordinated') || list.length < n) return true
  for (let slot = 0; slot < n; slot++) if (!isHealthy(state, list[slot] as NodeId)) return true
  return false
}

/** Sends the put to all its replicas. False when it needs a coordinator; then nothing was done. */
export function putDirect(state: GatewayState, ring: Ring, envelope: Envelope<Put>, turn: Turn): boolean {
  const { message } = envelope
  const { key, hash, n, dw, level } = message
  const partition = partitionOf(ring, hash)
  const list = preferenceList(ring, partition)
  if (needsCoordinator(state, ring, list, message, turn)) return false
  const object = newVersion(state, message, turn)
  const { travelEnd } = turn
  // A bit for each replica that answers only when the version is at `level`, for 'disk' fsynced: dw of them. The others answer from
  // memory, and log it within 20 ms.
  const logWriters = level === 'memory' ? 0 : chooseLogWriters(state.logRotation, ring, list, n, dw, turn.now)
  const request = nextRequest(state)
  open(state, request, new PendingDirectPut(state, envelope, list, object, travelEnd, logWriters), turn)
  const durable = new Copy(key, hash, object, level)
  const others = level === 'memory' ? durable : new Copy(key, hash, object, 'memory')
  for (let slot = 0; slot < n; slot++) {
    const copy = ((logWriters >>> slot) & 1) === 1 ? durable : others
    turn.send(vnodeAddress(list[slot] as NodeId, partition), copy, request, travelEnd)
  }
  return true
}

/**
 * Looks neither at what is stored (the clock of a last-write-wins version has its own event alone) nor at the value. The value's
 * checksum becomes part of the object's: a replica refuses a value that was damaged before it came here.
 */
function newVersion(state: GatewayState, message: Put, turn: Turn): Uint8Array {
  const { change, checksum, conflicts, context, encoding, expires, hash, level, n, value } = message
  state.lastStamp = nextWriteStamp(undefined, context, state.lastStamp, turn.wall)
  const isDelete = change === 'delete'
  const sibling = {
    dot: { actor: state.actor, counter: ++state.counter },
    stamp: state.lastStamp,
    expires: isDelete ? 0 : expires,
    deleted: isDelete,
    encoding: withMode(encoding, conflicts, level === 'memory', n),
    value: isDelete ? nothing : value,
  }
  return encodeFresh(sibling, stampSeconds(state.lastStamp), hash, isDelete ? undefined : checksum)
}

/** A node has stored what it was sent: the copy of a put, a hint, or a read repair (request 0). */
export function replicated(state: GatewayState, envelope: Envelope, message: Replicated, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  if (envelope.request === 0) turn.count('readRepairs')
  if (pending?.type === 'hint') state.pending.delete(envelope.request)
  if (pending?.type !== 'direct-put') return
  const slot = slotOf(pending, envelope)
  if (slot < 0) return
  noteFound(pending, message)
  if (message.overtaken === true && !pending.answered)
    return handToCoordinator(state, envelope.request, pending, envelope.from.node, turn)
  const { level } = pending
  const isLogged = level !== 'memory' && message.level === level
  if (isLogged) logWriterAnswered(state.logRotation, envelope.from.node, turn.now)
  noteStored(pending.tally, slot, isLogged || level === 'memory')
  const put = pending.envelope.message
  if (slot === 0 && pending.answered && mayReadStale(put))
    state.unseenWrites.forget(put.hash, pending.counter)
  settle(state, envelope.request, pending, turn)
}

/** Of two replicas that answer a delete, the one with the later version before it knows whether the key existed. The other one lags. */
function noteFound(pending: PendingDirectPut, { existed = false, before = 0 }: Replicated): void {
  if (before < pending.before) return
  pending.existed = existed || (before === pending.before && pending.existed)
  pending.before = before
}

export function replicateFailed(
  state: GatewayState,
  envelope: Envelope,
  message: ReplicateFailed,
  turn: Turn,
): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type === 'hint') return hintFailed(state, envelope.request, pending, turn)
  if (pending?.type !== 'direct-put') return
  const slot = slotOf(pending, envelope)
  const mayBeStored = errorTable[message.code].outcome !== 'refused'
  if (slot >= 0) replicaFailed(state, envelope.request, pending, slot, mayBeStored, turn)
}

function slotOf({ list, tally }: PendingDirectPut, { from }: Envelope): number {
  const slot = list.indexOf(from.node)
  return slot < tally.n ? slot : -1
}

function replicaFailed(
  state: GatewayState,
  request: RequestId,
  pending: PendingDirectPut,
  slot: number,
  mayBeStored: boolean,
  turn: Turn,
): void {
  const { tally } = pending
  if (mayBeStored) pending.unsure |= 1 << slot
  if (((tally.failed >>> slot) & 1) === 1) return
  noteFailed(tally, slot)
  if (pending.answered) sendHint(state, pending, slot, turn)
  settle(state, request, pending, turn)
}

function settle(state: GatewayState, request: RequestId, pending: PendingDirectPut, turn: Turn): void {
  const { tally, level } = pending
  const all = (1 << tally.n) - 1
  const haveAllAnswered = (tally.stored | tally.failed) === all
  if (!pending.answered) {
    const verdict = writeVerdict(tally)
    const logWriterFailed = (tally.failed & ~tally.durable & pending.logWriters) !== 0
    // Every answer so far is a refusal. Whether the put had no effect is known after the last one.
    const mayBeRefused = tally.stored === 0 && pending.unsure === 0
    if (verdict === 'lost' && mayBeRefused && !haveAllAnswered) return
    if (verdict === 'lost' || (verdict === 'waiting' && logWriterFailed))
      return handToCoordinator(state, request, pending, pending.envelope.message.coordinator, turn)
    if (verdict === 'ok') answer(state, pending, level, turn)
  }
  if (pending.answered && haveAllAnswered) state.pending.delete(request)
}

function answer(state: GatewayState, pending: PendingDirectPut, level: Level, turn: Turn): void {
  const { tally, envelope, stamp, counter, existed } = pending
  const { message } = envelope
  pending.answered = true
  if ((tally.stored & 1) === 0 && mayReadStale(message))
    state.unseenWrites.note(message.hash, counter, turn.now)
  turn.send(
    envelope.from as Address<'client'>,
    new StampedAnswer({ actor: state.actor, counter, time: stampSeconds(stamp) }, stamp, {
      stored: countBits(tally.stored),
      durable: countBits(tally.durable),
      level,
      existed,
    }),
    envelope.request,
  )
  for (let slot = 0; slot < tally.n; slot++)
    if (((tally.failed >>> slot) & 1) === 1) sendHint(state, pending, slot, turn)
}

/**
 * The put cannot be answered without a coordinator. Its context carries the stamp of this version, so the coordinator's version
 * is later. `coordinator`: the replica that holds a greater stamp, if one does.
 */
function handToCoordinator(
  state: GatewayState,
  request: RequestId,
  pending: PendingDirectPut,
  coordinator: NodeId,
  turn: Turn,
): void {
  state.pending.delete(request)
  const { tally, unsure, envelope, stamp, object } = pending
  const { message } = envelope
  const unanswered = ((1 << tally.n) - 1) & ~tally.failed
  const context = { clock: message.context?.clock ?? [], stamp }
  // The caller may have changed its bytes since, so the value is taken from the version. A value that never fitted its checksum
  // goes as it came, and the coordinator refuses it.
  const isWhole = message.change === 'value' && hasValidChecksum(object, message.hash)
  const value = isWhole ? (decodeObject(object, message.hash).siblings[0] as Sibling).value : message.value
  const handed = { ...envelope, message: { ...message, coordinator, context, value } }
  const mayBeStored = (tally.stored | unsure | unanswered) !== 0
  putByCoordinator(state, handed, turn, { mayBeStored, direct: pending })
}

export const directPutKind: RequestKind<PendingDirectPut> = {
  /** A replica that is not healthy any more, or began a new life, has failed. */
  nodesChanged(state, request, pending, turn) {
    const { list, tally, nodes } = pending
    for (let slot = 0; slot < tally.n; slot++) {
      const node = list[slot] as NodeId
      const isSame = isHealthy(state, node) && generationOf(state, node) === nodes[node]?.generation
      if (isSame || ((tally.stored >>> slot) & 1) === 1) continue
      replicaFailed(state, request, pending, slot, true, turn)
      if (!state.pending.has(request)) return
    }
  },

  /** Ends also a put whose copies cannot arrive any more. */
  due(state, request, pending, turn) {
    if (isOver(pending, turn) || turn.now <= pending.travelEnd) return false
    for (let slot = 0; slot < pending.tally.n; slot++)
      if ((((pending.tally.stored | pending.tally.failed) >>> slot) & 1) === 0)
        replicaFailed(state, request, pending, slot, true, turn)
    return true
  },

  /** A replica that is still silent may never have got the version. */
  expired(state, pending, turn) {
    for (let slot = 0; slot < pending.tally.n; slot++)
      if (((pending.tally.failed >>> slot) & 1) === 0) sendHint(state, pending, slot, turn)
    return pending.answered
  },

  details: ({ tally }) => ({ needed: tally.w, stored: countBits(tally.stored), of: tally.n }),
}

// Hints of direct puts: once the client has its answer, every replica must get the version in the end (Dynamo
// 4.6). For a replica that failed or stayed silent another node keeps a hint and confirms it. When no node is left to ask, a
// replica that has the version is told to compare itself with the replica that lacks it.

function sendHint(
  state: GatewayState,
  pending: PendingDirectPut,
  slot: number,
  turn: Turn,
  tried: readonly NodeId[] = [],
): void {
  const { list, tally, object, travelEnd, envelope } = pending
  const { key, hash } = envelope.message
  if (((tally.stored >>> slot) & 1) === 1) return
  const owner = list[slot] as NodeId
  const keeper = turn.now > travelEnd ? undefined : keeperFor(state, pending, slot, tried)
  if (keeper === undefined) return wantSync(state, pending, owner, turn)
  const request = nextRequest(state)
  const generation = generationOf(state, keeper)
  open(state, request, { type: 'hint', envelope, put: pending, slot, keeper, generation, tried }, turn)
  const hint = {
    type: 'store-hint',
    owner,
    key,
    hash,
    object,
    level: 'memory',
    neededForQuorum: false,
  } as const
  turn.send(singleAddress('hinted-handoff', keeper), hint, request, travelEnd)
}

/** The next fallback, else another primary, preferably one that has the version. */
function keeperFor(
  state: GatewayState,
  { list, tally }: PendingDirectPut,
  slot: number,
  tried: readonly NodeId[],
): NodeId | undefined {
  const fallback = nextFallback(state, list, tally.n, tried)
  if (fallback !== undefined) return fallback
  const others = list.filter(
    (node, at) => at < tally.n && at !== slot && takesWrites(state, node) && !tried.includes(node),
  )
  return others.find((node) => ((tally.stored >>> list.indexOf(node)) & 1) === 1) ?? others[0]
}

function wantSync(state: GatewayState, { list, tally }: PendingDirectPut, owner: NodeId, turn: Turn): void {
  const node = list.find((each, at) => ((tally.stored >>> at) & 1) === 1 && takesWrites(state, each))
  if (node !== undefined) turn.send(singleAddress('anti-entropy', node), { type: 'writes-missed', owner })
}

/** The node does not keep the hint: the next one is asked. */
function hintFailed(state: GatewayState, request: RequestId, hint: PendingHint, turn: Turn): void {
  state.pending.delete(request)
  sendHint(state, hint.put, hint.slot, turn, [...hint.tried, hint.keeper])
}

export const hintKind: RequestKind<PendingHint> = {
  nodesChanged(state, request, hint, turn) {
    const isSame = takesWrites(state, hint.keeper) && generationOf(state, hint.keeper) === hint.generation
    if (!isSame) hintFailed(state, request, hint, turn)
  },

  /** The client has its answer, so its deadline does not count. */
  due(state, request, hint, turn) {
    if (turn.now > hint.put.travelEnd) hintFailed(state, request, hint, turn)
    return true
  },
}
