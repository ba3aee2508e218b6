// Members for the planning tests, and simple reference checks of a plan.

import type { Member } from '../../../../dist/core/ring/planning/members.js'

export const nodesOf = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)

/** Returns members that are identical except for their number and the given details. */
export function membersOf(
  nodes: readonly number[],
  details: (node: number) => Partial<Member> = () => ({}),
): Member[] {
  return nodes.map((node) => ({ node, weight: 1, host: '', zone: '', ...details(node) }))
}

export function countOf(owners: Uint16Array, node: number): number {
  return owners.reduce((count, owner) => count + (owner === node ? 1 : 0), 0)
}

export function movedBetween(before: Uint16Array, after: Uint16Array): number[] {
  return [...before.keys()].filter((at) => before[at] !== after[at])
}

/** Returns the first `copies` distinct nodes, starting at a partition. */
export function replicasOf(owners: Uint16Array, partition: number, copies: number): number[] {
  const found: number[] = []
  for (let i = 0; i < owners.length && found.length < copies; i++) {
    const owner = owners[(partition + i) % owners.length] as number
    if (!found.includes(owner)) found.push(owner)
  }
  return found
}

/** Counts the groups of `span` adjacent partitions that contain a label twice. */
export function groupsWithRepeat(
  owners: Uint16Array,
  span: number,
  labelOf: (node: number) => unknown,
): number {
  let count = 0
  for (let start = 0; start < owners.length; start++) {
    const labels = new Set<unknown>()
    for (let i = 0; i < span; i++) labels.add(labelOf(owners[(start + i) % owners.length] as number))
    if (labels.size < span) count++
  }
  return count
}

/**
 * Counts the groups that contain a node twice. The groups are shortened if there are fewer owners or
 * partitions than replicas.
 */
export function violations(owners: Uint16Array, copies: number): number {
  return groupsWithRepeat(owners, Math.min(copies, owners.length, new Set(owners).size), (node) => node)
}

/** The plan in which a successor has every partition of the leaver. */
export function substitute(owners: Uint16Array, leaver: number, successor: number): Uint16Array {
  return owners.map((node) => (node === leaver ? successor : node))
}

/**
 * Returns the fewest violating groups that a balanced plan of equal nodes can have. A group is `copies`
 * adjacent partitions on the ring, and it is violating if it contains a node twice. For Q partitions and S
 * nodes, let c = min(copies, S, Q), q = floor(Q/S) and h = Q mod S. The h *heavy* nodes own q + 1 partitions,
 * and the *light* nodes own q.
 *
 * Claim 1: a plan without violating groups exists exactly when h = 0 or (q + 1) c <= Q.
 *
 * Necessity: the q + 1 gaps between the positions of a heavy node add up to Q, and each must be at least c.
 *
 * Sufficiency: lay out q + 1 rounds, each with the floor or ceiling of Q/(q + 1) positions, which is at least
 * c. Each round starts with the heavy nodes in a fixed order. The light nodes fill the rest in rotation,
 * continuing from round to round. A heavy node recurs after a whole round. A light node recurs after S - h
 * positions of light nodes. A round has at most that many, so a new round started in between, and with its h
 * heavy nodes the gap is at least S. With h = 0 the plan is 1, 2, ... S, 1, 2, ... S.
 *
 * Claim 2: otherwise the minimum number of violating groups is c - 1 - q (S - c).
 *
 * Upper bound: use q rounds of c positions and a short round at the end. Only heavy nodes recur too soon,
 * only from the short round to the first, and the affected groups are adjacent.
 *
 * Lower bound: let d = (q + 1) c - Q >= 1 be the number of positions that each heavy node is short of. A gap
 * g < c makes c - g groups violating. In a run of b < c violating groups, no node has two such gaps, and
 * different gaps have different ends. So the k-th largest number of groups that a heavy node violates there
 * is at most max(0, b + 1 - k). For two runs of a and b groups, the k-th largest sum is at most a + b + 1 -
 * k. So over all runs, with B groups in total, the h-th largest is at most max(0, B + 1 - h). It must be at
 * least d, because every heavy node is short of d. Hence B >= d + h - 1 = c - 1 - q (S - c).
 */
export function fewestViolations(partitions: number, nodeCount: number, copies: number): number {
  const span = Math.min(copies, nodeCount, partitions)
  const share = Math.floor(partitions / nodeCount)
  if (partitions % nodeCount === 0 || (share + 1) * span <= partitions) return 0
  return span - 1 - share * (nodeCount - span)
}
