// Selects the nodes for a key. The active preference list (Dynamo 4.6) consists of the key's first n nodes,
// the primaries, plus a fallback for each unhealthy primary. A fallback is the next healthy node after the
// primaries. Every actor selects nodes through this file.
//
// Invariant: the result depends only on the preference list and on the calling actor's view of the node
// states.

import { isInvalidationRow } from '../base/internal-key.js'
import type { NodeId } from '../base/units.js'
import type { Address } from '../core/protocol/address.js'
import type { NodeView } from '../core/protocol/nodes.js'
import type { Put } from '../core/protocol/write.js'
import { majorityOf } from '../core/quorum/transition.js'
import { startCountOf } from './actor.js'

/** An actor's view of the nodes, indexed by node ID. */
export interface KnownNodes {
  readonly self: Address
  readonly nodes: readonly (NodeView | undefined)[]
}

// The node states that each predicate accepts. An actor's own node always counts as healthy unless it is
// full.
//
//                    up    slow, suspected   full   any other
//     isHealthy      yes   no                no     no
//     isReadable     yes   no                yes    no
//     acceptsWrites  yes   yes               no     no
//     isAlive        yes   yes               yes    no

/** Whether the node responds at its usual speed and accepts writes. */
export function isHealthy({ self, nodes }: KnownNodes, node: NodeId): boolean {
  const state = nodes[node]?.state
  return state === 'up' || (node === self.node && state !== 'full')
}

/** Whether the node serves reads at its usual speed. */
export function isReadable({ nodes }: KnownNodes, node: NodeId): boolean {
  const state = nodes[node]?.state
  return state === 'up' || state === 'full'
}

/** Whether the node is alive and has free disk space. */
export function acceptsWrites({ nodes }: KnownNodes, node: NodeId): boolean {
  const state = nodes[node]?.state
  return state === 'up' || state === 'slow' || state === 'suspected'
}

export function isAlive(known: KnownNodes, node: NodeId): boolean {
  return acceptsWrites(known, node) || known.nodes[node]?.state === 'full'
}

/** Returns a number that is lower the longer the node has been healthy. */
export function lastFaultOf({ nodes }: KnownNodes, node: NodeId): number {
  return nodes[node]?.lastFault ?? 0
}

/** Whether the node has died or restarted since this start count, and so has lost the requests sent to it. */
export function hasDiedOrRestarted(known: KnownNodes, node: NodeId, startCount: number): boolean {
  return !isAlive(known, node) || startCountOf(known, node) !== startCount
}

/** Returns the first healthy node after the primaries that is not excluded. */
export function nextFallback(
  known: KnownNodes,
  list: readonly NodeId[],
  n: number,
  excluded: readonly NodeId[],
): NodeId | undefined {
  for (let index = n; index < list.length; index++) {
    const node = list[index] as NodeId
    if (isHealthy(known, node) && !excluded.includes(node)) return node
  }
  return undefined
}

/**
 * Returns all readable nodes after the primaries. Any of them may store a hint, because the fallback that
 * accepted a write may no longer be the first healthy one.
 */
export function readableFallbacks(known: KnownNodes, list: readonly NodeId[], n: number): readonly NodeId[] {
  return list.filter((node, index) => index >= n && isReadable(known, node))
}

/** Counts the primaries that would accept a write. */
export function primariesReached(known: KnownNodes, list: readonly NodeId[], n: number): number {
  let reached = 0
  for (let index = 0; index < n && index < list.length; index++) {
    const node = list[index] as NodeId
    if (node === known.self.node || acceptsWrites(known, node)) reached++
  }
  return reached
}

/**
 * Returns how many primaries must take part in a write before any fallback does. A pause is no failure: until
 * a primary fails, a majority quorum consists of primaries. It then overlaps the last write's quorum, and
 * can tell whether the key existed. Exact writes have stricter rules of their own, and a cache does not ask
 * whether a stored invalidation existed.
 */
export function majorityNeeded(known: KnownNodes, list: readonly NodeId[], put: Put): number {
  const { n, w, exact, key } = put
  return exact || 2 * w <= n || isInvalidationRow(key) || hasFailedPrimary(known, list, n)
    ? 0
    : majorityOf(n).w
}

/** Whether any of the n primaries is missing, or is neither healthy nor merely paused. */
export function hasFailedPrimary(known: KnownNodes, list: readonly NodeId[], n: number): boolean {
  if (list.length < n) return true
  for (let slot = 0; slot < n; slot++) {
    const node = list[slot] as NodeId
    if (!isHealthy(known, node) && known.nodes[node]?.state !== 'slow') return true
  }
  return false
}

/** Counts the nodes of the active preference list that would accept a write, from 0 to n. */
export function replicasReached(known: KnownNodes, list: readonly NodeId[], n: number): number {
  const wanted = Math.min(n, list.length)
  let reached = primariesReached(known, list, n)
  for (let index = n; index < list.length && reached < wanted; index++) {
    if (isHealthy(known, list[index] as NodeId)) reached++
  }
  return reached
}

/**
 * Selects the coordinator of a put among the nodes not yet tried: `preferred` if it is a healthy primary, and
 * otherwise the first healthy node of the active preference list. The last resort is a slow or suspected
 * primary.
 */
export function coordinatorOf(
  known: KnownNodes,
  list: readonly NodeId[],
  n: number,
  preferred: NodeId,
  tried: readonly NodeId[],
): NodeId | undefined {
  let firstLive: NodeId | undefined
  let firstHealthy: NodeId | undefined
  for (let index = 0; index < list.length; index++) {
    if (index === n && firstHealthy !== undefined) break
    const node = list[index] as NodeId
    if (tried.length > 0 && tried.includes(node)) continue
    const healthy = isHealthy(known, node)
    if (node === preferred && index < n && healthy) return node
    if (firstLive === undefined && index < n && acceptsWrites(known, node)) firstLive = node
    if (firstHealthy === undefined && healthy) firstHealthy = node
  }
  return firstHealthy ?? firstLive
}

/**
 * Orders the primaries for an exact write, which the first w of them log: those that have been healthy
 * longest, and among equals the lowest numbers. The order is the same in every partition, so concurrent
 * writes share a few large group commits instead of using the logs of all nodes.
 */
export function inLogOrder(known: KnownNodes, primaries: readonly NodeId[]): NodeId[] {
  // For three nodes, an insertion sort is several times as fast as the built-in one.
  const sorted = primaries.slice()
  for (let at = 1; at < sorted.length; at++) {
    const node = sorted[at] as NodeId
    let to = at
    for (; to > 0 && precedes(known, node, sorted[to - 1] as NodeId); to--)
      sorted[to] = sorted[to - 1] as NodeId
    sorted[to] = node
  }
  return sorted
}

function precedes(known: KnownNodes, node: NodeId, other: NodeId): boolean {
  return (lastFaultOf(known, node) - lastFaultOf(known, other) || node - other) < 0
}
