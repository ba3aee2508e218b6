// Gives each node slightly different intervals and thresholds for its periodic work. Replicas receive the
// same writes, so with equal ones they would all pause at the same moment, and no quorum could respond.

import type { NodeId } from '../base/units.js'

const spread = 1 / 8
/** The fractional parts of its multiples are evenly spaced, whatever the number of nodes. */
const goldenRatio = (1 + Math.sqrt(5)) / 2

/** Returns a number from 0 to 1 that differs for each node. */
export function phaseOf(node: NodeId): number {
  return ((node - 1) * goldenRatio) % 1
}

/** Returns `limit` for node 1, and up to an eighth less for the others. */
export function staggered(limit: number, node: NodeId): number {
  return Math.round(limit * (1 - spread * phaseOf(node)))
}
