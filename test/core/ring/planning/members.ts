// Members for tests of planning, and simple reference checks of a plan.

import type { Member } from '../../../../src/core/ring/planning/members.js'

export const nodesOf = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)

/** Members that differ in nothing but what is given for them. */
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

/** The first `copies` distinct nodes from a partition on. */
export function replicasOf(owners: Uint16Array, partition: number, copies: number): number[] {
  const found: number[] = []
  for (let i = 0; i < owners.length && found.length < copies; i++) {
    const owner = owners[(partition + i) % owners.length] as number
    if (!found.includes(owner)) found.push(owner)
  }
  return found
}

/** Rows of `span` partitions that name a label twice. */
export function rowsTwice(owners: Uint16Array, span: number, labelOf: (node: number) => unknown): number {
  let count = 0
  for (let start = 0; start < owners.length; start++) {
    const labels = new Set<unknown>()
    for (let i = 0; i < span; i++) labels.add(labelOf(owners[(start + i) % owners.length] as number))
    if (labels.size < span) count++
  }
  return count
}

/** The same for nodes, with rows as long as can be when there are fewer owners or partitions than copies. */
export function violations(owners: Uint16Array, copies: number): number {
  return rowsTwice(owners, Math.min(copies, owners.length, new Set(owners).size), (node) => node)
}

/** The plan in which a successor has every partition of the leaver. */
export function substitute(owners: Uint16Array, leaver: number, successor: number): Uint16Array {
  return owners.map((node) => (node === leaver ? successor : node))
}

/**
 * The fewest rows that a balanced plan of equal nodes can spoil. A row is `copies` neighbouring partitions on the circle; a spoilt
 * one names a node twice. For Q partitions and S nodes let c = min(copies, S, Q), q = floor(Q/S), h = Q mod S. The h *heavy* nodes
 * own q + 1 partitions, the *light* ones q.
 *
 * A PLAN WITHOUT SPOILT ROWS EXISTS EXACTLY WHEN h = 0, OR (q + 1) c <= Q.
 *
 * Needed: the q + 1 gaps between the places of a heavy node add up to Q, and each must be c or more.
 *
 * Enough: write q + 1 rounds of floor or ceil of Q/(q + 1) places, so c or more. Each begins with the heavy nodes in one order;
 * light nodes fill the rest in turn, going on from round to round. A heavy node comes again after a whole round. A light node comes
 * again after S - h places of light nodes; a round has at most that many, so a new round began in between, and with its h heavy
 * nodes the gap is S or more. With h = 0 the plan is 1, 2, ... S, 1, 2, ... S.
 *
 * OTHERWISE THE FEWEST SPOILT ROWS ARE c - 1 - q (S - c).
 *
 * Reached by q rounds of c places and a short one at the end. Only heavy nodes come again too soon, only from the short round to
 * the first, and the rows in question are neighbours.
 *
 * Not to be beaten: let d = (q + 1) c - Q >= 1, the places that each heavy node is short of. A gap g < c spoils c - g rows. In a
 * run of b < c spoilt rows no node has two such gaps, and different gaps have different ends, so the k-th largest number of rows
 * that a heavy node spoils there is at most max(0, b + 1 - k). For two runs of a and b rows the k-th largest sum is at most
 * a + b + 1 - k. So over all runs, B rows in total, the h-th largest is at most max(0, B + 1 - h). It must be d or more, because
 * every heavy node is short of d. Hence B >= d + h - 1 = c - 1 - q (S - c).
 */
export function fewestRows(partitions: number, nodeCount: number, copies: number): number {
  const span = Math.min(copies, nodeCount, partitions)
  const share = Math.floor(partitions / nodeCount)
  if (partitions % nodeCount === 0 || (share + 1) * span <= partitions) return 0
  return span - 1 - share * (nodeCount - span)
}
