// Reports of plans that are small enough to check by hand, and a comparison with simple counts for larger
// ones.

import { describe, expect, test } from 'vitest'
import { placeOwners } from '../../../../dist/core/ring/placement.js'
import { describePlan, rebalance } from '../../../../dist/core/ring/planning/rebalance.js'
import { membersOf, movedBetween, nodesOf, replicasOf } from './members.js'

describe('the report of a plan', () => {
  test('describes a join', () => {
    const before = Uint16Array.of(1, 2, 1, 2, 1, 2)
    const after = Uint16Array.of(3, 2, 1, 3, 1, 2)
    const report = describePlan(before, after, membersOf([1, 2]), membersOf([3, 2, 1]), 2)
    expect(report).toEqual({
      moved: 2,
      perNode: [
        { node: 1, before: 3, after: 2, gained: 0, lost: 1 },
        { node: 2, before: 3, after: 2, gained: 0, lost: 1 },
        { node: 3, before: 0, after: 2, gained: 2, lost: 0 },
      ],
      balance: { before: 1, after: 1 },
      violations: { before: { nodes: 0, hosts: 0, zones: 0 }, after: { nodes: 0, hosts: 0, zones: 0 } },
      // The new node owns two partitions, and is the second replica of two more.
      replicaMoves: 4,
    })
  })

  test('describes the departure of a node that only the ring named', () => {
    const report = describePlan(
      Uint16Array.of(1, 2, 9, 1),
      Uint16Array.of(1, 2, 2, 1),
      membersOf([1, 2]),
      membersOf([1, 2]),
      1,
    )
    expect(report.moved).toBe(1)
    expect(report.perNode.at(-1)).toEqual({ node: 9, before: 1, after: 0, gained: 0, lost: 1 })
    expect(report.replicaMoves).toBe(1)
  })

  test('shows only gains for the first plan', () => {
    const nobody = new Uint16Array(6)
    const report = describePlan(nobody, Uint16Array.of(1, 2, 3, 1, 2, 3), [], membersOf([1, 2, 3]), 2)
    expect(report.moved).toBe(6)
    expect(report.replicaMoves).toBe(12)
    expect(report.balance).toEqual({ before: 0, after: 1 })
    expect(report.perNode[0]).toEqual({ node: 1, before: 0, after: 2, gained: 2, lost: 0 })
    expect(report.violations.before).toEqual({ nodes: 0, hosts: 0, zones: 0 })
  })

  test('computes the balance relative to the weights', () => {
    const members = membersOf([1, 2], (node) => ({ weight: node === 1 ? 3 : 1 }))
    const plan = Uint16Array.of(1, 1, 1, 2)
    expect(describePlan(plan, plan, members, members, 1).balance.after).toBe(1)
    expect(describePlan(plan, plan, membersOf([1, 2]), membersOf([1, 2]), 1).balance.after).toBeCloseTo(2 / 3)
  })

  test('counts the groups that contain a node, a host or a zone twice', () => {
    const labels = [
      ['a', 'x'],
      ['b', 'x'],
      ['c', 'y'],
      ['a', 'z'],
    ] as const
    const members = membersOf(nodesOf(4), (node) => {
      const [host, zone] = labels[node - 1] as readonly [string, string]
      return { host, zone }
    })
    // The groups are 1 2 | 2 3 | 3 4 | 4 1 | 1 1 | 1 1. Nodes 4 and 1 share a host, and nodes 1 and 2 share a
    // zone.
    const plan = Uint16Array.of(1, 2, 3, 4, 1, 1)
    const { violations } = describePlan(plan, plan, members, members, 2)
    expect(violations.after).toEqual({ nodes: 2, hosts: 3, zones: 3 })
  })

  test('counts no violations for zones if there are too few, or for hosts if every node has its own', () => {
    const members = membersOf(nodesOf(4), (node) => ({ host: `h${node}`, zone: `z${node % 2}` }))
    const plan = placeOwners(64, nodesOf(4), 3)
    const { violations } = describePlan(plan, plan, members, members, 3)
    expect(violations.after).toEqual({ nodes: 0, hosts: 0, zones: 0 })
  })
})

describe('the report agrees with a brute-force count', () => {
  test.each([
    [3, 4, 256],
    [8, 7, 256],
    [5, 9, 100],
    [4, 3, 64],
  ])('when %i nodes become %i, with %i partitions', (from, to, partitions) => {
    const before = placeOwners(partitions, nodesOf(from), 3)
    const after = rebalance(before, membersOf(nodesOf(to)), 3)
    const report = describePlan(before, after, membersOf(nodesOf(from)), membersOf(nodesOf(to)), 3)
    expect(report.moved).toBe(movedBetween(before, after).length)
    expect(report.perNode.reduce((sum, { gained }) => sum + gained, 0)).toBe(report.moved)
    expect(report.perNode.reduce((sum, { lost }) => sum + lost, 0)).toBe(report.moved)
    let moves = 0
    for (let partition = 0; partition < partitions; partition++) {
      const had = replicasOf(before, partition, 3)
      moves += replicasOf(after, partition, 3).filter((node) => !had.includes(node)).length
    }
    expect(report.replicaMoves).toBe(moves)
  })

  test('for a ring of the largest size in which one node owns nearly all partitions', () => {
    const before = new Uint16Array(65_536).fill(1)
    before[65_535] = 2
    const after = rebalance(before, membersOf([1, 2, 3]), 3)
    const report = describePlan(before, after, membersOf([1, 2]), membersOf([1, 2, 3]), 3)
    // Two nodes held every partition, and the third must receive a replica of each.
    expect(report.replicaMoves).toBe(65_536)
    expect(report.balance.before).toBeCloseTo(65_536 / 2 / 65_535)
    expect(report.violations.after.nodes).toBeLessThanOrEqual(2)
  })
})
