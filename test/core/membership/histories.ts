// Generators of membership histories, and a simple rebalancing function, for the membership tests.

import fc from 'fast-check'
import type { HistoryEntry, MemberChange } from '../../../dist/core/membership/change.js'
import type { RingBase } from '../../../dist/core/membership/fold.js'
import {
  appendChange,
  compareEntries,
  emptyHistory,
  type History,
} from '../../../dist/core/membership/history.js'
import type { Member } from '../../../dist/core/ring/planning/members.js'

/** Few nodes, so that changes conflict. */
const node = fc.integer({ min: 1, max: 6 })
const weight = fc.oneof(
  fc.constantFrom(0.001, 1, 2, 1_000),
  fc.double({ min: 0.001, max: 1_000, noNaN: true }),
)
const name = fc.oneof(fc.constantFrom('', 'a', 'b'), fc.stringMatching(/^[\x21-\x7e]{0,64}$/))
const change: fc.Arbitrary<MemberChange> = fc.oneof(
  fc.record({ kind: fc.constant('join'), node, weight, host: name, zone: name }),
  fc.record({ kind: fc.constant('leave'), node }),
  fc.record({ kind: fc.constant('replace'), node, successor: node, weight, host: name, zone: name }),
  fc.record({ kind: fc.constant('weight'), node, weight }),
)

/** A plan, filtered so that it names each node only once. */
export const plan: fc.Arbitrary<readonly MemberChange[]> = fc
  .array(change, { minLength: 1, maxLength: 4 })
  .map((changes) => {
    const named = new Set<number>()
    return changes.filter((each) => {
      const nodes = each.kind === 'replace' ? [each.node, each.successor] : [each.node]
      if (new Set(nodes).size < nodes.length || nodes.some((one) => named.has(one))) return false
      for (const one of nodes) named.add(one)
      return true
    })
  })
  .filter((changes) => changes.length > 0)

/** An entry whose time, issuer and serial often coincide with those of an entry with different changes. */
export const anyEntry: fc.Arbitrary<HistoryEntry> = fc.record({
  at: fc.oneof(fc.integer({ min: 0, max: 6 }), fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER })),
  issuer: fc.integer({ min: 1, max: 3 }),
  serial: fc.integer({ min: 1, max: 3 }),
  changes: plan,
})

/** The reference implementation: sorted, without duplicates. */
export function historyOf(entries: readonly HistoryEntry[]): History {
  const sorted = [...entries].sort(compareEntries)
  return {
    entries: sorted.filter(
      (entry, i) => i === 0 || compareEntries(sorted[i - 1] as HistoryEntry, entry) !== 0,
    ),
  }
}

export const generatedHistory: fc.Arbitrary<History> = fc
  .array(anyEntry, { maxLength: 8 })
  .map((entries) => historyOf(entries))

export const base: RingBase = { partitions: 16, copies: 3, hash: 'halfsip', seed: [1, 2] }

/** Moves partitions from nodes above their share to nodes below it, from the first partition to the last. */
export function plainRebalance(
  before: Uint16Array,
  members: readonly Member[],
  _copies: number,
): Uint16Array {
  const total = members.reduce((sum, member) => sum + member.weight, 0)
  const room = new Map<number, number>()
  let left = before.length
  for (const member of members) {
    const share = Math.floor((before.length * member.weight) / total)
    room.set(member.node, share)
    left -= share
  }
  for (const member of members) {
    if (left === 0) break
    room.set(member.node, (room.get(member.node) as number) + 1)
    left--
  }
  const after = new Uint16Array(before.length)
  for (let i = 0; i < before.length; i++) {
    const owner = before[i] as number
    const free = room.get(owner) ?? 0
    if (free === 0) continue
    after[i] = owner
    room.set(owner, free - 1)
  }
  for (let i = 0; i < before.length; i++) {
    if (after[i] !== 0) continue
    const [taker, free] = [...room].find(([, each]) => each > 0) as [number, number]
    after[i] = taker
    room.set(taker, free - 1)
  }
  return after
}

export function joining(node: number, weight = 1, host = '', zone = ''): MemberChange {
  return { kind: 'join', node, weight, host, zone }
}

export function leaving(node: number): MemberChange {
  return { kind: 'leave', node }
}

/** The history of a cluster that was founded with these nodes. */
export function founded(nodes: readonly number[], at = 1_000): History {
  return appendChange(
    emptyHistory,
    nodes[0] as number,
    at,
    nodes.map((each) => joining(each)),
  )
}
