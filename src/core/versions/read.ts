// Computes what a read returns for an object (Dynamo 4.1, 4.4): its live values, and a context that covers
// all versions, so that a write with that context also replaces deleted and expired ones.

import type { Millis } from '../../base/units.js'
import { seriesEntry } from './attempts.js'
import { latestOf } from './merge.js'
import { codecOf } from './mode.js'
import type { Context, Sibling, StoredObject } from './object.js'
import { timestampSeconds } from './timestamp.js'
import { join } from './vector.js'

/** Returns the siblings that are neither deleted nor expired. */
export function liveSiblings(object: StoredObject, wall: Millis): readonly Sibling[] {
  const { siblings } = object
  for (const sibling of siblings)
    if (!isLive(sibling, wall)) return siblings.filter((each) => isLive(each, wall))
  return siblings
}

export function hasDeadSibling(object: StoredObject, wall: Millis): boolean {
  return liveSiblings(object, wall).length < object.siblings.length
}

/** Whether a reader would lose a value if the object kept only its latest sibling. */
export function hasUnmergedSiblings(object: StoredObject, wall: Millis): boolean {
  const latest = latestOf(object)
  return liveSiblings(object, wall).some((each) => !isLive(latest, wall) || !sameValue(each, latest))
}

export function isLive(sibling: Sibling, wall: Millis): boolean {
  return !sibling.deleted && (sibling.expires === 0 || sibling.expires > wall)
}

/**
 * Returns a reader's context. It covers tombstones and expired values too, and every retry of the puts that
 * wrote the siblings, including retries that no coordinator has started yet.
 */
export function contextOf(object: StoredObject): Context {
  let { clock } = object
  let latest = 0
  for (const { dot, stamp } of object.siblings) {
    if (stamp > latest) latest = stamp
    if (dot.attempt !== undefined) clock = join(clock, [seriesEntry(dot.attempt, timestampSeconds(stamp))])
  }
  return { clock, stamp: latest }
}

/** Returns a key's expiry, which is when its first live value expires, or 0 if none does. */
export function earliestExpiry(object: StoredObject | undefined, wall: Millis): Millis {
  if (object === undefined) return 0
  let earliest = 0
  for (const { expires } of liveSiblings(object, wall)) {
    if (expires !== 0 && (earliest === 0 || expires < earliest)) earliest = expires
  }
  return earliest
}

/** Whether two objects have the same clock and byte-identical siblings. */
export function sameObject(a: StoredObject | undefined, b: StoredObject | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  if (a.clock.length !== b.clock.length || a.siblings.length !== b.siblings.length) return false
  for (let i = 0; i < a.clock.length; i++) {
    const left = a.clock[i]
    const right = b.clock[i]
    if (left?.actor !== right?.actor || left?.counter !== right?.counter || left?.line !== right?.line) {
      return false
    }
  }
  return a.siblings.every((sibling, i) => sameSibling(sibling, b.siblings[i] as Sibling))
}

/** Whether two siblings have the same bytes and codec, so that readers cannot distinguish their values. */
export function sameValue(a: Sibling, b: Sibling): boolean {
  return codecOf(a.encoding) === codecOf(b.encoding) && Buffer.compare(a.value, b.value) === 0
}

function sameSibling(a: Sibling, b: Sibling): boolean {
  return (
    a.dot.actor === b.dot.actor &&
    a.dot.counter === b.dot.counter &&
    a.dot.line === b.dot.line &&
    a.dot.attempt === b.dot.attempt &&
    a.stamp === b.stamp &&
    a.expires === b.expires &&
    a.deleted === b.deleted &&
    a.encoding === b.encoding &&
    a.type === b.type &&
    Buffer.compare(a.value, b.value) === 0
  )
}
