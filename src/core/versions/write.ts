// Creates the new version for a put (Dynamo 4.3 and 4.4), which replaces exactly the versions that its writer
// had seen, and the dead siblings that its coordinator discards (dead-siblings.ts).
//
// Invariants: the new clock covers every sibling and has an entry for each of their actors. It has at most
// `entriesMax` coordinator entries and as many series entries (attempts.ts), unless the siblings or recent
// replacements need more. The caller supplies an unused dot, and limits the number of siblings.

import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { byDot, latestOf } from './merge.js'
import type { Conflicts, Context, Dot, Sibling, StoredObject, Timestamp, VersionVector } from './object.js'
import { contextOf } from './read.js'
import { nextTimestamp } from './timestamp.js'
import { advance, coversEntry, join, prune, pruneEachKind, seen } from './vector.js'
import { isWatermark, watermarkOf, withWatermark } from './watermark.js'

/**
 * Returns the object after a put. Siblings that `context` has not seen are kept, unless they are `discarded`.
 * `local` must hold all earlier writes to this key by the dot's actor, because the new clock covers them.
 */
export function write(
  local: StoredObject | undefined,
  context: Context | undefined,
  sibling: Sibling,
  conflicts: Conflicts,
  timeSeconds: number,
  entriesMax: number = limits.clockEntriesMax,
  discarded?: readonly Sibling[],
): StoredObject {
  const { actor, counter } = sibling.dot
  if (conflicts === 'last-write-wins') {
    return { clock: [{ actor, counter, time: timeSeconds }], siblings: [sibling] }
  }
  // A CRDT value never has siblings, so it is always replaced.
  const siblings = (local?.siblings ?? []).filter(
    (present) =>
      present.type === undefined &&
      (context === undefined || !seen(context.clock, present.dot)) &&
      !discarded?.includes(present),
  )
  siblings.push(sibling)
  siblings.sort(byDot)
  let known = join(local?.clock ?? [], context?.clock ?? [])
  // No later reader sees a discarded sibling, so this write must cover its retries.
  if (discarded !== undefined) known = contextOf({ clock: known, siblings: discarded }).clock
  const watermark = local === undefined ? 0 : watermarkOf(local)
  const clock = withWatermark(advance(known, sibling.dot, timeSeconds), siblings, watermark)
  return { clock: prunedClock(clock, local, context, siblings, timeSeconds, entriesMax), siblings }
}

/**
 * Prunes the oldest clock entries (Dynamo 4.4). Three kinds are kept:
 *
 * - Entries of current siblings, and the watermark.
 * - Entries younger than the maximum transit time, because a copy of a replaced version may still arrive.
 * - Entries of the versions that this very write replaces, here or on other nodes. A replica that misses this
 *   write still has those versions, which would otherwise become siblings of the new one. The next write may
 *   prune these entries.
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
  for (const { actor } of clock.filter(isWatermark)) present.add(actor)
  const kept = new Set([...present, ...(local?.siblings ?? []).map(({ dot }) => dot.actor)])
  for (const entry of context?.clock ?? []) {
    if (!coversEntry(local?.clock ?? [], entry)) kept.add(entry.actor)
  }
  const young = youngAt(timeSeconds)
  const shorter = pruneEachKind(clock, entriesMax, ({ actor, time }) => kept.has(actor) || time > young)
  return prune(shorter, limits.siblingsMax + entriesMax, ({ actor }) => present.has(actor))
}

/** The cutoff for young entries. Copies of versions covered by later entries may still be in flight. */
function youngAt(timeSeconds: number): number {
  return timeSeconds - limits.transitMsMax / 1000
}

/**
 * Returns the writer's context after its write: its previous context plus its own event, excluding siblings
 * that it has not read. It is pruned like an object's clock.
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

/** Returns a timestamp greater than any that the writer, the coordinator or the stored object has seen. */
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
