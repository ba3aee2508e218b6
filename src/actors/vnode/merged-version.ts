// Merging an object that was created on another host. The coordinator merges it with the stored object, and
// coordinate.ts sends the result to the replicas like any new version.
//
// Invariant: a merge creates no event. The same object can therefore be merged again, by any coordinators and
// in any order, with the same result.

import type { Put } from '../../core/protocol/write.js'
import { latestOf, merge } from '../../core/versions/merge.js'
import { conflictsOf } from '../../core/versions/mode.js'
import type { StoredObject } from '../../core/versions/object.js'
import { encodeObject, tryDecodeObject } from '../../core/versions/object-codec.js'
import { contextOf } from '../../core/versions/read.js'
import type { VnodeTurn } from '../actor.js'
import type { NewVersion } from './coordinate.js'
import type { Refusal } from './operations.js'
import type { VnodeState } from './state.js'

/** Merges the incoming object with `local`, which is this node's copy or, on a fallback, its hint. */
export function mergedVersion(
  state: VnodeState,
  { value, hash }: Put,
  local: StoredObject | undefined,
  turn: VnodeTurn,
): Pick<NewVersion, 'object' | 'context'> | Refusal {
  const incoming = tryDecodeObject(value, hash)
  if (incoming === undefined)
    return { code: 'value-invalid', details: { reason: 'not a valid object for this key' } }
  const object = mergeWith(state, local, incoming)
  const bytes = encodeObject(object, hash).length
  // This is the size that replicas accept (replicate.ts).
  const limit = Math.max(turn.objects.objectBytesMax, turn.objects.mergedBytesMax)
  if (bytes > limit) return { code: 'value-too-large', details: { bytes, limit } }
  return { object, context: contextOf(incoming) }
}

function mergeWith(state: VnodeState, local: StoredObject | undefined, incoming: StoredObject): StoredObject {
  const merged = merge(local, incoming, conflictsOf(incoming, local))
  // The other host's clock may be ahead, and later writes on this host must still win.
  state.lastStamp = Math.max(state.lastStamp, latestOf(merged).stamp)
  return merged
}
