// Makes the new version of a put, Dynamo 4.3 and 4.4: it replaces exactly what its writer had seen.
//
// Invariants: the new clock covers every sibling and has an entry for each of their actors. It has at most
// `entriesMax` entries of coordinators and as many of series (attempts.ts), unless the siblings or recent
// replacements need more. The caller supplies an unused dot, and limits the number of siblings.

import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { byDot, latestOf } from './merge.js'
import type { Conflicts, Context, Dot, Sibling, StoredObject, Timestamp, VersionVector } from './object.js'
import { nextTimestamp } from './timestamp.js'
import { advance, coversEntry, join, prune, pruneEachKind, seen } from './vector.js'

/**
 * The object after a put. Siblings that `context` has not seen stay; without a context all stay. `local` must hold all earlier
 * writes of the dot's actor to this key, because the new clock covers them.
 */
export function write(
  local: StoredObject | undefined,
  context: Context | undefined,
  sibling: Sibling,
  conflicts: Conflicts,
  timeSeconds: number,
  entriesMax: number = limits.clockEntriesMax,
): StoredObject {
  const { actor, counter } = sibling.dot
  if (conflicts === 'last-write-wins') {
    return { clock: [{ actor, counter, time: timeSeconds }], siblings: [sibling] }
  }
  // A value of a data type has no siblings.
  const siblings = (local?.siblings ?? []).filter(
    (present) => present.type === undefined && (context === undefined || !seen(context.clock, present.dot)),
  )
  siblings.push(sibling)
  siblings.sort(byDot)
  const known = join(local?.clock ?? [], context?.clock ?? [])
  const clock = advance(known, sibling.dot, timeSeconds)
  return { clock: prunedClock(clock, local, context, siblings, timeSeconds, entriesMax), siblings }
}

/**
 * Removes the oldest entries (Dynamo 4.4), except three kinds. Entries of siblings. Entries younger than the time that a copy
 * may be under way, because a copy of a replaced version may still arrive. And entries of versions that this very write
 * replaces, here or on other nodes: a replica that misses this write still has them, and they would become siblings of the new
 * version. The next write may remove those.
 */
function prunedClock(
  clock: VersionVector,
  local: StoredObject | undefined,
  context: Context | undefined,
  siblings: readonly Sibling[],
  timeSeconds: number,
  entriesMax: number,
): VersionVector {
  if (clock.length <= entriesMax) return clock
  const present = new Set(siblings.map(({ dot }) => dot.actor))
  const kept = new Set([...present, ...(local?.siblings ?? []).map(({ dot }) => dot.actor)])
  for (const entry of context?.clock ?? []) {
    if (!coversEntry(local?.clock ?? [], entry)) kept.add(entry.actor)
  }
  const young = youngAt(timeSeconds)
  const shorter = pruneEachKind(clock, entriesMax, ({ actor, time }) => kept.has(actor) || time > young)
  return prune(shorter, limits.siblingsMax + entriesMax, ({ actor }) => present.has(actor))
}

/** A copy of a version that is covered by a later entry may still be under way. */
function youngAt(timeSeconds: number): number {
  return timeSeconds - limits.travelMsMax / 1000
}

/**
 * The context of the writer after its write: its own context and its own event, without siblings that it has not read. Cut as
 * an object's clock is.
 */
export function contextAfter(
  object: StoredObject,
  context: Context | undefined,
  own: Dot,
  entriesMax: number = limits.clockEntriesMax,
): Context {
  const { stamp } = latestOf(object)
  if (object.siblings.length === 1) return { clock: object.clock, stamp }
  const { actor, counter, line = counter } = own
  const time = object.clock.find((entry) => entry.actor === actor)?.time ?? 0
  const clock = join(context?.clock ?? [], [{ actor, counter, line, time }])
  const young = youngAt(time)
  return {
    clock: pruneEachKind(clock, entriesMax, (entry) => entry.actor === actor || entry.time > young),
    stamp,
  }
}

/** Greater than every stamp that the writer, the coordinator and the stored object have seen. */
export function nextWriteTimestamp(
  local: StoredObject | undefined,
  context: Context | undefined,
  last: Timestamp,
  wall: Millis,
): Timestamp {
  let latest = Math.max(last, context?.stamp ?? 0)
  for (const { stamp } of local?.siblings ?? []) if (stamp > latest) latest = stamp
  return nextTimestamp(latest, wall)
}
