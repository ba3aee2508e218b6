// Serving a peer that syncs with this vnode. Hashes come from the partition's hash tree. Listings come from
// the dispatcher, which may have to read them from the store.

import { limits } from '../../../base/limits.js'
import type { Address } from '../../../core/protocol/address.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import type { FetchHashes, FetchListing, ListingRead } from '../../../core/protocol/sync.js'
import type { VnodeTurn } from '../../actor.js'
import { addPending } from '../pending.js'
import type { VnodeState } from '../state.js'

export function fetchHashes(
  state: VnodeState,
  envelope: Envelope,
  message: FetchHashes,
  turn: VnodeTurn,
): void {
  const { level, parents, replicasMin } = message
  turn.send(
    envelope.from as Address<'vnode'>,
    { type: 'hashes-fetched', level, parents, hashes: hashesOf(state, replicasMin, level, parents, turn) },
    envelope.request,
  )
}

/** Returns the hashes of these tree nodes' children, two words each. An empty tree node has the hash 0. */
export function hashesOf(
  state: VnodeState,
  replicasMin: number,
  level: number,
  parents: readonly number[],
  turn: VnodeTurn,
): readonly number[] {
  const tree = turn.partitions.tree(state.self.partition, replicasMin)
  const hashes: number[] = []
  for (const parent of parents) {
    for (const word of tree.hashes(level, parent)) hashes.push(word)
  }
  return hashes
}

export function fetchListing(
  state: VnodeState,
  envelope: Envelope,
  message: FetchListing,
  turn: VnodeTurn,
): void {
  const request = addPending(state, { type: 'listing', envelope: envelope as Envelope<FetchListing> })
  const { after, deep, replicasMin } = message
  const leaves = new Set(message.leaves)
  const keys = message.keys && [
    ...new Set([...message.keys, ...turn.partitions.recentKeys(state.self.partition, leaves)]),
  ]
  turn.partitions.list({
    asker: state.self,
    request,
    replicasMin,
    leaves: leaves.size === 0 ? undefined : leaves,
    keys,
    after,
    limit: limits.walkRowsMax,
    deep,
    deadline: envelope.deadline,
  })
}

export function respondWithListing(
  asked: Envelope<FetchListing>,
  message: ListingRead,
  turn: VnodeTurn,
): void {
  const requester = asked.from as Address<'vnode'>
  const { type: _type, failed, ...listing } = message
  const code = asked.deadline !== 0 && turn.now > asked.deadline ? 'expired' : 'unreadable'
  if (failed) turn.send(requester, { type: 'comparison-failed', code }, asked.request)
  else turn.send(requester, { type: 'listing-fetched', ...listing }, asked.request)
}
