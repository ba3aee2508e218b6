// What the other nodes of a partitioning take over from one that dies.

import type { NodeId } from '../../../src/base/units.js'
import { add, type Loads, noLoad, type Partitioning } from '../../../src/lab/paper/strategies.js'

/**
 * The load that each survivor takes over from `dead`: for each range that it held, the first node behind the replicas holds a
 * copy now (4.6).
 */
export function takeover(partitioning: Partitioning, copies: number, dead: NodeId): Loads {
  const extra = noLoad(partitioning.nodes.filter((node) => node !== dead))
  for (let range = 0; range < partitioning.ranges; range++) {
    const list = partitioning.preferenceList(range)
    const fallback = list[copies]
    if (fallback !== undefined && list.indexOf(dead) < copies) add(extra, fallback, partitioning.share(range))
  }
  return extra
}

/** The same for coordinating: the ranges of which `dead` was the first node. */
export function succession(partitioning: Partitioning, dead: NodeId): Loads {
  const extra = noLoad(partitioning.nodes.filter((node) => node !== dead))
  for (let range = 0; range < partitioning.ranges; range++) {
    const [first, second] = partitioning.preferenceList(range)
    if (first === dead && second !== undefined) add(extra, second, partitioning.share(range))
  }
  return extra
}
