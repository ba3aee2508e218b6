// Gives a stored object the replica count of its bucket (anti-entropy/replica-count.ts). The versions do not
// change, and merging keeps the greater count (versions/merge).

import type { UpdateReplicaCount } from '../../core/protocol/replica-count.js'
import { isVolatile, replicaCountOf, withPlace, withReplicas } from '../../core/versions/mode.js'
import type { VnodeTurn } from '../actor.js'
import { currentReplicaCount } from '../current-quorums.js'
import { unreadable } from '../storage.js'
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
  const found = turn.objects.get(key, hash)
  if (found === undefined || found === unreadable) return
  const stored = replicaCountOf(found)
  // Another transition may have started since the scan.
  const n = currentReplicaCount(key, stored, copies, turn)
  const updated = n < stored ? withPlace(found, isVolatile(found), n) : withReplicas(found, n)
  if (n < stored) state.leftovers = 'unknown'
  if (updated !== found) turn.objects.put(state.self.partition, key, hash, updated, 'memory')
}
