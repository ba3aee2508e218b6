// Keeps transfers and syncs from bringing back a replaced cache entry. An entry that exists only in memory
// may be evicted at any time, so a node that lacks its key cannot tell whether a copy is the latest version.
//
// Invariant: such an entry is copied only from the source of a transfer to its receiver, and the receiver
// keeps it only if the source has not replaced it since. It never becomes a hint.

import { isOfCache } from '../../../base/internal-key.js'
import type { Key, NodeId } from '../../../base/units.js'
import type { Replicate } from '../../../core/protocol/write.js'
import { latestTimestamp, modeOf } from '../../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../../core/versions/object-codec.js'
import type { VnodeTurn } from '../../actor.js'
import { unreadable } from '../../storage.js'
import type { VnodeState } from '../state.js'

export function isVolatileEntry(key: Key, object: Uint8Array): boolean {
  if (!isOfCache(key)) return false
  const { volatile, replicaCount } = modeOf(object)
  return volatile && replicaCount === 1
}

/** Call this for each entry that another node sends, because an older copy may arrive after its eviction. */
export function noteForwarded({ receiving }: VnodeState, { key, hash, object }: Replicate): void {
  if (receiving === undefined || !hasValidChecksum(object, hash)) return
  const { forwarded } = receiving
  forwarded.set(key, Math.max(forwarded.get(key) ?? 0, latestTimestamp(object)))
}

/** Whether an entry that this vnode has copied from a peer may be older than one that it has evicted. */
export function mayBeReplaced({ receiving }: VnodeState, copy: Replicate, turn: VnodeTurn): boolean {
  const { key, hash, object } = copy
  // A corrupt copy is refused later, so that the walk reads it again.
  if (turn.objects.locate(key, hash) !== undefined || !hasValidChecksum(object, hash)) return false
  if (receiving === undefined || receiving.source === 0) return true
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
