// The members in the form used for planning. They are indexed from 0 in order of node ID, and labeled with
// the failure domains that keep replicas apart. Dynamo 4.6 spreads a preference list over data centers, and
// ringspun spreads it over hosts and zones. A replica group is a run of `span` adjacent partitions.
//
// Invariants: the order of the input does not matter. A member without a host counts as its own host, and a
// host without a zone as its own zone. Hosts or zones must differ within a replica group only if there are
// enough of them.

import { assert } from '../../../base/assert.js'
import { limits } from '../../../base/limits.js'
import type { NodeId } from '../../../base/units.js'

/** The members of a plan, indexed so that 0 <= member < count. */
export interface MemberSet {
  readonly count: number
  readonly nodes: readonly NodeId[]
  readonly weights: readonly number[]
  /** The length of a replica group: `n`, or less if there are fewer members or partitions. */
  readonly span: number
  /** The labels that must differ within a replica group, in order of importance: members, hosts and zones. */
  readonly labels: readonly Int32Array[]
  /** The kind of each of `labels`. */
  readonly kinds: readonly LabelKind[]
}

export type LabelKind = 'nodes' | 'hosts' | 'zones'

/** The owner of a partition whose node has left. */
export const noMember = 0xffff

export function memberSetOf(members: readonly Member[], n: number, partitions: number): MemberSet {
  assert(members.length >= 1 && members.length <= limits.nodesMax, 'a ring has members')
  assert(n >= 1 && partitions >= 1, 'a ring has copies and partitions')
  const sorted = [...members].sort((a, b) => a.node - b.node)
  const nodes = sorted.map(({ node }) => node)
  assert(new Set(nodes).size === nodes.length, 'a member is named once')
  for (const { node, weight } of sorted) {
    assert(Number.isInteger(node) && node >= 1 && node < noMember, 'a member is a node')
    assert(weight > 0 && Number.isFinite(weight), 'a weight is above 0')
  }
  const span = Math.min(n, nodes.length, partitions)
  const labels: Int32Array[] = [Int32Array.from(nodes.keys())]
  const kinds: LabelKind[] = ['nodes']
  const texts = { hosts: hostsOf(sorted), zones: zonesOf(sorted) }
  for (const kind of ['hosts', 'zones'] as const) {
    const different = [...new Set(texts[kind])]
    if (different.length < span || different.length === nodes.length) continue
    labels.push(Int32Array.from(texts[kind], (text) => different.indexOf(text)))
    kinds.push(kind)
  }
  return { count: nodes.length, nodes, weights: sorted.map(({ weight }) => weight), span, labels, kinds }
}

function hostsOf(members: readonly Member[]): string[] {
  return members.map(({ node, host }) => (host === '' ? `node ${node}` : `host ${host}`))
}

/** Returns each member's zone. A host without a zone counts as its own zone. */
function zonesOf(members: readonly Member[]): string[] {
  const hosts = hostsOf(members)
  return members.map(({ zone }, i) => (zone === '' ? (hosts[i] as string) : `zone ${zone}`))
}

/** Converts node IDs to member indexes, or to `noMember`. */
export function membersOf(owners: Uint16Array, memberSet: MemberSet): Uint16Array {
  const memberOf = new Uint16Array(0x1_0000).fill(noMember)
  for (let member = 0; member < memberSet.count; member++)
    memberOf[memberSet.nodes[member] as NodeId] = member
  return owners.map((node) => memberOf[node] as number)
}

/** Counts the partitions of each member. */
export function countsOf(owners: Uint16Array, memberSet: MemberSet): Int32Array {
  const counts = new Int32Array(memberSet.count)
  for (const owner of owners) if (owner < memberSet.count) counts[owner] = (counts[owner] as number) + 1
  return counts
}

/** For each kind of label, counts the replica groups that contain the same label twice. */
export function violatingGroups(memberSet: MemberSet, owners: Uint16Array): number[] {
  return memberSet.labels.map((label) => {
    const named = Int32Array.from(owners, (owner) => (owner === noMember ? -1 : (label[owner] as number)))
    return groupsWithDuplicates(named, memberSet.span)
  })
}

/**
 * Counts the runs of `span` adjacent labels that contain a duplicate. Labels are small integers, and a
 * negative one means no label.
 */
function groupsWithDuplicates(labels: Int32Array, span: number): number {
  const { length } = labels
  const lastSeen = new Int32Array(1 + labels.reduce((most, label) => Math.max(most, label), 0)).fill(-1)
  // The latest position whose label has occurred again.
  let repeated = -1
  let count = 0
  for (let at = 0; at < length + span - 1; at++) {
    const label = labels[at % length] as number
    if (label >= 0) {
      repeated = Math.max(repeated, lastSeen[label] as number)
      lastSeen[label] = at
    }
    const start = at - span + 1
    if (start >= 0 && repeated >= start) count++
  }
  return count
}

// Shares. Each member gets its weighted share of the Q partitions, rounded down or up (Dynamo 4.2: a node's
// number of partitions follows its capacity).
//
// Invariants: the shares sum to Q, and floor(exact) <= share <= ceil(exact), where exact = Q * weight / (sum
// of weights). Rounding up goes first to members for which it adds no violating group, then to those that
// already own that many partitions, then to those that lose most by rounding down, and finally to the lowest
// indexes.

/** Corrects floating-point errors in the division, such as 255.99999999999997. */
function wholeIfClose(share: number): number {
  const whole = Math.round(share)
  return Math.abs(share - whole) < 1e-9 ? whole : share
}

export function chooseShares(memberSet: MemberSet, partitions: number, counts: Int32Array): Int32Array {
  const sum = memberSet.weights.reduce((total, weight) => total + weight, 0)
  const exact = memberSet.weights.map((weight) => wholeIfClose((partitions * weight) / sum))
  const shares = Int32Array.from(exact, Math.floor)
  const totals = memberSet.labels.map((label) => totalsOf(label, shares))
  const fitsMax = Math.floor(partitions / memberSet.span)

  /** The cost, in violating groups, of giving this member one more partition. Node violations weigh most. */
  const violationCost = (member: number): number => {
    let count = 0
    for (const [level, label] of memberSet.labels.entries()) {
      if (((totals[level] as Int32Array)[label[member] as number] as number) >= fitsMax) count += 8 >> level
    }
    return count
  }
  const rank = (member: number): readonly number[] => [
    violationCost(member),
    (counts[member] as number) > Math.floor(exact[member] as number) ? 0 : 1,
    Math.floor(exact[member] as number) - (partitions * (memberSet.weights[member] as number)) / sum,
    member,
  ]

  for (let left = partitions - sumOf(shares); left > 0; left--) {
    let chosen = -1
    let best: readonly number[] = []
    for (let member = 0; member < memberSet.count; member++) {
      if ((shares[member] as number) >= Math.ceil(exact[member] as number)) continue
      const found = rank(member)
      if (chosen >= 0 && compareRanks(found, best) >= 0) continue
      chosen = member
      best = found
    }
    shares[chosen] = (shares[chosen] as number) + 1
    for (const [level, label] of memberSet.labels.entries()) {
      const total = totals[level] as Int32Array
      total[label[chosen] as number] = (total[label[chosen] as number] as number) + 1
    }
  }
  return shares
}

/** The sum of shares for each label. */
export function totalsOf(label: Int32Array, shares: Int32Array): Int32Array {
  const totals = new Int32Array(Math.max(...label) + 1)
  for (const [member, number] of label.entries()) {
    totals[number] = (totals[number] as number) + (shares[member] as number)
  }
  return totals
}

export function compareRanks(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((value, i) => value !== b[i])
  return at < 0 ? 0 : (a[at] as number) - (b[at] as number)
}

function sumOf(values: Int32Array): number {
  return values.reduce((total, value) => total + value, 0)
}

// The properties of a member that matter for placement: its weight (Dynamo 4.2: the number of partitions
// follows capacity) and its failure domains (4.6: a key's replicas are in several data centers).

export interface Member {
  readonly node: NodeId
  /** The member's share of the ring relative to the other members. It is greater than 0, and usually 1. */
  readonly weight: number
  /** The process or machine in which the node runs, or '' if there is only one. */
  readonly host: string
  /** The host's rack, room or data center, or '' if there is only one. */
  readonly zone: string
}
