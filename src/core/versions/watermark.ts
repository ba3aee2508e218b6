// A last-write-wins version supersedes all earlier ones, but its clock does not name them. If the bucket then
// keeps siblings, an outdated copy would look concurrent, and its value would return. An object's watermark
// is therefore the timestamp of the latest last-write-wins version that it holds or has held, and a merge
// drops the versions below it.
//
// Once that version is replaced, the watermark is stored as the counter of a reserved clock entry. Earlier
// releases treat it like any other entry: they keep the greater counter, and it covers no dot.
//
// Invariant: while an object keeps siblings, no write or merge lowers its watermark.

import { originAndExpiry } from '../crdt/typed-value.js'
import {
  type ClockEntry,
  isLastWriteWins,
  type Sibling,
  type StoredObject,
  type Timestamp,
  type VersionVector,
} from './object.js'
import { timestampSeconds } from './timestamp.js'
import { join } from './vector.js'

/** Actors are random 53-bit numbers, so this one is no more likely to collide than any other. */
const watermarkActor = Number.MAX_SAFE_INTEGER - 1

export function isWatermark({ actor }: ClockEntry): boolean {
  return actor === watermarkActor
}

/** Returns the object's watermark, or 0 if it has never held a last-write-wins version. */
export function watermarkOf({ clock, siblings }: StoredObject): Timestamp {
  let watermark = clock.find(isWatermark)?.counter ?? 0
  for (const sibling of siblings)
    if (isLastWriteWins(sibling)) watermark = Math.max(watermark, supersedesUpTo(sibling))
  return watermark
}

/** A counter, map or set loses to any put that is later than its origin (merge.ts). */
function supersedesUpTo({ type, stamp, value }: Sibling): Timestamp {
  return type === undefined ? stamp : originAndExpiry(value).origin.stamp
}

/** Returns the clock for these siblings, with an entry for the watermark unless they already imply it. */
export function withWatermark(
  clock: VersionVector,
  siblings: readonly Sibling[],
  watermark: Timestamp,
): VersionVector {
  if (watermark === 0 || watermarkOf({ clock, siblings }) >= watermark) return clock
  return join(clock, [{ actor: watermarkActor, counter: watermark, time: timestampSeconds(watermark) }])
}
