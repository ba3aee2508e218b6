// Computes the load that the other nodes of a partitioning take over from a dead node.

import type { NodeId } from '../../../dist/base/units.js'
import { add, type Loads, noLoad, type Partitioning } from '../../../dist/lab/paper/strategies.js'

/**
 * Returns the load that each survivor takes over from `dead`. Each range that the dead node held goes to the
 * first node after the primaries (Dynamo 4.6).
 */
export function takeover(partitioning: Partitioning, replicaCount: number, dead: NodeId): Loads {
  const extra = noLoad(partitioning.nodes.filter((node) => node !== dead))
  for (let range = 0; range < partitioning.ranges; range++) {
    const list = partitioning.preferenceList(range)
    const fallback = list[replicaCount]
    if (fallback !== undefined && list.indexOf(dead) < replicaCount)
      add(extra, fallback, partitioning.share(range))
  }
  return extra
}

/**
 * Returns the coordination load that each survivor takes over: the ranges for which `dead` was the first
 * node.
 */
export function succession(partitioning: Partitioning, dead: NodeId): Loads {
  const extra = noLoad(partitioning.nodes.filter((node) => node !== dead))
  for (let range = 0; range < partitioning.ranges; range++) {
    const [first, second] = partitioning.preferenceList(range)
    if (first === dead && second !== undefined) add(extra, second, partitioning.share(range))
  }
  return extra
}
