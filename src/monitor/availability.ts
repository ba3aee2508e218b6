// Works out what the nodes that are away mean for the data: how many replicas are left, and which buckets
// have too few for their quorums.
//
// Invariant: every tile, notice and chart uses this one definition of a node that is away.

import type { NodeStatus } from '../client/api/reports.js'
import { preferenceList } from '../core/ring/preference.js'
import type { Ring } from '../core/ring/ring.js'
import type { ReplicaChart } from './source.js'
import { describeReplicas, type Usage } from './usage.js'

/** A node with a full disk still serves reads. */
export function isAway({ state, isolated }: NodeStatus): boolean {
  return isolated || (state !== 'up' && state !== 'full')
}

/** Returns the buckets in which some keys cannot reach a read or write quorum. */
export function failingBuckets(ring: Ring, nodes: readonly NodeStatus[], { existing }: Usage): string[] {
  const reachable = nodes.filter((node) => !isAway(node)).length
  const fewestByN = new Map<number, number>()
  return existing
    .filter(({ n, r, w, exact }) => {
      const fewest = fewestByN.getOrInsertComputed(n, () => fewestReplicas(ring, n, nodes))
      // Unless a bucket is exact, any other node stands in for a replica.
      return fewest === 0 || (exact === true ? fewest : reachable) < Math.min(Math.max(r, w), nodes.length)
    })
    .map(({ name }) => name)
}

export function replicaChartOf(ring: Ring, nodes: readonly NodeStatus[], usage: Usage): ReplicaChart {
  const counts = [...new Set(usage.existing.map(({ n }) => Math.min(n, ring.nodes.length)))]
  const wanted = usage.has.buckets ? Math.min(...counts) : 1
  const fewest = fewestReplicas(ring, wanted, nodes)
  const held = nodes.reduce((sum, { partitions }) => sum + partitions, 0)
  return {
    about: `The nodes keep ${describeReplicas(usage)}. ${reachability(usage, nodes.some(isAway), fewest)}`,
    wanted,
    isMixed: counts.length > 1,
    fewest,
    nodes: nodes.map((node) => ({
      node: node.node,
      share: held === 0 ? 0 : node.partitions / held,
      isAway: isAway(node),
    })),
  }
}

function reachability({ has }: Usage, isAnyAway: boolean, fewest: number): string {
  if (!isAnyAway) return 'All replicas are reachable.'
  if (fewest === 0) return 'Some keys are unreachable.'
  return `Some bucket keys have only ${fewest} reachable${has.caches ? ', and some cache entries none' : ''}.`
}

function fewestReplicas(ring: Ring, n: number, nodes: readonly NodeStatus[]): number {
  const away = new Set(nodes.filter(isAway).map(({ node }) => node))
  let fewest = n
  for (let partition = 0; away.size > 0 && partition < ring.partitions && fewest > 0; partition++) {
    const primaries = preferenceList(ring, partition).slice(0, n)
    fewest = Math.min(fewest, primaries.filter((node) => !away.has(node)).length)
  }
  return fewest
}
