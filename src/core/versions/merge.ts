// Merges two replicas' objects for a key. The merge is commutative, associative and idempotent, so replicas
// converge regardless of the order and number of merges.
//
// A sibling survives if both objects have it, or if neither the other object's clock nor its watermark
// (watermark.ts) covers it. With last-write-wins, only the sibling with the greatest (timestamp, actor,
// counter) survives, and that order respects causality. Two copies of one event can differ only in their
// replica count (mode.ts). The greater count, which has the greater encoding byte, wins.
//
// CRDT values are merged according to their type, in every bucket. Between a CRDT value and a plain value,
// the later one wins.

import { compareOrigins, mergeValues } from '../crdt/merge-values.js'
import { type DataType, isEmptied, type Origin, originAndExpiry } from '../crdt/typed-value.js'
import {
  type Conflicts,
  type Dot,
  isLastWriteWins,
  lastWriteWinsBit,
  type Sibling,
  type StoredObject,
  type VersionVector,
} from './object.js'
import { timestampSeconds } from './timestamp.js'
import { join, seen } from './vector.js'
import { watermarkOf, withWatermark } from './watermark.js'

/**
 * Merges two objects. Returns `local` itself if nothing changes, and `incoming` itself if it replaces `local`
 * entirely, so that their encoded bytes can be reused. Nearly every merge is one of these two cases.
 */
export function merge(
  local: StoredObject | undefined,
  incoming: StoredObject,
  conflicts: Conflicts,
): StoredObject {
  if (incoming.siblings[0]?.type !== undefined || local?.siblings[0]?.type !== undefined)
    return local === undefined ? incoming : mergeTyped(local, incoming, conflicts)
  if (conflicts === 'last-write-wins') return mergeLatest(local, incoming)
  if (local === undefined) return incoming
  const siblings: Sibling[] = []
  // `lost` means that a sibling of `local` is dropped or changed, and `behind` that a sibling of `incoming`
  // is outdated. `gained` means that `incoming` has a new sibling.
  let lost = false
  let behind = false
  let gained = false
  for (const sibling of local.siblings) {
    const same = withDot(incoming.siblings, sibling.dot)
    if (same !== undefined && same.encoding > sibling.encoding) {
      siblings.push(same)
      lost = true
      continue
    }
    if (same !== undefined && same.encoding < sibling.encoding) behind = true
    if (same !== undefined || !hasReplaced(incoming, sibling)) siblings.push(sibling)
    else lost = true
  }
  for (const sibling of incoming.siblings) {
    if (withDot(local.siblings, sibling.dot) !== undefined || hasReplaced(local, sibling)) continue
    siblings.push(sibling)
    gained = true
  }
  const clock = mergedClock(local, incoming, siblings)
  if (!lost && !gained && clock === local.clock) return local
  // `incoming` has seen everything, so every surviving sibling is one of its own.
  if (clock === incoming.clock && siblings.length === incoming.siblings.length && !behind) return incoming
  if (gained) siblings.sort(byDot)
  return { clock, siblings }
}

/** Whether the object has superseded a sibling that it does not hold. */
function hasReplaced(object: StoredObject, sibling: Sibling): boolean {
  if (seen(object.clock, sibling.dot)) return true
  const watermark = watermarkOf(object)
  if (sibling.stamp !== watermark || !isLastWriteWins(sibling)) return sibling.stamp < watermark
  // Of two last-write-wins versions with the same timestamp, one must survive until a write replaces it.
  return !object.siblings.some((each) => each.stamp === watermark && isLater(sibling, each))
}

function mergedClock(a: StoredObject, b: StoredObject, siblings: readonly Sibling[]): VersionVector {
  return withWatermark(join(a.clock, b.clock), siblings, Math.max(watermarkOf(a), watermarkOf(b)))
}

function mergeLatest(local: StoredObject | undefined, incoming: StoredObject): StoredObject {
  const latest = latestOf(incoming)
  if (local === undefined) return withOnly(incoming, latest)
  const mine = latestOf(local)
  const isNewer = isLater(latest, mine) || (latest.encoding > mine.encoding && !isLater(mine, latest))
  return isNewer ? withOnly(incoming, latest) : withOnly(local, mine)
}

/**
 * Merges objects of which at least one holds a CRDT value. A CRDT value supersedes its origin and all earlier
 * values, and loses to a later put. Two values with the same origin are merged. In a bucket with siblings,
 * the clock covers the superseded versions, so that a late copy cannot resurrect them.
 */
function mergeTyped(local: StoredObject, incoming: StoredObject, conflicts: Conflicts): StoredObject {
  const isLatestOnly = conflicts === 'last-write-wins'
  const wins = (object: StoredObject, latest: Sibling, other: StoredObject) =>
    isLatestOnly ? withOnly(object, latest) : withoutSeen(object, latest, other)
  const mine = contenderOf(local, incoming)
  if (mine === undefined) return wins(incoming, latestOf(incoming), local)
  const theirs = contenderOf(incoming, local)
  if (theirs === undefined) return wins(local, mine, incoming)
  const order = compareOrigins(originOf(theirs), originOf(mine)) || (theirs.type ?? 0) - (mine.type ?? 0)
  if (order !== 0) return order > 0 ? wins(incoming, theirs, local) : wins(local, mine, incoming)
  const value = mergeValues(mine.value, theirs.value)
  const latest = isLater(theirs, mine) ? theirs : mine
  const encoding = mergedEncoding(mine, theirs)
  const { dot, stamp } = latest
  const { actor, counter } = dot
  const clock = isLatestOnly
    ? [{ actor, counter, time: timestampSeconds(stamp) }]
    : mergedClock(local, incoming, [{ ...latest, encoding }])
  const isResult = (object: StoredObject, sibling: Sibling) =>
    value === sibling.value &&
    encoding === sibling.encoding &&
    !isLater(latest, sibling) &&
    (isLatestOnly || clock === object.clock)
  if (isResult(local, mine)) return isLatestOnly ? withOnly(local, mine) : local
  if (isResult(incoming, theirs)) return isLatestOnly ? withOnly(incoming, theirs) : incoming
  const type = mine.type as DataType
  const { expires } = originAndExpiry(value)
  const sibling = { dot, stamp, expires, deleted: isEmptied(type, value), encoding, value, type }
  return { clock, siblings: [sibling] }
}

/** The later version determines the conflict mode, as it does for plain values (mode.ts). */
function mergedEncoding(a: Sibling, b: Sibling): number {
  const mode = isLater(a, b) ? a.encoding : isLater(b, a) ? b.encoding : a.encoding | b.encoding
  return Math.max(a.encoding & ~lastWriteWinsBit, b.encoding & ~lastWriteWinsBit) | (mode & lastWriteWinsBit)
}

/**
 * Returns the latest sibling, ignoring puts that the other object has replaced. A retry of a put has a later
 * timestamp than its first attempt, and must not undo the operations that were applied to that attempt.
 */
function contenderOf(object: StoredObject, other: StoredObject): Sibling | undefined {
  let latest: Sibling | undefined
  for (const sibling of object.siblings) {
    const isReplaced = sibling.dot.attempt !== undefined && seen(other.clock, sibling.dot)
    if (!isReplaced && (latest === undefined || isLater(sibling, latest))) latest = sibling
  }
  return latest
}

/** Returns the object without the siblings superseded by the other one. Its latest sibling is always kept. */
function withoutSeen(object: StoredObject, latest: Sibling, other: StoredObject): StoredObject {
  const siblings = object.siblings.filter((each) => each === latest || !hasReplaced(other, each))
  const clock = mergedClock(object, other, siblings)
  if (clock === object.clock && siblings.length === object.siblings.length) return object
  return { clock, siblings }
}

/**
 * Returns a sibling's origin. An exact value is its own origin, because a single decider orders its versions
 * and the latest one wins.
 */
function originOf({ type, value, stamp, dot }: Sibling): Origin {
  const own = { stamp, actor: dot.actor, counter: dot.counter }
  if (type === undefined) return own
  const { isExact, origin } = originAndExpiry(value)
  return isExact ? own : origin
}

/** Returns the sibling with the greatest (timestamp, actor, counter). */
export function latestOf(object: StoredObject): Sibling {
  let latest = object.siblings[0] as Sibling
  for (let i = 1; i < object.siblings.length; i++) {
    const sibling = object.siblings[i] as Sibling
    if (isLater(sibling, latest)) latest = sibling
  }
  return latest
}

export function isLater(a: Sibling, b: Sibling): boolean {
  if (a.stamp !== b.stamp) return a.stamp > b.stamp
  return byDot(a, b) > 0
}

/** Reduces the object to this sibling and its event. Returns `object` itself if it already has that form. */
function withOnly(object: StoredObject, sibling: Sibling): StoredObject {
  const { clock, siblings } = object
  const { actor, counter } = sibling.dot
  if (
    siblings.length === 1 &&
    clock.length === 1 &&
    clock[0]?.actor === actor &&
    clock[0].counter === counter
  ) {
    return object
  }
  // Derive the time from the timestamp, because the clock entry may have the time of a later event.
  const time = timestampSeconds(sibling.stamp)
  return { clock: [{ actor, counter, time }], siblings: [sibling] }
}

export function byDot(a: Sibling, b: Sibling): number {
  return a.dot.actor - b.dot.actor || a.dot.counter - b.dot.counter
}

function withDot(siblings: readonly Sibling[], dot: Dot): Sibling | undefined {
  for (const sibling of siblings) {
    if (sibling.dot.counter === dot.counter && sibling.dot.actor === dot.actor) return sibling
  }
  return undefined
}
