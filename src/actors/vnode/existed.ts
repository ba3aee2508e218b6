// Determines whether a key had a value before a put that this node coordinates. The stored object alone does
// not show that: this node may have missed the last write, another attempt may have applied the same put, and
// while a node hangs, two deletes of one value may have different coordinators.
//
// Invariant: a delete never takes credit for another delete's tombstone, and never mistakes its own for one.

import type { Incarnation, Millis } from '../../base/units.js'
import { expiryTime, type Put } from '../../core/protocol/write.js'
import { isSamePut, isSeriesEntry } from '../../core/versions/attempts.js'
import { latestOf } from '../../core/versions/merge.js'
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
  const replaced = applied && turn.replaced.replacedBy(hash, applied.stamp, attempt.stamp)
  const noted = replaced === undefined ? undefined : replaced !== 0 && replaced !== attempt.directStamp
  const hasOthers = !live.every(isOwn)
  // This replica may have received the earlier siblings only together with the put's own version.
  return conflicts === 'siblings' ? hasOthers || noted === true : (noted ?? hasOthers)
}

/**
 * Returns the dot of a last-write-wins version, which has no field for the attempt. A delete that removes a
 * value uses its attempt as the actor, so a retry that finds the tombstone knows that the key existed.
 */
export function lastWriteDot(
  { attempt, change }: Put,
  event: Dot,
  local: StoredObject | undefined,
  wall: Millis,
): Dot {
  if (change !== 'delete' || attempt === undefined || local === undefined) return event
  return liveSiblings(local, wall).length > 0 ? { actor: attempt.number, counter: event.counter } : event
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
 * Returns the timestamp of the latest value that a replica had before the put in `copy`, or 0. It sees
 * through the versions of the put's other attempts, so that a coordinator that has missed it learns of it.
 */
export function earlierValue(
  hash: number,
  copy: StoredObject,
  local: StoredObject | undefined,
  turn: Pick<VnodeTurn, 'wall' | 'replaced'>,
): Timestamp {
  const own = latestOf(copy)
  let latest = 0
  for (const sibling of local === undefined ? [] : liveSiblings(local, turn.wall)) {
    const { dot, stamp } = sibling
    const mayBeOwn = dot.attempt === undefined ? stamp >= own.stamp : isFrom(attemptOf(own), sibling)
    const earlier = mayBeOwn ? (turn.replaced.replacedBy(hash, stamp, own.stamp) ?? 0) : stamp
    if (earlier < own.stamp) latest = Math.max(latest, earlier)
  }
  return latest
}

/** Returns the timestamp of the latest version that a coordinator has from before the put, or 0. */
export function knownUntil({ attempt }: Put, local: StoredObject | undefined): Timestamp {
  if (local === undefined || attempt === undefined) return 0
  return local.siblings.reduce(
    (latest, { stamp }) => (stamp < attempt.stamp && stamp > latest ? stamp : latest),
    0,
  )
}

/**
 * Whether a value with this timestamp, which a replica has reported, preceded a put that did not read first.
 * It must be later than `known`, the coordinator's latest version, and must not be one of the put's own.
 */
export function isMissedValue({ attempt, change }: Put, stamp: Timestamp, known: Timestamp): boolean {
  if (attempt === undefined || change !== 'value') return false
  return known < stamp && stamp < attempt.stamp && stamp !== attempt.directStamp
}

/**
 * Returns the timestamp above which a rival delete has removed this put's value. A replica with an older
 * tombstone has merely missed that value. The result of a put that depends on the stored object is final.
 */
export function rivalsAbove({ attempt, change, context }: Put, local: StoredObject | undefined): Timestamp {
  if (change !== 'delete' || attempt === undefined || local === undefined) return Number.POSITIVE_INFINITY
  return Math.max(latestOf(local).stamp, context?.stamp ?? 0)
}
