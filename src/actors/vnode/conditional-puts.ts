// Decides whether a put writes, when that depends on the stored object, and answers puts that write nothing. Only the decider of the
// partition does so (term.ts), or a fallback while no primary is up.
//
// Invariant of exact buckets: an answer rests on a version that w primaries hold, also a refusal and a read. So the next decider finds
// what clients were told. Where nothing is stored, w primaries get a tombstone first: it replaces what an earlier decider may have begun.

import { copyBytes } from '../../base/bytes.js'
import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { NodeId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Put, PutAnswered, PutFailed } from '../../core/protocol/write.js'
import { latestStamp } from '../../core/versions/encoded-object.js'
import { latestOf } from '../../core/versions/merge.js'
import { codecOf, withMode } from '../../core/versions/mode.js'
import type { StoredObject } from '../../core/versions/object.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { contextOf, liveSiblings } from '../../core/versions/read.js'
import { timestampSeconds } from '../../core/versions/timestamp.js'
import { seen } from '../../core/versions/vector.js'
import { nextWriteTimestamp } from '../../core/versions/write.js'
import { type Turn, unreadable } from '../actor.js'
import { coordinate } from './coordinate.js'
import { forwardToReceivers } from './handoff/giver.js'
import type { VnodeState } from './state.js'
import { publishIfSettled, raiseWord, refuseAsOther } from './term.js'

/** The answer to a put that writes nothing; undefined when it writes. `local`: the own copy, merged with what the gateway has read. */
export function answerWithoutWrite(
  state: VnodeState,
  message: Put,
  local: StoredObject | undefined,
  turn: Turn,
): PutAnswered | PutFailed | undefined {
  const failure = conditionFailure(state, message, local, turn)
  if (failure !== undefined || !isRead(message)) return failure
  return {
    ...readAnswer(message, local, turn),
    result: local && copyBytes(encodeObject(local, message.hash)),
  }
}

/** Of a request that leaves the stored version. */
export function readAnswer(message: Put, local: StoredObject | undefined, turn: Turn): PutAnswered {
  return {
    type: 'put-answered',
    context: local === undefined ? { clock: [], stamp: 0 } : contextOf(local),
    stored: 0,
    durable: 0,
    level: message.level,
    existed: local !== undefined && liveSiblings(local, turn.wall).length > 0,
    previous: undefined,
  }
}

export function isRead({ change, value }: Put): boolean {
  return change === 'operation' && value.length === 0
}

function failed(code: ErrorCode, details: ErrorDetails): PutFailed {
  return { type: 'put-failed', code, details }
}

function conditionFailure(
  state: VnodeState,
  message: Put,
  local: StoredObject | undefined,
  turn: Turn,
): PutFailed | undefined {
  const { condition, change, exact } = message
  // The condition is about the stored value, which this replica may lack. For an exact bucket the gateway has read enough others.
  if (!state.complete && !exact) return failed('recovering', { node: state.self.node })
  if (isVoid(message, turn)) return failed('condition-failed', { cleared: true })
  if (condition === 'unchanged' && !isUnchanged(message, local))
    return failed('condition-failed', { changed: true })
  const live = local === undefined ? [] : liveSiblings(local, turn.wall)
  if (condition === 'absent' && live.length > 0) return failed('condition-failed', { exists: true })
  const mustExist = condition === 'present' || change === 'touch'
  if (mustExist && live.length === 0) return failed('condition-failed', { exists: false })
  if (change === 'touch' && live.length > 1)
    return failed('too-many-siblings', { siblings: live.length, limit: 1 })
  return undefined
}

/**
 * The bucket was cleared since the client made the put. Nodes do not store the key any more, so each such put would find it absent, and
 * several could win.
 */
function isVoid(message: Put, turn: Turn): boolean {
  const { key, condition, change, exact } = message
  const isConcerned = condition === 'unchanged' || (exact && (condition !== 'none' || change === 'operation'))
  return isConcerned && !isRead(message) && turn.isCleared(key)
}

/** True when the stored version is that of the context. A version that was forgotten or lost meanwhile is a change as well. */
function isUnchanged({ context, conflicts }: Put, local: StoredObject | undefined): boolean {
  if (local === undefined || context === undefined) return local === context
  if (conflicts === 'last-write-wins') {
    // By its event: its stamp changes when it is written again.
    const { actor, counter } = latestOf(local).dot
    return context.clock.some((entry) => entry.actor === actor && entry.counter === counter)
  }
  if (contextOf(local).stamp !== context.stamp) return false
  return local.siblings.every(({ dot }) => seen(context.clock, dot))
}

/** Gives an answer without a new version. For an exact bucket, w primaries have what it rests on on disk first. */
export function answerFromStored(
  state: VnodeState,
  envelope: Envelope,
  message: Put,
  { local, list }: { readonly local: StoredObject | undefined; readonly list: readonly NodeId[] },
  answer: PutAnswered | PutFailed,
  turn: Turn,
): void {
  if (restsOnDisk(state, message, local, turn)) {
    if (message.exact && local !== undefined) keepCopy(state, message, local, turn)
    if (message.exact) publishIfSettled(state, turn)
    return turn.send(envelope.from as Address<'gateway'>, answer, envelope.request)
  }
  if (local === undefined) return answerAbsent(state, envelope, message, list, answer, turn)
  const isFromEarlier = isOfEarlierTerm(state, local)
  const open = state.term.open.get(message.key)
  if (!isFromEarlier && open !== undefined) {
    open.followers.push({ envelope, answer })
    return
  }
  const object = isFromEarlier ? renewed(state, message, local, turn) : local
  if (isFromEarlier && !raiseWord(state, envelope, turn)) return refuseAsOther(envelope, turn)
  coordinate(state, envelope, message, { local, object, context: contextOf(object), list, answer }, turn)
}

/** True when an answer needs no write before it: w primaries have what it rests on, or it promises nothing. */
export function restsOnDisk(
  state: VnodeState,
  message: Put,
  local: StoredObject | undefined,
  turn: Turn,
): boolean {
  if (!message.exact) return true
  if (local === undefined) return staysAbsent(state, message, turn)
  const { open, doubted } = state.term
  const isDoubted = isOfEarlierTerm(state, local) || open.has(message.key) || doubted.has(message.key)
  return !isDoubted && isAgreed(message, local)
}

/** No version of an earlier term can appear: all n primaries had nothing when the last copy had arrived. Cleared keys are not stored. */
export function staysAbsent({ term }: VnodeState, { key, priorRead }: Put, turn: Turn): boolean {
  if (turn.isCleared(key)) return true
  return priorRead?.isAgreed === true && priorRead.travelEnd - turn.travelMsMax >= term.strayUntil
}

/** Before the answer, w primaries get a tombstone. A reader gets it, too: its context names the version that is stored now. */
function answerAbsent(
  state: VnodeState,
  envelope: Envelope,
  message: Put,
  list: readonly NodeId[],
  answer: PutAnswered | PutFailed,
  turn: Turn,
): void {
  const dot = { actor: state.actor, counter: ++state.counter }
  const nothing = { dot, stamp: 0, expires: 0, deleted: true, encoding: 0, value: Buffer.alloc(0) }
  const object = renewed(state, message, { clock: [], siblings: [nothing] }, turn)
  if (!raiseWord(state, envelope, turn)) return refuseAsOther(envelope, turn)
  const told = isRead(message) ? answerWithoutWrite(state, message, object, turn) : undefined
  const context = contextOf(object)
  coordinate(
    state,
    envelope,
    message,
    { local: undefined, object, context, list, answer: told ?? answer },
    turn,
  )
}

function isOfEarlierTerm({ term }: VnodeState, local: StoredObject): boolean {
  return latestOf(local).stamp < term.since
}

/** The gateway has found this version at w primaries. */
function isAgreed({ priorRead }: Put, local: StoredObject): boolean {
  if (priorRead?.object === undefined || !priorRead.isAgreed) return false
  return latestStamp(priorRead.object) === latestOf(local).stamp
}

/** The decider must not forget what it has told. */
function keepCopy(state: VnodeState, { key, hash }: Put, local: StoredObject, turn: Turn): void {
  const own = turn.get(key, hash)
  const hasIt = own !== undefined && own !== unreadable && latestOf(own).stamp === latestOf(local).stamp
  if (hasIt) return
  turn.put(state.self.partition, key, hash, local, 'memory')
  forwardToReceivers(state, { key, hash, object: encodeObject(local, hash), level: 'memory' }, turn)
}

/**
 * The same version with a stamp of this term. An earlier decider may have made a later one that no answer rests on, and that its copies still
 * bring: it must lose. It gets the mode of this bucket as well, which may have had siblings before it was exact.
 */
function renewed(
  state: VnodeState,
  { conflicts, n, level }: Put,
  local: StoredObject,
  turn: Turn,
): StoredObject {
  const latest = latestOf(local)
  const encoding = withMode(codecOf(latest.encoding), conflicts, level === 'memory', n)
  const stamp = nextWriteTimestamp(local, undefined, state.lastStamp, turn.wall)
  state.lastStamp = stamp
  const { actor, counter } = latest.dot
  return {
    clock: [{ actor, counter, time: timestampSeconds(stamp) }],
    siblings: [{ ...latest, dot: { actor, counter }, stamp, encoding }],
  }
}
