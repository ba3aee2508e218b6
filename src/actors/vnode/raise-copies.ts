import type { RaiseCopies } from '../../core/protocol/raise-copies.js'
import { withCopies } from '../../core/versions/mode.js'
import { type Turn, unreadable } from '../actor.js'
import type { VnodeState } from './state.js'

/**
 * Updates one object's replica count. Skipping an object is safe, because anti-entropy sends `raise-copies`
 * until none is left.
 */
export function raiseCopies(state: VnodeState, { key, hash, copies }: RaiseCopies, turn: Turn): void {
  // A transfer's receiver would miss the change, because only writes are forwarded.
  if (turn.overloaded || state.transfers.length > 0) return
  const found = turn.get(key, hash)
  if (found === undefined || found === unreadable) return
  const raised = withCopies(found, copies)
  if (raised !== found) turn.put(state.self.partition, key, hash, raised, 'memory')
}
