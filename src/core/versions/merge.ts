// Merges what two replicas hold of a key. Commutative, associative and idempotent, so replicas converge whatever the order and
// number of merges.
//
// A sibling stays when both objects have it, or when the other object's clock has not seen its event. With last-write-wins only
// the sibling with the greatest (stamp, actor, counter) stays, an order that follows causality. Two copies of one event differ
// at most in their number of copies (mode.ts); the greater number, and so the greater encoding byte, stays.
//
// Values of a data type merge by their type, in every bucket. Beside a value that a put has written, the later one stays.

import { compareOrigins, mergeValues } from '../crdt/merge-values.js'
import { type DataType, isEmptied, type Origin, originAndExpiry } from '../crdt/typed-value.js'
import type { Conflicts, Dot, Sibling, StoredObject } from './object.js'
import { timestampSeconds } from './timestamp.js'
import { join, seen } from './vector.js'

/**
 * Returns `local` itself when nothing changes, and `incoming` itself when it replaces `local` entirely, so that their encoded
 * bytes can be used again. Nearly every merge is one of the two.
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
  const clock = join(local.clock, incoming.clock)
  const siblings: Sibling[] = []
  // lost: `local` has a sibling that does not stay as it is. behind: so has `incoming`. gained: `incoming` has a new one.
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
    if (same !== undefined || !seen(incoming.clock, sibling.dot)) siblings.push(sibling)
    else lost = true
  }
  for (const sibling of incoming.siblings) {
    if (withDot(local.siblings, sibling.dot) !== undefined || seen(local.clock, sibling.dot)) continue
    siblings.push(sibling)
    gained = true
  }
  if (!lost && !gained && clock === local.clock) return local
  // `incoming` has seen everything, so every sibling that stayed is its own.
  if (clock === incoming.clock && siblings.length === incoming.siblings.length && !behind) return incoming
  if (gained) siblings.sort(byDot)
  return { clock, siblings }
}

function mergeLatest(local: StoredObject | undefined, incoming: StoredObject): StoredObject {
  const latest = latestOf(incoming)
  if (local === undefined) return withOnly(incoming, latest)
  const mine = latestOf(local)
  const isNews = isLater(latest, mine) || (latest.encoding > mine.encoding && !isLater(mine, latest))
  return isNews ? withOnly(incoming, latest) : withOnly(local, mine)
}

/**
 * A value of a data type replaces the value that it began with and all earlier ones, and gives way to a later put. Two of the same
 * origin merge. Among siblings, the clock covers what was replaced, so that no late copy brings it back.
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
  const encoding = Math.max(mine.encoding, theirs.encoding)
  const { dot, stamp } = latest
  const { actor, counter } = dot
  const clock = isLatestOnly
    ? [{ actor, counter, time: timestampSeconds(stamp) }]
    : join(local.clock, incoming.clock)
  const isResult = (object: StoredObject, sibling: Sibling) =>
    value === sibling.value &&
    encoding === sibling.encoding &&
    !isLater(latest, sibling) &&
    (isLatestOnly || clock === object.clock)
  if (isResult(local, mine)) return local
  if (isResult(incoming, theirs)) return incoming
  const type = mine.type as DataType
  const { expires } = originAndExpiry(value)
  const sibling = { dot, stamp, expires, deleted: isEmptied(type, value), encoding, value, type }
  return { clock, siblings: [sibling] }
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

/** The object without siblings that the other one has replaced. Its latest sibling stays. */
function withoutSeen(object: StoredObject, latest: Sibling, other: StoredObject): StoredObject {
  const clock = join(object.clock, other.clock)
  const siblings = object.siblings.filter((each) => each === latest || !seen(other.clock, each.dot))
  if (clock === object.clock && siblings.length === object.siblings.length) return object
  return { clock, siblings }
}

/** Exact values are versions of one node that decides, so the latest of them stays. */
function originOf({ type, value, stamp, dot }: Sibling): Origin {
  const own = { stamp, actor: dot.actor, counter: dot.counter }
  if (type === undefined) return own
  const { isExact, origin } = originAndExpiry(value)
  return isExact ? own : origin
}

/** The sibling with the greatest (stamp, actor, counter). */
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

/** The object with this sibling and its event alone; `object` itself if it is that already. */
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
  // From the stamp: the clock entry may have the time of a later event.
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
