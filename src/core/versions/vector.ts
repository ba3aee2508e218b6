// Version vectors (Dynamo 4.4), which record the write events that a reader or replica has seen. A vector is
// a short sorted array.
//
// Invariants: entries are sorted by actor and then by line, and each (actor, line) occurs once. There is no
// entry for a line that the actor's entry without a line already covers.

import { coversRetry, isSeriesEntry } from './attempts.js'
import type { ClockEntry, Dot, VersionVector } from './object.js'

/** Whether the vector covers this event, or the attempt that created it. */
export function seen(clock: VersionVector, { actor, counter, line = counter, attempt }: Dot): boolean {
  for (const entry of clock) {
    if (entry.actor === actor) {
      if (entry.counter >= counter && (entry.line === undefined || entry.line === line)) return true
    } else if (entry.actor === attempt) {
      return true
    }
  }
  return attempt !== undefined && coversRetry(clock, attempt)
}

/** True when `a` covers every event that `b` covers. */
export function covers(a: VersionVector, b: VersionVector): boolean {
  for (const entry of b) if (!coversEntry(a, entry)) return false
  return true
}

/** True when the vector covers every event that this entry covers. */
export function coversEntry(clock: VersionVector, { actor, counter, line }: ClockEntry): boolean {
  for (const entry of clock) {
    if (entry.actor !== actor || entry.counter < counter) continue
    if (entry.line === undefined || entry.line === line) return true
  }
  return false
}

/**
 * Returns a vector that covers everything that either vector covers. If one already covers the other, that
 * same array is returned.
 */
export function join(a: VersionVector, b: VersionVector): VersionVector {
  const joined: ClockEntry[] = []
  // Bit 0: the result equals `a` so far. Bit 1: it equals `b`.
  let same = 3
  let i = 0
  let j = 0
  let full: ClockEntry | undefined
  while (i < a.length || j < b.length) {
    const [left, right] = [a[i], b[j]]
    const order = byLine(left, right)
    const newer = order !== 0 ? order : byAge(left as ClockEntry, right as ClockEntry)
    const entry = (newer <= 0 ? left : right) as ClockEntry
    if (order <= 0) i++
    if (order >= 0) j++
    if (full?.actor === entry.actor && full.counter >= entry.counter) {
      // A vector that contains this redundant entry cannot be the result.
      if (order <= 0) same &= 2
      if (order >= 0) same &= 1
      continue
    }
    if (entry.line === undefined) full = entry
    joined.push(entry)
    if (newer < 0) same &= 1
    else if (newer > 0) same &= 2
  }
  if ((same & 1) !== 0) return a
  return (same & 2) !== 0 ? b : joined
}

/** The sort order within a vector. Undefined sorts last. */
function byLine(a: ClockEntry | undefined, b: ClockEntry | undefined): number {
  if (a === undefined || b === undefined) return a === undefined ? 1 : -1
  return a.actor - b.actor || (a.line ?? 0) - (b.line ?? 0)
}

/** Sorts the later entry first. */
function byAge(a: ClockEntry, b: ClockEntry): number {
  return b.counter - a.counter || b.time - a.time
}

/** Adds this event as the latest of its actor. */
export function advance(clock: VersionVector, { actor, counter }: Dot, time: number): VersionVector {
  return join(clock, [{ actor, counter, time }])
}

/**
 * Removes the oldest entries until `entriesMax` are left, except those for which `keep` is true (Dynamo 4.4).
 * A pruned event may come back as a sibling, but no event is lost. Only the coordinator of a put prunes a
 * clock, because merges would not converge otherwise. Series entries (attempts.ts) are removed first, since
 * they matter only for the rare put that was retried.
 */
export function prune(
  clock: VersionVector,
  entriesMax: number,
  keep: (entry: ClockEntry) => boolean,
): VersionVector {
  if (clock.length <= entriesMax) return clock
  const removable = clock.filter((entry) => !keep(entry))
  removable.sort(
    (a, b) => Number(isSeriesEntry(b)) - Number(isSeriesEntry(a)) || a.time - b.time || byLine(a, b),
  )
  const removed = new Set(removable.slice(0, clock.length - entriesMax))
  return clock.filter((entry) => !removed.has(entry))
}

/** Prunes the series and non-series entries to `entriesMax` each, so that neither displaces the other. */
export function pruneEachKind(
  clock: VersionVector,
  entriesMax: number,
  keep: (entry: ClockEntry) => boolean,
): VersionVector {
  if (clock.length <= entriesMax) return clock
  const series = clock.filter(isSeriesEntry)
  const others = clock.filter((entry) => !isSeriesEntry(entry))
  return join(prune(series, entriesMax, keep), prune(others, entriesMax, keep))
}
