// Lets the home's version of a key win over a later one that a joining host wrote without the home
// (seeding.ts). Copies merge by timestamp, so the host stores the home's value again with a later timestamp.
//
// Invariant: the put is conditional and keeps the value, so it can neither undo nor repeat a decision.

import { latestOf, merge } from '../../../core/versions/merge.js'
import type { Sibling, StoredObject } from '../../../core/versions/object.js'
import { encodeEntry, homeKeyOf, type KeyedObject, versionsOf } from '../../../replication/entry.js'
import type { Revision } from '../../../replication/home.js'
import type { AllParts } from '../../../replication/replicator.js'
import { withTimeout } from '../../../replication/timing.js'
import { objectOf, withoutPlaceholder, withWriters } from './entries.js'
import { homeFailed } from './obstacle.js'

/** Whether a merge with this host's copy would change the home's version, and `overrule` can prevent it. */
export function mustOverrule(copy: StoredObject, { object }: KeyedObject): boolean {
  const wins = (other: StoredObject) =>
    versionsOf(merge(copy, other, 'last-write-wins')) === versionsOf(other)
  // A counter, map or set from before its bucket became exact does not merge by timestamp.
  return withoutPlaceholder(object) !== undefined && !wins(object) && wins(objectOf(laterThan(copy, object)))
}

function laterThan(copy: StoredObject, remote: StoredObject): Sibling {
  return { ...latestOf(remote), stamp: latestOf(copy).stamp + 1 }
}

/** Does nothing if the entry no longer has this revision. */
export async function overrule(
  { home, clock, sync, nextDot, failed }: AllParts,
  copy: StoredObject,
  { key, object: remote }: KeyedObject,
  revision: Revision,
): Promise<void> {
  const name = homeKeyOf(key)
  const object = withWriters(objectOf({ ...laterThan(copy, remote), dot: nextDot() }), remote.clock, revision)
  const put = () => home.put(name, encodeEntry(key, object), revision)
  const response = await withTimeout(clock, 'a put', put).catch(homeFailed)
  if (response === 'changed') return
  failed(
    new Error("the home's values have replaced writes that this host made to an exact bucket without it"),
  )
  await sync.receive(name, response, { key, object })
}
