// The one rule for which nodes hold a key: the first n nodes of its preference list, where n is the current n
// of its bucket. Forwarding, relaying, fetching, dropping and handing back all follow it.
//
// Invariant: the rule agrees with the gateways, which read the same tables (actors/current-quorums.ts).

import { limits } from '../../base/limits.js'
import type { Key, NodeId } from '../../base/units.js'
import { preferenceAfter } from '../../core/ring/preference.js'
import type { VnodeTurn } from '../actor.js'
import type { Deciders } from '../deciders.js'
import { isAmong, type VnodeState } from './state.js'

/**
 * Returns how many nodes hold the key. `carried` is the n in the request or object at hand, which is current
 * unless the tables have an entry for the bucket. `key` may be just the prefix of its bucket.
 */
export function replicaCountFor(
  tables: Pick<Deciders, 'changed' | 'quorumsOf'>,
  key: Key,
  carried: number,
): number {
  return (tables.quorumsOf(key) ?? tables.changed.of(key))?.n ?? carried
}

/** Returns the node's position in the list. A node holds the keys whose n is greater than its position. */
export function placeIn(list: readonly NodeId[], node: NodeId): number {
  const place = list.indexOf(node)
  return place < 0 ? limits.replicasMax : Math.min(place, limits.replicasMax)
}

/** Whether the node holds the keys with this n once the current ring change, if any, is over. */
export function willHold({ ring, self }: VnodeState, n: number, node: NodeId = self.node): boolean {
  return ring !== undefined && isAmong(preferenceAfter(ring, self.partition), n, node)
}

/**
 * Whether this node's response to a read may count for keys with this n. Otherwise, the reader has an old
 * ring or an old n, and the objects may be gone. An n of 0 asks for whatever the node has.
 */
export function servesReads(state: VnodeState, n: number): boolean {
  return n === 0 || isAmong(state.preference, n, state.self.node) || (state.hasReceived && willHold(state, n))
}

/**
 * Whether this node has every write with this n that was logged in its place. If the ring change replaces it,
 * its successor may have logged some before a crash, so it must first sync with that node.
 */
export function isIntact(state: VnodeState, n: number): boolean {
  const { ring, complete, lacksLogged, preference, unsyncedPeers } = state
  if (lacksLogged) return false
  if (ring?.change === undefined || n === 0 || willHold(state, n)) return true
  return complete && !unsyncedPeers.some((node) => willHold(state, n, node) && !isAmong(preference, n, node))
}

/**
 * Whether the node's copy is left over from a higher n of a memory-only bucket. It must not spread, because
 * the replicas may have lost the tombstone that replaced it.
 */
export function isObsoleteAt(state: VnodeState, node: NodeId, key: Key, turn: VnodeTurn): boolean {
  const changed = turn.deciders.changed.of(key)
  if (changed?.isMemoryOnly !== true || isAmong(state.preference, changed.n, node)) return false
  return !willHold(state, changed.n, node)
}

/** Returns the largest n that this node knows of. Catching up involves that many positions of the list. */
export function positionsInUse({ ring }: VnodeState, turn: VnodeTurn): number {
  return Math.max(turn.catchUp?.replicaCount ?? 0, ring?.change?.copies ?? ring?.copies ?? 0)
}
