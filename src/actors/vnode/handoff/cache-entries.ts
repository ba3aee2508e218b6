// Keeps transfers and syncs from bringing back a replaced cache entry. An entry that exists only in memory
// may be evicted at any time, so a node that lacks its key cannot tell whether a copy is the latest version.
//
// Invariant: such an entry is copied only from the source of a transfer to its receiver, and the receiver
// keeps it only if the source has not replaced it since. It never becomes a hint.

import { isOfCache } from '../../../base/internal-key.js'
import type { Key, NodeId, RequestId } from '../../../base/units.js'
import type { Replicate } from '../../../core/protocol/write.js'
import { latestTimestamp, modeOf } from '../../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../../core/versions/object-codec.js'
import type { VnodeTurn } from '../../actor.js'
import { unreadable } from '../../storage.js'
import { retryPeer } from '../peer-walk.js'
import type { VnodeState } from '../state.js'
import type { Receiving } from './state.js'

/** The maximum number of forwarded keys that a transfer remembers. Reaching it costs one repeated page. */
export const forwardedKeysMax = 50_000

export function isVolatileEntry(key: Key, object: Uint8Array): boolean {
  if (!isOfCache(key)) return false
  const { volatile, replicaCount } = modeOf(object)
  return volatile && replicaCount === 1
}

/** Call this for each entry that another node sends, because an older copy may arrive after its eviction. */
export function noteForwarded(state: VnodeState, { key, hash, object }: Replicate, turn: VnodeTurn): void {
  const { receiving } = state
  if (receiving === undefined || !hasValidChecksum(object, hash)) return
  const { forwarded } = receiving
  if (forwarded.size >= forwardedKeysMax) trimForwarded(state, receiving, turn)
  forwarded.set(key, Math.max(forwarded.get(key) ?? 0, latestTimestamp(object)))
}

/**
 * A copy that is requested after a write was forwarded cannot be older than that write, so only the requests
 * in flight need the record. A sync names its keys. A page may hold any key, so it is requested again.
 */
function trimForwarded(state: VnodeState, { forwarded, walk }: Receiving, turn: VnodeTurn): void {
  const requested = new Set<Key>()
  for (const [, pending] of state.pending) if (pending.type === 'sync-object') requested.add(pending.key)
  for (const key of forwarded.keys()) if (!requested.has(key)) forwarded.delete(key)
  if (walk?.copiesPages === true && walk.request !== 0) retryPeer(state, walk, turn, 0)
}

/** Whether an entry that this vnode has copied from a peer may be older than one that it has evicted. */
export function mayBeReplaced(
  { receiving, pending }: VnodeState,
  request: RequestId,
  copy: Replicate,
  turn: VnodeTurn,
): boolean {
  const { key, hash, object } = copy
  // A corrupt copy is refused later, so that the walk reads it again.
  if (turn.objects.locate(key, hash) !== undefined || !hasValidChecksum(object, hash)) return false
  if (receiving === undefined || receiving.source === 0 || pending.get(request) === undefined) return true
  return latestTimestamp(object) < (receiving.forwarded.get(key) ?? 0)
}

/** Whether this node may keep its entry of the key only if the peer has one too. */
export function followsPeer({ receiving }: VnodeState, peer: NodeId, key: Key): boolean {
  return receiving?.source === peer && isOfCache(key)
}

/** Called if the source lacks the key. It may have evicted a later version that this node never received. */
export function dropEntry({ self }: VnodeState, key: Key, hash: number, turn: VnodeTurn): void {
  const found = turn.objects.getEncoded(key, hash)
  if (found !== undefined && found !== unreadable && isVolatileEntry(key, found))
    turn.objects.delete(self.partition, key, hash)
}
