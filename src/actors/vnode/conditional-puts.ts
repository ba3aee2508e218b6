// Decides whether a put that depends on the stored object writes anything, and responds to puts that do not.
// Only the partition's decider does this (term.ts), or a fallback while no primary is up.
//
// Invariant for exact buckets: every response, including a refusal or a read, is based on a version that w
// primaries hold. The next decider therefore finds whatever clients were told. If nothing is stored, w
// primaries first get a tombstone, which supersedes any write that an earlier decider may have started.

import { copyBytes } from '../../base/bytes.js'
import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import {
  expiryTime,
  isInquiry,
  isRead,
  needsUnchanged,
  type Put,
  type PutFailed,
  type PutResponse,
} from '../../core/protocol/write.js'
import { latestTimestamp } from '../../core/versions/encoded-object.js'
import { isLocked } from '../../core/versions/lock-version.js'
import { latestOf } from '../../core/versions/merge.js'
import { codecOf, withMode } from '../../core/versions/mode.js'
import type { Context, StoredObject } from '../../core/versions/object.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { contextOf, liveSiblings } from '../../core/versions/read.js'
import { timestampSeconds } from '../../core/versions/timestamp.js'
import { coversEntry, seen } from '../../core/versions/vector.js'
import { nextWriteTimestamp } from '../../core/versions/write.js'
import type { VnodeTurn } from '../actor.js'
import { unreadable } from '../storage.js'
import { coordinate } from './coordinate.js'
import { forwardToReceivers } from './handoff/source.js'
import { inheritedVersion } from './inheritance.js'
import type { VnodeState } from './state.js'
import { isOfEarlierTerm, raiseWord, refuseAsNonDecider } from './term.js'

/**
 * Returns the response to a put that writes nothing, or undefined if the put does write. `local` is this
 * replica's copy merged with the gateway's read.
 */
export function responseWithoutWrite(
  state: VnodeState,
  message: Put,
  local: StoredObject | undefined,
  turn: VnodeTurn,
): PutResponse | PutFailed | undefined {
  const failure = conditionFailure(state, message, local, turn)
  if (failure !== undefined || !isRead(message)) return failure
  if (!isInquiry(message)) return getResponse(message, local, turn)
  if (turn.objects.isCleared(message.key)) return failed('condition-failed', { cleared: true })
  return { ...readResponse(message, local, turn), context: inheritedVersion(state, message.key, local) }
}

/** Builds the response to a get, which carries the object. */
export function getResponse(message: Put, local: StoredObject | undefined, turn: VnodeTurn): PutResponse {
  return {
    ...readResponse(message, local, turn),
    result: local && copyBytes(encodeObject(local, message.hash)),
  }
}

/** Builds the response to a request that leaves the stored version unchanged. */
export function readResponse(message: Put, local: StoredObject | undefined, turn: VnodeTurn): PutResponse {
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

function failed(code: ErrorCode, details: ErrorDetails): PutFailed {
  return { type: 'put-failed', code, details }
}

function conditionFailure(
  state: VnodeState,
  message: Put,
  local: StoredObject | undefined,
  turn: VnodeTurn,
): PutFailed | undefined {
  // The condition concerns the stored value, which this replica may be missing. For an exact bucket, the
  // gateway has read enough other replicas.
  if (!state.complete && !message.exact) return failed('recovering', { node: state.self.node })
  if (isLockedOut(message, local)) return failed('condition-failed', { locked: true })
  return unmetCondition(message, local, expiryTime(message, turn.wall))
}

/** Returns the refusal of a put whose own condition does not hold for the stored object. */
export function unmetCondition(
  message: Put,
  local: StoredObject | undefined,
  wall: Millis,
): PutFailed | undefined {
  const { condition, change } = message
  const live = local === undefined ? [] : liveSiblings(local, wall)
  if (condition === 'absent' && live.length > 0) return failed('condition-failed', { exists: true })
  const mustExist = condition === 'present' || change === 'touch'
  if (mustExist && live.length === 0) return failed('condition-failed', { exists: false })
  if (needsUnchanged(message) && !isUnchanged(message, local, wall))
    return failed('condition-failed', { changed: true })
  return undefined
}

/**
 * Whether a transaction has locked the key. Only a put that names the lock version may replace it. The
 * client sends any other put again once the key is unlocked (client/transactions/locked-keys.ts).
 */
function isLockedOut(message: Put, local: StoredObject | undefined): boolean {
  return isBlockedByLock(message, local) && !isRead(message)
}

export function isBlockedByLock(message: Put, local: StoredObject | undefined): boolean {
  return (
    isLocked(local) &&
    (message.condition !== 'unchanged' || !namesLatest(message.context, local as StoredObject))
  )
}

/**
 * Whether the stored version is the one that the context refers to. A version that has since been purged or
 * lost also counts as a change.
 */
function isUnchanged({ context, conflicts }: Put, local: StoredObject | undefined, wall: Millis): boolean {
  if (local === undefined || context === undefined) return local === context
  if (conflicts === 'last-write-wins') return namesLatest(context, local)
  const { dot, stamp } = latestOf(local)
  if (stamp !== context.stamp || !seen(context.clock, dot)) return false
  // A reader's context covers the dead siblings of its time, so any other one may have replaced a value that
  // was read. A writer that left siblings unread has a context for its own line, and knows only its own
  // value.
  const isOfWholeObject = coversEntry(context.clock, { actor: dot.actor, counter: dot.counter, time: 0 })
  const relevant = isOfWholeObject ? local.siblings : liveSiblings(local, wall)
  return relevant.every((sibling) => seen(context.clock, sibling.dot))
}

/** Compares the dot of a last-write-wins version, because its timestamp changes when it is rewritten. */
function namesLatest(context: Context | undefined, local: StoredObject): boolean {
  const { actor, counter } = latestOf(local).dot
  return context?.clock.some((entry) => entry.actor === actor && entry.counter === counter) === true
}

/**
 * Responds without creating a new version. For an exact bucket or an inquiry, it first ensures that a
 * write quorum has the version behind the response.
 */
export function respondFromStored(
  state: VnodeState,
  envelope: Envelope,
  message: Put,
  { local, list }: { readonly local: StoredObject | undefined; readonly list: readonly NodeId[] },
  response: PutResponse | PutFailed,
  turn: VnodeTurn,
): void {
  if (needsNoWrite(state, message, local, turn)) {
    if (message.exact && local !== undefined) keepCopy(state, message, local, turn)
    return turn.send(envelope.from as Address<'gateway'>, response, envelope.request)
  }
  const needsRenewal = local === undefined || (message.exact && isOfEarlierTerm(state, local))
  const open = state.term.open.get(message.key)
  if (!needsRenewal && open !== undefined) {
    open.followers.push({ envelope, response })
    return
  }
  const object = needsRenewal ? renewed(state, message, local ?? newTombstone(state), turn) : local
  if (needsRenewal && !raiseWord(state, envelope, turn)) return refuseAsNonDecider(envelope, turn)
  // An absent key gets a tombstone. A reader receives it, so that its context refers to the stored version.
  const readsTombstone = local === undefined && isRead(message) && !isInquiry(message)
  const ofRead = readsTombstone ? responseWithoutWrite(state, message, object, turn) : undefined
  const context = contextOf(object)
  coordinate(state, envelope, message, { local, object, context, list, response: ofRead ?? response }, turn)
}

/**
 * Whether the response can be sent without writing first, because w primaries have the version behind it or
 * because the bucket is not exact.
 */
export function needsNoWrite(
  state: VnodeState,
  message: Put,
  local: StoredObject | undefined,
  turn: VnodeTurn,
): boolean {
  if (!message.exact) return local === undefined || !isInquiry(message)
  if (local === undefined) return staysAbsent(state, message, turn)
  const { open, doubted } = state.term
  if (open.has(message.key) || doubted.has(message.key) || !isAgreed(message, local)) return false
  return !isOfEarlierTerm(state, local) || staysLatest(state, message, turn)
}

/**
 * Whether a version of an earlier term can neither be lost nor replaced by an unfinished write: all n
 * primaries had fsynced it after the last stray copy could have arrived.
 */
function staysLatest(state: VnodeState, message: Put, turn: VnodeTurn): boolean {
  const isSyncedOnAll = message.priorRead?.isSyncedOnAll === true
  return isSyncedOnAll && !isInquiry(message) && isReadAfterStrays(state, message, turn)
}

function isReadAfterStrays({ term }: VnodeState, { priorRead }: Put, turn: VnodeTurn): boolean {
  return priorRead !== undefined && priorRead.travelEnd - turn.transitMsMax >= term.strayUntil
}

/**
 * Whether no version from an earlier term can still appear: all n primaries were empty after the last stray
 * copy could have arrived. A cleared key is never stored.
 */
export function staysAbsent(state: VnodeState, message: Put, turn: VnodeTurn): boolean {
  if (turn.objects.isCleared(message.key)) return true
  return message.priorRead?.isAgreed === true && isReadAfterStrays(state, message, turn)
}

/** Returns a tombstone that still needs its timestamp and mode from `renewed`. */
export function newTombstone(state: VnodeState): StoredObject {
  const dot = { actor: state.actor, counter: ++state.counter }
  const nothing = { dot, stamp: 0, expires: 0, deleted: true, encoding: 0, value: Buffer.alloc(0) }
  return { clock: [], siblings: [nothing] }
}

/** Whether the gateway found this version on w primaries. */
function isAgreed({ priorRead }: Put, local: StoredObject): boolean {
  if (priorRead?.object === undefined || !priorRead.isAgreed) return false
  return latestTimestamp(priorRead.object) === latestOf(local).stamp
}

/** Stores the version locally, because the decider must not forget what it has reported. */
function keepCopy(state: VnodeState, { key, hash }: Put, local: StoredObject, turn: VnodeTurn): void {
  const own = turn.objects.get(key, hash)
  const hasIt = own !== undefined && own !== unreadable && latestOf(own).stamp === latestOf(local).stamp
  if (hasIt) return
  turn.objects.put(state.self.partition, key, hash, local, 'memory')
  forwardToReceivers(state, { key, hash, object: encodeObject(local, hash), level: 'memory' }, turn)
}

/**
 * Returns the same version with a timestamp from this term. An earlier decider may have created a later
 * version that was never acknowledged and whose copies are still in flight, and that version must lose. The
 * result also gets the bucket's current mode, because the bucket may have had siblings before it became
 * exact.
 */
export function renewed(
  state: VnodeState,
  { conflicts, n, level }: Put,
  local: StoredObject,
  turn: VnodeTurn,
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
