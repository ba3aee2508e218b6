// Plans new owners when nodes join, leave, are replaced or change their weight (Dynamo 6.2, strategy 3; 4.9).
// The goals, in order of importance:
//
// - Each member has its weighted share of Q, rounded.
// - As few replica groups (runs of n adjacent partitions) as possible contain a node twice.
// - Few partitions move, and few groups contain a host or a zone twice.
// - A failed node's load is spread over all other nodes.
//
// Invariants: the plan is deterministic, and independent of the order of the members. It never moves more
// partitions than a plan made from scratch for the same members, unless it has fewer violating groups.

import { assert } from '../../../base/assert.js'
import { type Random, randomBelow, seededRandom, shuffled } from '../../../base/random.js'
import type { NodeId } from '../../../base/units.js'
import { bestOf, placeMembers } from '../placement.js'
import { Arrangement } from './arrangement.js'
import {
  chooseShares,
  countsOf,
  type LabelKind,
  type Member,
  type MemberSet,
  memberSetOf,
  membersOf,
  noMember,
  violatingGroups,
} from './members.js'

/** Returns each partition's new owner. `before` may name non-member nodes, and uses 0 for no owner. */
export function rebalance(before: Uint16Array, members: readonly Member[], n: number): Uint16Array {
  const memberSet = memberSetOf(members, n, before.length)
  const was = membersOf(before, memberSet)
  const isNew = was.every((owner) => owner === noMember)
  const owners = isNew ? placeMembers(memberSet, was.length) : planChange(memberSet, was)
  return owners.map((member) => memberSet.nodes[member] as NodeId)
}

/** Returns a `rebalance` that remembers its last plan, so that a commit does not repeat the search. */
export function memoizedRebalance(): typeof rebalance {
  let last: { readonly input: string; readonly owners: Uint16Array } | undefined
  return (before, members, n) => {
    const described = members.map(({ node, weight, host, zone }) => [node, weight, host, zone])
    const input = JSON.stringify([before.join(), described, n])
    if (last?.input !== input) last = { input, owners: rebalance(before, members, n) }
    return last.owners.slice()
  }
}

function planChange(memberSet: MemberSet, was: Uint16Array): Uint16Array {
  const random = seededRandom(was.length, memberSet.count)
  const draft = moveFewest(memberSet, was, random)
  const fewest = draft.moved().length
  draft.improve(draft.moved(), random)
  const isClean = violatingGroups(memberSet, draft.owners).every((groups) => groups === 0)
  if (isClean && draft.moved().length <= fewest) return draft.owners
  // Either some groups are violating, or avoiding that took many moves. A plan from scratch may be better,
  // and a search can bring it closer to the old one.
  const fresh = placeMembers(memberSet, was.length)
  const closer = new Arrangement(memberSet, fresh.slice(), was)
  closer.improve(closer.moved(), random)
  return bestOf([draft, closer, new Arrangement(memberSet, fresh, was)]).owners
}

/**
 * Builds the first draft of a change. Leaving nodes and members with too many partitions give partitions to
 * members with too few, wherever that causes the fewest clashes. No plan with these shares moves fewer
 * partitions.
 */
function moveFewest(memberSet: MemberSet, before: Uint16Array, random: Random): Arrangement {
  const counts = countsOf(before, memberSet)
  const shares = chooseShares(memberSet, before.length, counts)
  const missing = shares.map((share, member) => share - (counts[member] as number))
  const takers = [...missing.keys()].filter((member) => (missing[member] as number) > 0)
  const draft = new Arrangement(memberSet, before.slice(), before)
  const offered = shuffled([...before.keys()], random)
  // The first pass allows no clashes, and the second takes the smallest.
  for (const clashMax of [0, Number.POSITIVE_INFINITY]) {
    for (const at of offered) {
      const owner = before[at] as number
      if (draft.hasMoved(at) || (owner !== noMember && (missing[owner] as number) >= 0)) continue
      let chosen = -1
      let least = Number.POSITIVE_INFINITY
      const first = randomBelow(random, takers.length)
      for (let i = 0; i < takers.length; i++) {
        const taker = takers[(first + i) % takers.length] as number
        if ((missing[taker] as number) <= 0) continue
        const clash = draft.clashAt(at, taker)
        if (clash > clashMax || clash >= least) continue
        least = clash
        chosen = taker
      }
      if (chosen < 0) continue
      draft.give(at, chosen)
      missing[chosen] = (missing[chosen] as number) - 1
      if (owner !== noMember) missing[owner] = (missing[owner] as number) + 1
    }
  }
  return draft
}

// Describes a plan before it is committed: what moves, how even the shares become, and how many replica
// groups contain a node twice. (Dynamo 6.2 notes the cost of strategy 3: "changing the node membership
// requires coordination".)

export interface NodeChange {
  readonly node: NodeId
  /** The number of this node's partitions before and after the change. */
  readonly before: number
  readonly after: number
  /** The number of partitions that the node gains and loses. */
  readonly gained: number
  readonly lost: number
}

/**
 * How many groups of `n` adjacent partitions contain the same node, host or zone twice. Hosts and
 * zones count only if there are enough of them.
 */
export type ViolatingGroups = Readonly<Record<LabelKind, number>>

interface BeforeAfter<T> {
  readonly before: T
  readonly after: T
}

export interface PlanReport {
  /** The number of partitions whose owner changes. */
  readonly moved: number
  /** Every node in either plan, sorted by ID. */
  readonly perNode: readonly NodeChange[]
  /**
   * The ratio of the mean to the maximum number of partitions per unit of weight. 1 is perfectly even, and 0
   * means that the ring has no owners.
   */
  readonly balance: BeforeAfter<number>
  readonly violations: BeforeAfter<ViolatingGroups>
  /** The number of (partition, node) pairs where the node enters the preference list's first `n`. */
  readonly replicaMoves: number
}

export function describePlan(
  before: Uint16Array,
  after: Uint16Array,
  membersBefore: readonly Member[],
  membersAfter: readonly Member[],
  n: number,
): PlanReport {
  assert(before.length === after.length, 'both plans have the same partitions')
  return {
    moved: before.reduce((sum, node, at) => sum + (node === after[at] ? 0 : 1), 0),
    perNode: changesOf(before, after, [...membersBefore, ...membersAfter]),
    balance: { before: balanceOf(before, membersBefore), after: balanceOf(after, membersAfter) },
    violations: {
      before: violationsOf(before, membersBefore, n),
      after: violationsOf(after, membersAfter, n),
    },
    replicaMoves: replicaMoves(replicasOf(before, membersBefore, n), replicasOf(after, membersAfter, n)),
  }
}

function changesOf(before: Uint16Array, after: Uint16Array, members: readonly Member[]): NodeChange[] {
  const nodes = new Set<NodeId>(members.map(({ node }) => node))
  for (const owners of [before, after]) for (const node of owners) if (node !== 0) nodes.add(node)
  const zero = () => new Map<NodeId, number>([...nodes].map((node) => [node, 0]))
  const [had, has, gained, lost] = [zero(), zero(), zero(), zero()]
  const count = (counts: Map<NodeId, number>, node: NodeId) => counts.set(node, (counts.get(node) ?? 0) + 1)
  for (let at = 0; at < before.length; at++) {
    const [from, to] = [before[at] as NodeId, after[at] as NodeId]
    count(had, from)
    count(has, to)
    if (from === to) continue
    count(lost, from)
    count(gained, to)
  }
  return [...nodes]
    .sort((a, b) => a - b)
    .map((node) => ({
      node,
      before: had.get(node) as number,
      after: has.get(node) as number,
      gained: gained.get(node) as number,
      lost: lost.get(node) as number,
    }))
}

function balanceOf(owners: Uint16Array, members: readonly Member[]): number {
  const loads = members.map(({ node, weight }) => owners.filter((owner) => owner === node).length / weight)
  const most = Math.max(0, ...loads)
  return most === 0 ? 0 : loads.reduce((sum, load) => sum + load, 0) / loads.length / most
}

function violationsOf(owners: Uint16Array, members: readonly Member[], n: number): ViolatingGroups {
  const groups: Record<LabelKind, number> = { nodes: 0, hosts: 0, zones: 0 }
  if (members.length === 0) return groups
  const memberSet = memberSetOf(members, n, owners.length)
  const found = violatingGroups(memberSet, membersOf(owners, memberSet))
  for (const [level, kind] of memberSet.kinds.entries()) groups[kind] = found[level] as number
  return groups
}

function replicaMoves(had: (readonly NodeId[])[], has: (readonly NodeId[])[]): number {
  let moves = 0
  for (const [at, nodes] of has.entries()) {
    const kept = had[at] as readonly NodeId[]
    for (const node of nodes) if (!kept.includes(node)) moves++
  }
  return moves
}

/** Returns each preference list's first `n` nodes (preference.ts), visiting partitions in reverse. */
function replicasOf(owners: Uint16Array, members: readonly Member[], n: number): (readonly NodeId[])[] {
  const met = new Set<NodeId>(owners)
  if (met.size > 1 || !met.has(0)) {
    for (const node of members.map((member) => member.node).sort((a, b) => a - b)) met.add(node)
  }
  met.delete(0)
  let list: readonly NodeId[] = [...met].slice(0, n)
  const lists = new Array<readonly NodeId[]>(owners.length)
  for (let at = owners.length - 1; at >= 0; at--) {
    const owner = owners[at] as NodeId
    if (owner !== 0 && list[0] !== owner) {
      list = [owner, ...list.filter((node) => node !== owner)].slice(0, n)
    }
    lists[at] = list
  }
  return lists
}
