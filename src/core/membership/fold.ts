// Derives the ring from a membership history, by replanning the owners for each entry in turn. Nodes with the
// same history compute exactly the same ring without communicating. An entry that arrives late changes every
// node's ring in the same way.
//
// The epoch counts the entries. Two nodes that have not seen each other's changes may have different rings
// with the same epoch, but histories with equal digests always produce equal rings.

import type { NodeId } from '../../base/units.js'
import { placeOwners } from '../ring/placement.js'
import type { Member } from '../ring/planning/members.js'
import { type Ring, type RingOptions, ringFromJson } from '../ring/ring.js'
import { applyPlan, compareEntries, type History, membersOf, type Roster } from './history.js'

/** The ring parameters that do not depend on the membership. They are the same on all nodes of a cluster. */
export type RingBase = Pick<RingOptions, 'partitions' | 'copies' | 'hash' | 'seed'>

/**
 * Assigns owners for these members (sorted by ID) with few moves. `before` may name nodes that have left, and
 * must not be modified. The same input must produce the same plan on every node.
 */
export type Rebalance = (before: Uint16Array, members: readonly Member[], replicaCount: number) => Uint16Array

/** A ring, and the history from which it was derived. */
export interface Folded {
  readonly history: History
  readonly ring: Ring | undefined
}

/**
 * Returns the history's ring, or undefined if there are no members. With fewer members than `base.copies`, it
 * plans for one replica per member. If `earlier` is a prefix of the history, only the remaining entries are
 * folded.
 */
export function ringOf(
  history: History,
  base: RingBase,
  rebalance: Rebalance,
  earlier?: Folded,
): Ring | undefined {
  const { entries } = history
  const roster: Roster = new Map()
  const known = earlier !== undefined && isPrefixOf(history, earlier.history) ? earlier : undefined
  const done = known?.history.entries.length ?? 0
  let owners = known?.ring?.owners
  for (let i = 0; i < entries.length; i++) {
    const { successors, isReshaped } = applyPlan(roster, entries[i]?.changes ?? [])
    if (i < done) continue
    if (owners === undefined) {
      if (roster.size === 0) continue
      const nodes = sorted(roster).map(({ node }) => node)
      owners = placeOwners(base.partitions, nodes, base.copies)
    }
    owners = withSuccessors(owners, successors)
    if (isReshaped) owners = rebalance(owners, sorted(roster), Math.min(base.copies, roster.size))
  }
  if (owners === undefined) return undefined
  return ringFromJson({
    epoch: entries.length + 1,
    partitions: base.partitions,
    copies: Math.min(base.copies, roster.size),
    hash: base.hash,
    seed: base.seed,
    nodes: sorted(roster).map(({ node }) => node),
    owners: Array.from(owners),
  })
}

/**
 * Returns the next owners for a cluster with one claimant, starting from its current ring, or undefined if
 * nothing moves. A late entry that is older than some already applied is applied last, because refolding the
 * whole history would move more partitions.
 */
export function nextOwners(
  now: { readonly history: History; readonly ring: Ring },
  history: History,
  rebalance: Rebalance,
  replicaCount: number,
): Uint16Array | undefined {
  const { ring } = now
  const members = membersOf(history)
  if (members.length === 0) return undefined
  let owners = ring.owners
  if (isPrefixOf(history, now.history)) {
    owners = ringOf(history, { ...ring, copies: replicaCount }, rebalance, now)?.owners ?? owners
  } else {
    const known = new Set(now.history.entries.map(nameOf))
    const memberIds = new Set(members.map(({ node }) => node))
    const successors = new Map<NodeId, NodeId>()
    for (const entry of history.entries) {
      if (known.has(nameOf(entry))) continue
      for (const change of entry.changes) {
        const isNewSuccessor = change.kind === 'replace' && !ring.nodes.includes(change.successor)
        if (isNewSuccessor && memberIds.has(change.successor)) successors.set(change.node, change.successor)
      }
    }
    owners = rebalance(withSuccessors(owners, successors), members, Math.min(replicaCount, members.length))
  }
  return owners.every((owner, partition) => owner === ring.owners[partition]) ? undefined : owners
}

function nameOf(entry: History['entries'][number]): string {
  return JSON.stringify(entry)
}

function isPrefixOf(history: History, prefix: History): boolean {
  const { entries } = prefix
  return entries.every((entry, i) => {
    const other = history.entries[i]
    return other !== undefined && compareEntries(entry, other) === 0
  })
}

function sorted(roster: Roster): Member[] {
  return [...roster.values()].sort((a, b) => a.node - b.node)
}

function withSuccessors(owners: Uint16Array, successors: ReadonlyMap<NodeId, NodeId>): Uint16Array {
  if (successors.size === 0) return owners
  return owners.map((owner) => successors.get(owner) ?? owner)
}
