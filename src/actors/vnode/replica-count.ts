// Raising the replica count. After a bucket's `n` has been increased, its stored objects get the new count,
// and anti-entropy then finds that the new replicas are missing them. The versions do not change, and merging
// keeps the greater count (versions/merge).

import type { RaiseReplicaCount } from '../../core/protocol/replica-count.js'
import { withReplicas } from '../../core/versions/mode.js'
import type { VnodeTurn } from '../actor.js'
import { unreadable } from '../storage.js'
import type { VnodeState } from './state.js'

/**
 * Updates one object's replica count. Skipping an object is safe, because anti-entropy sends `raise-copies`
 * until none is left.
 */
export function raiseReplicaCount(
  state: VnodeState,
  { key, hash, copies }: RaiseReplicaCount,
  turn: VnodeTurn,
): void {
  // A transfer's receiver would miss the change, because only writes are forwarded.
  if (turn.objects.overloaded || state.transfers.length > 0) return
  const found = turn.objects.get(key, hash)
  if (found === undefined || found === unreadable) return
  const raised = withReplicas(found, copies)
  if (raised !== found) turn.objects.put(state.self.partition, key, hash, raised, 'memory')
}
