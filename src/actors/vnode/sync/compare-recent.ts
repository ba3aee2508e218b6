// Resolves the leaves that differ without reading the partition. Replicas mostly differ in recent writes, so
// both list the keys that either of them has written recently in those leaves. Each also reports the
// remainder of every leaf: its hash without the listed keys.
//
// Invariant: a leaf counts as explained only if both remainders are equal. The replicas then differ in the
// listed keys alone, even while those keys are being written. All other leaves are listed in full.

import type { Key } from '../../../base/units.js'
import { leafOf, leavesOf } from '../../../core/merkle/tree.js'
import type { Listing } from '../../../core/protocol/sync.js'
import { hashOf, type Ring } from '../../../core/ring/ring.js'
import type { VnodeTurn } from '../../actor.js'
import type { VnodeState } from '../state.js'
import { askSyncPeer, listOwn, pause } from './requests.js'
import type { ActiveSync } from './state.js'

/** An in-flight write to another key of a leaf also makes remainders differ. The next try lists that key. */
const triesMax = 3

/** Sends this replica's recent keys to the peer, which adds its own. */
export function requestRecent(state: VnodeState, sync: ActiveSync, turn: VnodeTurn): void {
  const { replicasMin, leaves } = sync
  sync.stage = 'listing'
  sync.recentTries++
  sync.own = undefined
  sync.theirs = undefined
  const keys = turn.partitions.recentKeys(state.self.partition, new Set(leaves))
  askSyncPeer(state, sync, { type: 'fetch-listing', replicasMin, leaves, after: '', deep: false, keys }, turn)
}

/** Lists the same keys locally, in the same order, once the peer has responded. */
export function listSameKeys(state: VnodeState, sync: ActiveSync, theirs: Listing, turn: VnodeTurn): void {
  sync.askedAt = turn.now
  listOwn(state, sync, theirs.keys, turn)
}

/** Removes the explained leaves from the sync, and returns the indexes of their keys in both listings. */
export function takeExplained(ring: Ring, sync: ActiveSync, own: Listing, theirs: Listing): number[] {
  const isSame = (at: number) => {
    const word = own.remainders?.[at]
    return word !== undefined && word === theirs.remainders?.[at]
  }
  const explained = new Set(sync.leaves.filter((_, at) => isSame(2 * at) && isSame(2 * at + 1)))
  sync.leaves = sync.leaves.filter((leaf) => !explained.has(leaf))
  const leafOfKey = (key: Key) => leafOf(hashOf(ring, key), ring.partitions, leavesOf(ring.partitions))
  return own.keys.flatMap((key, at) => (explained.has(leafOfKey(key)) ? [at] : []))
}

/** Schedules a retry if writes may have interfered. Returns false if the leaves must be listed in full. */
export function retryRecent(state: VnodeState, sync: ActiveSync, turn: VnodeTurn): boolean {
  const isWritten = turn.partitions.tree(state.self.partition, sync.replicasMin).changedAt >= sync.begunAt
  if (!isWritten || sync.recentTries >= triesMax) return false
  pause(state, sync, turn)
  return true
}
