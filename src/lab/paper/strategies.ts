// The three partitioning strategies of Dynamo 6.2, behind one interface so that they can be compared.
// Clusters use the third (core/ring/ring.ts).
//
//     1  T random tokens per node; each range ends at a token      |--a-|-b-|------c-----|a|--b--|
//     2  Q equal partitions and T random tokens per node; the      |  a  |  c  |  c  |  a  |  b  |
//        first tokens after a partition's end get its replicas         ^b    ^    ^c ^a      ^b
//     3  Q equal partitions, Q/S per node                          |  a  |  b  |  c  |  a  |  b  |
//
// Invariants: the ranges cover each hash from 0 to 2^32 - 1 exactly once. A preference list names every node
// exactly once.

import { assert } from '../../base/assert.js'
import { firstWhere } from '../../base/binary-search.js'
import type { Random } from '../../base/random.js'
import type { NodeId } from '../../base/units.js'
import { placeOwners } from '../../core/ring/placement.js'
import { meanOf } from './statistics.js'

export type Strategy = 1 | 2 | 3

export interface Partitioning {
  readonly name: Strategy
  readonly nodes: readonly NodeId[]
  /** The number of ranges, at least 1. */
  readonly ranges: number
  /** Returns the range that contains a hash, for 0 <= hash < 2^32. */
  rangeOf(hash: number): number
  /** Returns the size of a range as a fraction of the ring. The fractions sum to 1. */
  share(range: number): number
  /** Returns a new array of all nodes in order of preference, or of the first `most` of them. */
  preferenceList(range: number, most?: number): readonly NodeId[]
  /** The size of the membership metadata on each node, at 4 bytes per token and 2 bytes per node id. */
  readonly metadataBytes: number
}

interface PartitioningOptions {
  readonly nodes: readonly NodeId[]
  readonly replicaCount: number
  /** T, the number of tokens per node, for strategies 1 and 2. */
  readonly tokens?: number
  /** Q, the number of partitions, for strategies 2 and 3. */
  readonly partitions?: number
  /** Draws the tokens of strategies 1 and 2. */
  readonly random: Random
}

const hashes = 0x1_0000_0000
const tokenBytes = 4
const nodeBytes = 2

export function partitioning(strategy: Strategy, options: PartitioningOptions): Partitioning {
  const { nodes, replicaCount, tokens = 0, partitions = 0, random } = options
  assert(nodes.length >= 1, 'a ring has nodes')
  assert(strategy === 3 || tokens >= 1, 'random placement has tokens')
  assert(strategy === 1 || partitions >= 1, 'equal ranges have a number')
  switch (strategy) {
    case 1:
      return byTokens(nodes, drawTokens(nodes, tokens, random))
    case 2:
      return placedByTokens(nodes, partitions, drawTokens(nodes, tokens, random))
    case 3:
      return byOwners(nodes, placeOwners(partitions, nodes, replicaCount))
  }
}

/** Strategy 3 with the given owners, for example after a membership change. */
export function byOwners(nodes: readonly NodeId[], owners: Uint16Array): Partitioning {
  return {
    ...equalRanges(owners.length),
    name: 3,
    nodes,
    preferenceList: (range, most) => walk(owners, range, nodes, most),
    metadataBytes: owners.length * nodeBytes,
  }
}

/** Strategy 1: a range starts after the previous token, and ends at its own token, inclusive. */
function byTokens(nodes: readonly NodeId[], tokens: Tokens): Partitioning {
  const { positions, owners } = tokens
  const ranges = positions.length
  return {
    name: 1,
    nodes,
    ranges,
    rangeOf: (hash) => firstToken(tokens, hash),
    share: (range) => {
      const before =
        range === 0 ? (positions[ranges - 1] as number) - hashes : (positions[range - 1] as number)
      return ((positions[range] as number) - before) / hashes
    },
    preferenceList: (range, most) => walk(owners, range, nodes, most),
    metadataBytes: ranges * (tokenBytes + nodeBytes),
  }
}

/** Strategy 2: "the first N unique nodes that are encountered from the end of the partition". */
function placedByTokens(nodes: readonly NodeId[], partitions: number, tokens: Tokens): Partitioning {
  return {
    ...equalRanges(partitions),
    name: 2,
    nodes,
    preferenceList: (range, most) => {
      const end = Math.ceil(((range + 1) * hashes) / partitions)
      return walk(tokens.owners, firstToken(tokens, end), nodes, most)
    },
    metadataBytes: tokens.owners.length * (tokenBytes + nodeBytes),
  }
}

/** Divides the hashes into equal ranges, as `partitionOf` in core/ring/ring.ts does. */
function equalRanges(partitions: number): Pick<Partitioning, 'ranges' | 'rangeOf' | 'share'> {
  return {
    ranges: partitions,
    rangeOf: (hash) => Math.floor((hash * partitions) / hashes),
    share: () => 1 / partitions,
  }
}

/** Distinct token positions in ascending order, with 0 <= position < 2^32, and the node that owns each. */
interface Tokens {
  readonly positions: Float64Array
  readonly owners: Uint16Array
}

function drawTokens(nodes: readonly NodeId[], each: number, random: Random): Tokens {
  const taken = new Set<number>()
  const drawn: { readonly position: number; readonly node: NodeId }[] = []
  for (const node of nodes) {
    for (let i = 0; i < each; i++) {
      let position = Math.floor(random() * hashes)
      while (taken.has(position)) position = Math.floor(random() * hashes)
      taken.add(position)
      drawn.push({ position, node })
    }
  }
  drawn.sort((a, b) => a.position - b.position)
  return {
    positions: Float64Array.from(drawn, ({ position }) => position),
    owners: Uint16Array.from(drawn, ({ node }) => node),
  }
}

/** Returns the index of the first token at or clockwise after `position`. */
function firstToken({ positions }: Tokens, position: number): number {
  const at = firstWhere(positions, (token) => token >= position)
  return at === positions.length ? 0 : at
}

/** Lists the distinct nodes clockwise from an index. Nodes without partitions come last. */
function walk(
  owners: Uint16Array,
  from: number,
  nodes: readonly NodeId[],
  most = nodes.length,
): readonly NodeId[] {
  const seen = new Set<NodeId>()
  for (let step = 0; step < owners.length && seen.size < Math.min(most, nodes.length); step++) {
    const at = from + step
    seen.add(owners[at < owners.length ? at : at - owners.length] as NodeId)
  }
  for (const node of nodes) if (seen.size < most) seen.add(node)
  return [...seen]
}

// The following functions measure how evenly a partitioning spreads load (Dynamo 6.2, figure 8): "load
// balancing efficiency is the ratio of the average number of requests served by each node to the maximum
// number of requests served by the hottest node". Load is either a node's share of the hashes, or its number
// of requests.
//
// Invariant: every range, and every request, counts once for each of its first `copies` nodes.

/** The load of each node, as a fraction of the ring or as a number of requests. */
export type Loads = ReadonlyMap<NodeId, number>

/** Returns the fraction of the ring that each node holds. The fractions sum to `copies`. */
export function ownership(partitioning: Partitioning, replicaCount: number): Loads {
  const loads = noLoad(partitioning.nodes)
  for (let range = 0; range < partitioning.ranges; range++) {
    const share = partitioning.share(range)
    for (const node of partitioning.preferenceList(range, replicaCount)) add(loads, node, share)
  }
  return loads
}

/**
 * Counts how many of `requests` requests each node serves. `nextHash` returns the hash of each request's key,
 * with 0 <= hash < 2^32.
 */
export function requestLoads(
  partitioning: Partitioning,
  replicaCount: number,
  requests: number,
  nextHash: () => number,
): Loads {
  const loads = noLoad(partitioning.nodes)
  const replicas = new Map<number, readonly NodeId[]>()
  for (let i = 0; i < requests; i++) {
    const range = partitioning.rangeOf(nextHash())
    const nodes = replicas.getOrInsertComputed(range, () => partitioning.preferenceList(range, replicaCount))
    for (const node of nodes) add(loads, node, 1)
  }
  return loads
}

/** Returns the ratio of mean to maximum load: 1 for perfect balance, 1 / S if one of S nodes has it all. */
export function efficiency(loads: Loads): number {
  return meanOf([...loads.values()]) / Math.max(...loads.values())
}

/** Returns the fraction of nodes whose load is 15% or more from the mean (figure 6: "out of balance"). */
export function outOfBalance(loads: Loads): number {
  const mean = meanOf([...loads.values()])
  const off = [...loads.values()].filter((load) => Math.abs(load - mean) >= 0.15 * mean)
  return off.length / loads.size
}

export function noLoad(nodes: readonly NodeId[]): Map<NodeId, number> {
  return new Map(nodes.map((node) => [node, 0]))
}

export function add(loads: Map<NodeId, number>, node: NodeId, load: number): void {
  loads.set(node, (loads.get(node) ?? 0) + load)
}
