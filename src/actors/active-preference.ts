// The active preference list of a key (Dynamo 4.6): its first n nodes, the primaries, and for each primary that is not
// healthy a fallback, the next healthy node behind them. Every actor that chooses nodes for a key chooses them here.
//
// Invariant: the result depends only on the list and on the states of the nodes that the calling actor knows.

import type { NodeId } from '../base/units.js'
import type { Address } from '../core/protocol/address.js'
import type { NodeView } from '../core/protocol/nodes.js'
import { generationOf } from './actor.js'

/** The nodes as an actor knows them, by number. */
export interface KnownNodes {
  readonly self: Address
  readonly nodes: readonly (NodeView | undefined)[]
}

//              up    slow, suspected   full   any other
// isHealthy    yes   no                no     no           but an actor's own node is healthy unless it is full
// isReadable   yes   no                yes    no
// takesWrites  yes   yes               no     no
// isAlive      yes   yes               yes    no

/** Answers at its usual pace and takes writes. */
export function isHealthy({ self, nodes }: KnownNodes, node: NodeId): boolean {
  const state = nodes[node]?.state
  return state === 'up' || (node === self.node && state !== 'full')
}

/** Answers reads at its usual pace. */
export function isReadable({ nodes }: KnownNodes, node: NodeId): boolean {
  const state = nodes[node]?.state
  return state === 'up' || state === 'full'
}

/** Lives, and its disk has room. */
export function takesWrites({ nodes }: KnownNodes, node: NodeId): boolean {
  const state = nodes[node]?.state
  return state === 'up' || state === 'slow' || state === 'suspected'
}

export function isAlive(known: KnownNodes, node: NodeId): boolean {
  return takesWrites(known, node) || known.nodes[node]?.state === 'full'
}

/** The node has lost what it was asked in this generation. */
export function hasLost(known: KnownNodes, node: NodeId, generation: number): boolean {
  return !isAlive(known, node) || generationOf(known, node) !== generation
}

/** The first healthy node behind the primaries that is not excluded. */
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
 * The readable nodes behind the primaries: each may keep a hint for one of them. The fallback that took a write need not be the
 * first healthy one now.
 */
export function readableFallbacks(known: KnownNodes, list: readonly NodeId[], n: number): readonly NodeId[] {
  return list.filter((node, index) => index >= n && isReadable(known, node))
}

/** How many primaries take a write. */
export function primariesReached(known: KnownNodes, list: readonly NodeId[], n: number): number {
  let reached = 0
  for (let index = 0; index < n && index < list.length; index++) {
    const node = list[index] as NodeId
    if (node === known.self.node || takesWrites(known, node)) reached++
  }
  return reached
}

/** How many nodes of the active preference list take a write, 0 to n. */
export function replicasReached(known: KnownNodes, list: readonly NodeId[], n: number): number {
  const wanted = Math.min(n, list.length)
  let reached = primariesReached(known, list, n)
  for (let index = n; index < list.length && reached < wanted; index++) {
    if (isHealthy(known, list[index] as NodeId)) reached++
  }
  return reached
}

/**
 * The node that coordinates a put, if one is left that was not tried: `preferred` if that is a healthy primary, else the first healthy
 * node of the active preference list.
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
    if (firstLive === undefined && index < n && takesWrites(known, node)) firstLive = node
    if (firstHealthy === undefined && healthy) firstHealthy = node
  }
  return firstHealthy ?? firstLive
}
