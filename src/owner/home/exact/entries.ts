// The contents of an exact key's entry in the home: one version, and a clock with the last event of each
// recent writer. The clock tells a host whether a put without a reliable response took effect, even after
// other hosts have replaced that version.
//
// Invariant: timestamps increase from one version of a key to the next, and the oldest writers leave the
// clock first.

import { latestOf } from '../../../core/versions/merge.js'
import { withMode } from '../../../core/versions/mode.js'
import type { Dot, Sibling, StoredObject, VersionVector } from '../../../core/versions/object.js'
import { timestampSeconds } from '../../../core/versions/timestamp.js'
import { advance, seen } from '../../../core/versions/vector.js'
import type { Revision } from '../../../replication/home.js'

/** This many writers fit into the room that an entry has beside its key and value. */
export const writersMax = 128
const writerSecondsMax = 600
/** This entry of the clock is no writer. The replicator uploads a copy without it or any writers. */
const startActor = 1
/** Every real version is later, so a placeholder never hides a value that a host has yet to upload. */
const placeholderStamp = 1

/** Returns the object that consists of this version alone. */
export function objectOf(version: Sibling): StoredObject {
  return { clock: advance([], version.dot, timestampSeconds(version.stamp)), siblings: [version] }
}

/** Returns the object to store in the home, in place of the entry with this clock and revision. */
export function withWriters(object: StoredObject, writers: VersionVector, revision: Revision): StoredObject {
  const version = latestOf(object)
  const time = timestampSeconds(version.stamp)
  const recent = writers.filter((each) => each.actor !== startActor && time - each.time <= writerSecondsMax)
  const needsRoom =
    recent.length + 1 >= writersMax && !recent.some(({ actor }) => actor === version.dot.actor)
  const oldest = needsRoom ? recent.reduce((a, b) => (b.time < a.time ? b : a)) : undefined
  const kept = recent.filter((writer) => writer !== oldest)
  const start = { actor: startActor, counter: (startOf(writers) ?? revision) + 1 }
  return { clock: advance(advance(kept, start, time), version.dot, time), siblings: [version] }
}

/** Returns the revision after which the clock has recorded all writers, or undefined for an upload. */
function startOf(writers: VersionVector): Revision | undefined {
  const start = writers.find(({ actor }) => actor === startActor)
  return start && start.counter - 1
}

/** Whether `version` is the last one that its host has stored, according to an entry's clock. */
export function wasStored({ dot }: Sibling, writers: VersionVector): boolean {
  return seen(writers, dot) && !seen(writers, { actor: dot.actor, counter: dot.counter + 1 })
}

/** Whether the clock would no longer show `version`, even if it had replaced the revision `expected`. */
export function mayBeForgotten({ stamp }: Sibling, expected: Revision, writers: VersionVector): boolean {
  if ((startOf(writers) ?? Number.POSITIVE_INFINITY) > expected) return true
  const time = timestampSeconds(stamp)
  if (writers.some((writer) => writer.time - time > writerSecondsMax)) return true
  return writers.length >= writersMax && writers.every((writer) => writer.time >= time)
}

/** Returns an object without a value. With `deleted`, it stands for an absent key, and is soon purged. */
export function placeholder(dot: Dot, deleted: boolean): StoredObject {
  const encoding = withMode(0, 'last-write-wins', false, 1)
  return objectOf({ dot, stamp: placeholderStamp, expires: 0, deleted, encoding, value: new Uint8Array(0) })
}

export function withoutPlaceholder(object: StoredObject | undefined): StoredObject | undefined {
  return object && latestOf(object).stamp > placeholderStamp ? object : undefined
}
