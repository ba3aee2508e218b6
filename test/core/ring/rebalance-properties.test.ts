// Laws that hold for any sequence of membership changes (Dynamo 4.2, 6.2): shares, violating groups and
// moves.

import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { placeOwners } from '../../../dist/core/ring/placement.js'
import type { Member } from '../../../dist/core/ring/planning/members.js'
import { describePlan, memoizedRebalance, rebalance } from '../../../dist/core/ring/planning/rebalance.js'
import { runs } from '../../support/runs.js'
import { countOf, groupsWithRepeat, movedBetween, replicasOf, violations } from './planning/members.js'

/** The possible changes; their numbers are taken modulo the number of nodes. */
type Change =
  | { readonly type: 'join'; readonly weight: number; readonly label: number }
  | { readonly type: 'leave'; readonly which: number }
  | { readonly type: 'weigh'; readonly which: number; readonly weight: number }

const label = fc.nat(5)

function changesWith(weight: fc.Arbitrary<number>): fc.Arbitrary<Change[]> {
  const change: fc.Arbitrary<Change> = fc.oneof(
    fc.record({ type: fc.constant('join' as const), weight, label }),
    fc.record({ type: fc.constant('leave' as const), which: fc.nat(63) }),
    fc.record({ type: fc.constant('weigh' as const), which: fc.nat(63), weight }),
  )
  return fc.array(change, { minLength: 1, maxLength: 12 })
}

const size = { partitions: fc.integer({ min: 8, max: 400 }), copies: fc.integer({ min: 1, max: 4 }) }

type Labels = (number: number) => Pick<Member, 'host' | 'zone'>
const noLabels: Labels = () => ({ host: '', zone: '' })

/** The members after each change; the last one never leaves. */
function* histories(changes: readonly Change[], labels: Labels): Generator<readonly Member[]> {
  let members: Member[] = [{ node: 1, weight: 1, ...labels(0) }]
  let next = 2
  for (const change of changes) {
    if (change.type === 'join') {
      members = [...members, { node: next++, weight: change.weight, ...labels(change.label) }]
    } else {
      const which = change.which % members.length
      if (change.type === 'weigh') {
        members = members.map((member, i) => (i === which ? { ...member, weight: change.weight } : member))
      } else if (members.length > 1) members = members.filter((_, i) => i !== which)
    }
    yield members
  }
}

function exactShares(members: readonly Member[], partitions: number): number[] {
  const sum = members.reduce((total, { weight }) => total + weight, 0)
  return members.map(({ weight }) => (partitions * weight) / sum)
}

function checkShares(owners: Uint16Array, members: readonly Member[]): void {
  for (const [i, exact] of exactShares(members, owners.length).entries()) {
    const found = countOf(owners, (members[i] as Member).node)
    // The share is rounded up or down. The tolerance allows for weights like 0.1, which are not exact.
    expect(found).toBeGreaterThanOrEqual(Math.floor(exact + 1e-6))
    expect(found).toBeLessThanOrEqual(Math.ceil(exact - 1e-6))
  }
}

/** Whether the members of each group can be kept apart, whichever shares are rounded up. */
function surelyApart(
  members: readonly Member[],
  partitions: number,
  span: number,
  of: (member: Member) => string,
): boolean {
  const totals = new Map<string, number>()
  for (const [i, exact] of exactShares(members, partitions).entries()) {
    const group = of(members[i] as Member)
    totals.set(group, (totals.get(group) ?? 0) + Math.ceil(exact - 1e-6))
  }
  return totals.size >= span && Math.max(...totals.values()) * span <= partitions
}

describe('any sequence of changes', () => {
  test('of equal members leaves a balanced ring, with no more violations or moves than a plan from scratch', () => {
    fc.assert(
      fc.property(
        fc.record({ ...size, changes: changesWith(fc.constant(1)) }),
        ({ partitions, copies, changes }) => {
          let owners = placeOwners(partitions, [1], copies)
          for (const members of histories(changes, noLabels)) {
            const before = owners
            owners = rebalance(before, members, copies)
            checkShares(owners, members)
            const fresh = placeOwners(
              partitions,
              members.map(({ node }) => node),
              copies,
            )
            expect(violations(owners, copies)).toBe(violations(fresh, copies))
            expect(movedBetween(before, owners).length).toBeLessThanOrEqual(
              movedBetween(before, fresh).length,
            )
          }
        },
      ),
      { numRuns: runs(60) },
    )
  })

  test('of weights leaves no node twice in a group, whenever that is possible', () => {
    const weight = fc.constantFrom(0.5, 1, 1, 2, 3)
    fc.assert(
      fc.property(fc.record({ ...size, changes: changesWith(weight) }), ({ partitions, copies, changes }) => {
        let owners = placeOwners(partitions, [1], copies)
        for (const members of histories(changes, noLabels)) {
          owners = rebalance(owners, members, copies)
          checkShares(owners, members)
          const span = Math.min(copies, members.length, partitions)
          const can = surelyApart(members, partitions, span, ({ node }) => String(node))
          if (can) expect(violations(owners, copies)).toBe(0)
        }
      }),
      { numRuns: runs(60) },
    )
  })

  test('keeps hosts and zones separated, whenever that is possible', () => {
    const labels: Labels = (number) => ({ host: `host ${number}`, zone: `zone ${number % 4}` })
    // An example in which the hosts can be separated, but their zones cannot.
    const joins = [0, 1, 4].map((label): Change => ({ type: 'join', weight: 1, label }))
    const unchanged: Change = { type: 'weigh', which: 0, weight: 1 }
    const hostsApartInOneZone = { partitions: 8, copies: 2, changes: [...joins, unchanged] }
    fc.assert(
      fc.property(
        fc.record({ ...size, changes: changesWith(fc.constant(1)) }),
        ({ partitions, copies, changes }) => {
          let owners = placeOwners(partitions, [1], copies)
          for (const members of histories(changes, labels)) {
            owners = rebalance(owners, members, copies)
            checkShares(owners, members)
            const span = Math.min(copies, members.length, partitions)
            for (const kind of ['host', 'zone'] as const) {
              const labelOf = (node: number) => members.find((member) => member.node === node)?.[kind]
              if (!surelyApart(members, partitions, span, (member) => member[kind])) continue
              expect(groupsWithRepeat(owners, span, labelOf), kind).toBe(0)
            }
          }
        },
      ),
      { numRuns: runs(60), examples: [[hostsApartInOneZone]] },
    )
  })
})

describe('after a single change', () => {
  const ring = fc.record({
    partitions: fc.constantFrom(100, 256, 500, 1024),
    nodeCount: fc.integer({ min: 8, max: 30 }),
    seed: fc.nat(63),
  })
  const membersTo = (count: number): Member[] =>
    Array.from({ length: count }, (_, i) => ({ node: i + 1, weight: 1, host: '', zone: '' }))

  test('a joining node gets no more than its share, and no partition moves to another node', () => {
    fc.assert(
      fc.property(ring, ({ partitions, nodeCount }) => {
        const before = placeOwners(
          partitions,
          membersTo(nodeCount).map(({ node }) => node),
          3,
        )
        const after = rebalance(before, membersTo(nodeCount + 1), 3)
        const moved = movedBetween(before, after)
        expect(moved.length).toBeLessThanOrEqual(Math.ceil(partitions / (nodeCount + 1)))
        for (const at of moved) expect(after[at]).toBe(nodeCount + 1)
      }),
      { numRuns: runs(40) },
    )
  })

  test('a node that leaves and rejoins may own different partitions, but nothing else has moved', () => {
    fc.assert(
      fc.property(ring, ({ partitions, nodeCount, seed }) => {
        const all = membersTo(nodeCount)
        const leaver = (seed % nodeCount) + 1
        const before = placeOwners(
          partitions,
          all.map(({ node }) => node),
          3,
        )
        const without = rebalance(
          before,
          all.filter(({ node }) => node !== leaver),
          3,
        )
        const back = rebalance(without, all, 3)
        for (const at of movedBetween(before, without)) expect(before[at]).toBe(leaver)
        for (const at of movedBetween(without, back)) expect(back[at]).toBe(leaver)
        expect(violations(back, 3)).toBe(0)
      }),
      { numRuns: runs(40) },
    )
  })

  test('with three zones and n = 3, the primaries of every partition are in three zones', () => {
    const zones = fc.record({
      rounds: fc.integer({ min: 3, max: 100 }),
      each: fc.integer({ min: 1, max: 5 }),
    })
    fc.assert(
      fc.property(zones, ({ rounds, each }) => {
        const partitions = 3 * each * rounds
        const members = membersTo(3 * each).map((member) => ({ ...member, zone: `zone ${member.node % 3}` }))
        const owners = rebalance(new Uint16Array(partitions), members, 3)
        for (let partition = 0; partition < partitions; partition++) {
          expect(new Set(replicasOf(owners, partition, 3).map((node) => node % 3)).size).toBe(3)
        }
      }),
      { numRuns: runs(30) },
    )
  })

  test('the report agrees with the plan', () => {
    fc.assert(
      fc.property(ring, ({ partitions, nodeCount, seed }) => {
        const all = membersTo(nodeCount)
        const others = all.filter(({ node }) => node !== (seed % nodeCount) + 1)
        const before = placeOwners(
          partitions,
          all.map(({ node }) => node),
          3,
        )
        const after = rebalance(before, others, 3)
        const report = describePlan(before, after, all, others, 3)
        expect(report.moved).toBe(movedBetween(before, after).length)
        for (const { node, before: had, after: has, gained, lost } of report.perNode) {
          expect([had, has]).toEqual([countOf(before, node), countOf(after, node)])
          expect(has - had).toBe(gained - lost)
        }
        const share = partitions / others.length
        expect(report.balance.after).toBeCloseTo(share / Math.ceil(share), 9)
        expect(report.violations.after.nodes).toBe(violations(after, 3))
        // With n = 3, a partition that changes its owner affects at most three replica sets.
        expect(report.replicaMoves).toBeGreaterThanOrEqual(report.moved)
        expect(report.replicaMoves).toBeLessThanOrEqual(3 * report.moved)
      }),
      { numRuns: runs(30) },
    )
  })
})

test('a memoized plan equals a new one, whichever input changes and whatever its caller does with it', () => {
  const memoized = memoizedRebalance()
  const members = [1, 2, 3, 4].map((node) => ({ node, weight: 1, host: '', zone: '' }))
  const before = placeOwners(16, [1, 2, 3], 2)
  const inputs: Parameters<typeof rebalance>[] = [
    [before, members, 2],
    [before, members, 4],
    [before.toReversed(), members, 2],
    [before, members.slice(1), 2],
    [before, members.map((member) => ({ ...member, weight: member.node })), 2],
    [before, members.map((member) => ({ ...member, host: `host ${member.node % 2}` })), 2],
    [before, members.map((member) => ({ ...member, zone: `zone ${member.node % 2}` })), 2],
  ]
  for (const input of inputs) {
    memoized(before, members, 2).fill(0)
    expect(memoized(...input)).toEqual(rebalance(...input))
  }
})
