// Members in the form that planning uses: numbered from 0 by their node, with labels that keep replicas apart (Dynamo 4.6
// spreads a preference list over data centers; here over hosts and zones).
//
// Invariants: the order of the input makes no difference. A member without a host is a host of its own, a host without a zone a
// zone of its own. Hosts, or zones, must differ within a row only when there are enough of them.

import { assert } from '../../../base/assert.js'
import { limits } from '../../../base/limits.js'
import type { NodeId } from '../../../base/units.js'

/** Members by number: 0 <= member < count. */
export interface Crew {
  readonly count: number
  readonly nodes: readonly NodeId[]
  readonly weights: readonly number[]
  /** Length of a row: `copies`, or fewer where there are fewer members or partitions. */
  readonly span: number
  /** What must differ within a row, the most important first: members, then hosts, then zones. */
  readonly labels: readonly Int32Array[]
  /** The kind of each of `labels`. */
  readonly kinds: readonly LabelKind[]
}

export type LabelKind = 'nodes' | 'hosts' | 'zones'

/** The owner of a partition whose node has left. */
export const noMember = 0xffff

export function crewOf(members: readonly Member[], copies: number, partitions: number): Crew {
  assert(members.length >= 1 && members.length <= limits.nodesMax, 'a ring has members')
  assert(copies >= 1 && partitions >= 1, 'a ring has copies and partitions')
  const sorted = [...members].sort((a, b) => a.node - b.node)
  const nodes = sorted.map(({ node }) => node)
  assert(new Set(nodes).size === nodes.length, 'a member is named once')
  for (const { node, weight } of sorted) {
    assert(Number.isInteger(node) && node >= 1 && node < noMember, 'a member is a node')
    assert(weight > 0 && Number.isFinite(weight), 'a weight is above 0')
  }
  const span = Math.min(copies, nodes.length, partitions)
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

/** A host without a zone is one of its own. */
function zonesOf(members: readonly Member[]): string[] {
  const hosts = hostsOf(members)
  return members.map(({ zone }, i) => (zone === '' ? (hosts[i] as string) : `zone ${zone}`))
}

/** Nodes as numbers of members, or `noMember`. */
export function membersOf(owners: Uint16Array, crew: Crew): Uint16Array {
  const memberOf = new Uint16Array(0x1_0000).fill(noMember)
  for (let member = 0; member < crew.count; member++) memberOf[crew.nodes[member] as NodeId] = member
  return owners.map((node) => memberOf[node] as number)
}

/** How many partitions each member has. */
export function countsOf(owners: Uint16Array, crew: Crew): Int32Array {
  const counts = new Int32Array(crew.count)
  for (const owner of owners) if (owner < crew.count) counts[owner] = (counts[owner] as number) + 1
  return counts
}

/** For each kind of label, the rows that name one twice. */
export function violatingRows(crew: Crew, owners: Uint16Array): number[] {
  return crew.labels.map((label) => {
    const named = Int32Array.from(owners, (owner) => (owner === noMember ? -1 : (label[owner] as number)))
    return rowsNamingTwice(named, crew.span)
  })
}

/** How many rows of `span` labels name one twice. Labels are small integers; a negative one is none. */
function rowsNamingTwice(labels: Int32Array, span: number): number {
  const { length } = labels
  const lastSeen = new Int32Array(1 + labels.reduce((most, label) => Math.max(most, label), 0)).fill(-1)
  // The latest position whose label comes again within the row.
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

// How many partitions each member gets: its weighted share of Q, rounded down or up (Dynamo 4.2: the number of partitions of a
// node follows its capacity).
//
// Invariants: shares sum to Q; floor(exact) <= share <= ceil(exact), with exact = Q * weight / (sum of weights). Rounded up are
// first members that add no violating row, then those that have the partition already, then those that lose most by rounding
// down, then the lowest numbers.

/** Repairs rounding errors of the division, such as 255.99999999999997. */
function wholeIfClose(share: number): number {
  const whole = Math.round(share)
  return Math.abs(share - whole) < 1e-9 ? whole : share
}

export function chooseShares(crew: Crew, partitions: number, counts: Int32Array): Int32Array {
  const sum = crew.weights.reduce((total, weight) => total + weight, 0)
  const exact = crew.weights.map((weight) => wholeIfClose((partitions * weight) / sum))
  const shares = Int32Array.from(exact, Math.floor)
  const totals = crew.labels.map((label) => totalsOf(label, shares))
  const fitsMax = Math.floor(partitions / crew.span)

  /** What one more partition for this member costs in violating rows; rows of nodes weigh most. */
  const spoils = (member: number): number => {
    let count = 0
    for (const [level, label] of crew.labels.entries()) {
      if (((totals[level] as Int32Array)[label[member] as number] as number) >= fitsMax) count += 8 >> level
    }
    return count
  }
  const rank = (member: number): readonly number[] => [
    spoils(member),
    (counts[member] as number) > Math.floor(exact[member] as number) ? 0 : 1,
    Math.floor(exact[member] as number) - (partitions * (crew.weights[member] as number)) / sum,
    member,
  ]

  for (let left = partitions - sumOf(shares); left > 0; left--) {
    let chosen = -1
    let best: readonly number[] = []
    for (let member = 0; member < crew.count; member++) {
      if ((shares[member] as number) >= Math.ceil(exact[member] as number)) continue
      const found = rank(member)
      if (chosen >= 0 && !isBefore(found, best)) continue
      chosen = member
      best = found
    }
    shares[chosen] = (shares[chosen] as number) + 1
    for (const [level, label] of crew.labels.entries()) {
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

function isBefore(a: readonly number[], b: readonly number[]): boolean {
  for (let i = 0; i < a.length; i++) {
    if (a[i] !== b[i]) return (a[i] as number) < (b[i] as number)
  }
  return false
}

function sumOf(values: Int32Array): number {
  return values.reduce((total, value) => total + value, 0)
}

// What the ring knows of a member: its weight (Dynamo 4.2: the number of partitions follows the capacity) and what it fails
// together with (4.6: the copies of a key lie in several data centres).

export interface Member {
  readonly node: NodeId
  /** Share of the ring relative to the other members, > 0; usually 1. */
  readonly weight: number
  /** The process or machine that the node runs in. '' when there is only one. */
  readonly host: string
  /** The rack, room or data centre of the host. '' when there is only one. */
  readonly zone: string
}
