// Determines whether a key had a value before a put that this node coordinates. The stored object alone does
// not show that: this node may have missed the last write, another attempt may have applied the same put, and
// while a node hangs, two deletes of one value may have different coordinators.
//
// Invariant: a delete never takes credit for another delete's tombstone, and never mistakes its own for one.

import type { Incarnation, Millis } from '../../base/units.js'
import { expiryTime, type Put } from '../../core/protocol/write.js'
import { isFirstAttempt, isSamePut, isSeriesEntry } from '../../core/versions/attempts.js'
import { byDot, latestOf } from '../../core/versions/merge.js'
import type { Dot, Sibling, StoredObject, Timestamp } from '../../core/versions/object.js'
import { tryDecodeObject } from '../../core/versions/object-codec.js'
import { contextOf, liveSiblings } from '../../core/versions/read.js'
import { coversEntry, join, seen } from '../../core/versions/vector.js'
import type { VnodeTurn } from '../actor.js'
import { isOvertaken } from './earlier-attempts.js'

export function existedBefore(message: Put, local: StoredObject | undefined, turn: VnodeTurn): boolean {
  if (local === undefined) return false
  const { attempt, change, conflicts, hash } = message
  const wall = expiryTime(message, turn.wall)
  const live = liveSiblings(local, wall)
  if (attempt === undefined) return live.length > 0
  const latest = latestOf(local)
  // This replica has told the gateway what the put's direct version replaced.
  if (latest.stamp === attempt.directStamp) return false
  const isOwn = (sibling: Sibling) => isFrom(attempt.number, sibling)
  const own = local.siblings.find(isOwn)
  if (change === 'delete' && live.length === 0)
    return own !== undefined && (conflicts === 'last-write-wins' || wasFirst(message, own, local, wall))
  const applied = isOvertaken(message, latest, turn) ? latest : own
  const replaced = applied && turn.replaced.replacedBy(hash, applied.stamp)
  const hadNone = replaced === 0 || replaced === attempt.directStamp
  if (change === 'delete' && conflicts === 'last-write-wins') return !hadNone
  // The first coordinator may have missed a value that its version has replaced here. The versions of the
  // put's attempts are no earlier than its timestamp.
  return !live.every(isOwn) || (replaced !== undefined && !hadNone && replaced < attempt.stamp)
}

/**
 * Returns the dot of a last-write-wins version, which has no field for the attempt. A put that creates the
 * key and a delete that removes its value use their attempt as the actor, so a retry that finds the version
 * knows whether the key existed.
 */
export function lastWriteDot(
  message: Put,
  event: Dot,
  local: StoredObject | undefined,
  turn: VnodeTurn,
): Dot {
  const { attempt, change } = message
  if (attempt === undefined) return event
  const changesExistence =
    change === 'delete'
      ? local !== undefined && liveSiblings(local, expiryTime(message, turn.wall)).length > 0
      : !existedBefore(message, local, turn)
  return changesExistence ? { actor: attempt.number, counter: event.counter } : event
}

function attemptOf({ dot }: Sibling): Incarnation {
  return dot.attempt ?? dot.actor
}

/** Whether any attempt at the same put has created the version. */
function isFrom(attempt: Incarnation, sibling: Sibling): boolean {
  return isSamePut(attemptOf(sibling), attempt)
}

/** Whether the gateway's read found a value, and no other delete came between that read and `own`. */
function wasFirst(
  { priorRead, hash, context }: Put,
  own: Sibling,
  local: StoredObject,
  wall: Millis,
): boolean {
  const read = priorRead?.object && tryDecodeObject(priorRead.object, hash)
  if (read === undefined || liveSiblings(read, wall).length === 0) return false
  const known = join(contextOf(read).clock, context?.clock ?? [])
  // The other delete's tombstone is still a sibling, or has been discarded and has left a series entry.
  return (
    local.siblings.every((each) => isFrom(attemptOf(own), each) || seen(known, each.dot)) &&
    local.clock.every((entry) => !isSeriesEntry(entry) || coversEntry(known, entry))
  )
}

/**
 * Returns the timestamp of another delete that has reached a replica before the one in `copy`. The replica
 * reports it to the coordinator. Since write quorums overlap, at most one delete is first on all of its own.
 */
export function rivalDelete(copy: StoredObject, local: StoredObject): Timestamp | undefined {
  const [incoming, stored] = [latestOf(copy), latestOf(local)]
  if (!incoming.deleted || !stored.deleted || seen(local.clock, incoming.dot)) return undefined
  return isFrom(attemptOf(incoming), stored) ? undefined : stored.stamp
}

/**
 * Returns the timestamp of a value that a replica has and that `copy` lacks, if possible the latest one
 * before the put. The replica reports it to the coordinator, which may have missed that write.
 */
export function otherValue(copy: StoredObject, local: StoredObject, wall: Millis): Timestamp | undefined {
  const own = latestOf(copy)
  let earlier: Timestamp | undefined
  let later: Timestamp | undefined
  for (const sibling of liveSiblings(local, wall)) {
    const { stamp } = sibling
    if (isFrom(attemptOf(own), sibling) || copy.siblings.some((each) => byDot(each, sibling) === 0)) continue
    if (stamp < own.stamp) earlier = Math.max(earlier ?? 0, stamp)
    else later = stamp
  }
  return earlier ?? later
}

/**
 * Whether a value with this timestamp, which a replica has reported, shows that the key existed before a put
 * that did not read first. It must be later than `known`, the coordinator's latest version. For a retry, it
 * may be the version of another attempt, which a replica reports only if that attempt has found a value.
 */
export function isMissedValue({ attempt, change }: Put, stamp: Timestamp, known: Timestamp): boolean {
  if (attempt === undefined || change !== 'value' || stamp === attempt.directStamp) return false
  return known < stamp && (stamp < attempt.stamp || !isFirstAttempt(attempt.number))
}

/**
 * Returns the timestamp above which a rival delete has removed this put's value. A replica with an older
 * tombstone has merely missed that value. The result of a put that depends on the stored object is final.
 */
export function rivalsAbove({ attempt, change, context }: Put, local: StoredObject | undefined): Timestamp {
  if (change !== 'delete' || attempt === undefined || local === undefined) return Number.POSITIVE_INFINITY
  return Math.max(latestOf(local).stamp, context?.stamp ?? 0)
}
