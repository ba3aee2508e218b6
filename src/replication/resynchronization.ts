// Resynchronization. If a host was offline for so long that the others have purged deleted keys without it,
// it drops every version that the home does not have, unless that version may still be unsent. Such a
// version must have been deleted elsewhere.
//
// Versions are dropped as if this host had deleted them, so that all its replicas agree. `since` is the
// timestamp before which the home had every version of this host.

import type { Incarnation } from '../base/units.js'
import { byDot, latestOf } from '../core/versions/merge.js'
import type { Dot, Sibling, StoredObject, Timestamp } from '../core/versions/object.js'
import { timestampSeconds } from '../core/versions/timestamp.js'
import { advance } from '../core/versions/vector.js'

/**
 * Returns the object to merge with `held` in order to drop what was deleted elsewhere, or undefined if there
 * is nothing to drop. `remote` is the home's object, and `dot` returns an unused event of this host.
 */
export function withoutPurged(
  held: StoredObject,
  remote: StoredObject | undefined,
  since: Timestamp,
  dot: () => Dot,
): StoredObject | undefined {
  const isKept = (sibling: Sibling) =>
    sibling.stamp >= since || remote?.siblings.some((each) => byDot(each, sibling) === 0)
  const kept = held.siblings.filter(isKept)
  if (kept.length === held.siblings.length) return undefined
  // The clock covers the dropped siblings.
  if (kept.length > 0) return { clock: held.clock, siblings: kept }
  // If the home has an older version than this host, it has lost the newer one, and this host will restore
  // it.
  if (remote !== undefined || held.siblings.every(({ deleted }) => deleted)) return undefined
  return deletedNow(held, dot())
}

/** Returns a tombstone later than the held versions, but earlier than anything another host writes now. */
function deletedNow(held: StoredObject, dot: Dot): StoredObject {
  const latest = latestOf(held)
  const stamp = latest.stamp + 1
  const { encoding } = latest
  const tombstone: Sibling = { dot, stamp, expires: 0, deleted: true, encoding, value: new Uint8Array(0) }
  return { clock: advance(held.clock, dot, timestampSeconds(stamp)), siblings: [tombstone] }
}

/** Returns a generator of events for one run of the replicator. */
export function dotsOf(random: () => number): () => Dot {
  const actor: Incarnation = 1 + Math.floor(random() * (Number.MAX_SAFE_INTEGER - 1))
  let counter = 0
  return () => ({ actor, counter: ++counter })
}
