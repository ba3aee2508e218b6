// Gives a stored object the replica count of its bucket (anti-entropy/replica-count.ts). The versions do not
// change, and merging keeps the greater count (versions/merge).

import type { UpdateReplicaCount } from '../../core/protocol/replica-count.js'
import type { Replicate } from '../../core/protocol/write.js'
import { modeOf } from '../../core/versions/encoded-object.js'
import { isVolatile, replicaCountOf, withPlace, withReplicas } from '../../core/versions/mode.js'
import type { StoredObject } from '../../core/versions/object.js'
import { encodeObject, tryDecodeObject } from '../../core/versions/object-codec.js'
import type { VnodeTurn } from '../actor.js'
import { currentReplicaCount } from '../current-quorums.js'
import { unreadable } from '../storage.js'
import { isSweeping } from './handoff/leftovers.js'
import type { VnodeState } from './state.js'

/**
 * Updates one object's replica count. Skipping an object is safe, because anti-entropy sends `raise-copies`
 * until none is left.
 */
export function updateReplicaCount(
  state: VnodeState,
  { key, hash, copies }: UpdateReplicaCount,
  turn: VnodeTurn,
): void {
  // A transfer's receiver would miss the change, because only writes are forwarded.
  if (turn.objects.overloaded || state.transfers.length > 0) return
  // A sweep judges a leftover by its count, and deletes only the exact object that it has handed back.
  if (isSweeping(state, turn)) return
  const found = turn.objects.get(key, hash)
  if (found === undefined || found === unreadable) return
  const stored = replicaCountOf(found)
  // Another transition may have started since the scan.
  const n = currentReplicaCount(key, stored, copies, turn)
  const updated = withCount(found, n)
  if (updated === found) return
  state.leftovers = 'unknown'
  turn.objects.put(state.self.partition, key, hash, updated, 'memory')
}

/** A leftover or a hint may arrive after the scan, and anti-entropy would spread it by its old count. */
export function withCurrentCount(copy: Replicate, turn: VnodeTurn): Replicate {
  const { key, hash, object } = copy
  const changed = turn.deciders.changed.of(key)
  if (changed?.isJoint !== false || modeOf(object).replicaCount === changed.n) return copy
  const decoded = tryDecodeObject(object, hash)
  if (decoded === undefined) return copy
  return { ...copy, object: encodeObject(withCount(decoded, changed.n), hash) }
}

function withCount(object: StoredObject, n: number): StoredObject {
  return n < replicaCountOf(object) ? withPlace(object, isVolatile(object), n) : withReplicas(object, n)
}
