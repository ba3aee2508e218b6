// Lowers a stored n that exceeds the number of nodes. Releases up to 0.4.0 accepted such an n after a node
// had left.
//
// Invariant: no replica is lost, because a key has at most one on each node. Quorums that overlapped still
// do.

import type { Buckets } from '../../client/catalog/buckets.js'

/** Changes the catalog in memory only, and returns a warning for each bucket that it has changed. */
export function fitToMembers(buckets: Buckets, nodes: number): string[] {
  const warnings: string[] = []
  for (const [name, given] of buckets.allGiven()) {
    const { n, r, w, dw } = buckets.get(name)
    if (n <= nodes || buckets.isManaged(name)) continue
    const capped = (count: number) => Math.min(count, nodes)
    buckets.reset(name, { ...given, n: nodes, r: capped(r), w: capped(w), dw: capped(dw) })
    const problem = `bucket ${name} was stored with n = ${n}, but the cluster has only ${nodes} nodes`
    warnings.push(`${problem}: it now uses n = ${nodes}. For more replicas, add nodes first`)
  }
  return warnings
}
