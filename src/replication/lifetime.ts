// How long an entry matters. A dead entry hides the older versions of its key, which an offline host or a
// backup of the home may still have. Once those have all expired, it hides nothing.
//
// Invariant: an entry's `lastExpiry` is no earlier than the death of any version that the key has had in the
// home. Each put extends the value of the entry that it replaces. If that is unknown, so is the result.

import type { Millis } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { timestampMillis } from '../core/versions/timestamp.js'
import type { HomeEntry } from './home.js'

const never = Number.POSITIVE_INFINITY

/** Returns when the object's last value was deleted or expires, or Infinity if it has a permanent value. */
export function deathOf({ siblings }: StoredObject): Millis {
  let last = 0
  for (const { deleted, stamp, expires } of siblings) {
    if (!deleted && expires === 0) return never
    last = Math.max(last, timestampMillis(stamp), deleted ? 0 : expires)
  }
  return last
}

export function hasTombstone({ siblings }: StoredObject): boolean {
  return siblings.some(({ deleted }) => deleted)
}

/** Returns the `lastExpiry` for a put of this object. `replaced` is undefined if the key has no entry. */
export function lastExpiryOf(
  object: StoredObject,
  replaced: Pick<HomeEntry, 'lastExpiry'> | undefined,
): Millis | undefined {
  const last = Math.max(deathOf(object), replaced === undefined ? 0 : (replaced.lastExpiry ?? never))
  return last < never ? Math.ceil(last) : undefined
}

/** Returns how long the home keeps an entry after its `lastExpiry`, to allow for slow calls and clocks. */
export function graceOf(times: { readonly transitMsMax: Millis; readonly forgetAfterMs: Millis }): Millis {
  return Math.min(times.transitMsMax, times.forgetAfterMs)
}
