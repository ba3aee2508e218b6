// Which partitions move when members join, leave, are replaced or change their weight (Dynamo 4.2, 6.2).

import { describe, expect, test } from 'vitest'
import { placeOwners } from '../../../../dist/core/ring/placement.js'
import type { Member } from '../../../../dist/core/ring/planning/members.js'
import { rebalance } from '../../../../dist/core/ring/planning/rebalance.js'
import { byOwners, efficiency } from '../../../../dist/lab/paper/strategies.js'
import { takeover } from '../../../lab/paper/takeover.js'
import {
  countOf,
  groupsWithRepeat,
  membersOf,
  movedBetween,
  nodesOf,
  replicasOf,
  substitute,
  violations,
} from './members.js'

const ringOf = (members: readonly Member[], partitions: number, copies = 3): Uint16Array =>
  rebalance(new Uint16Array(partitions), members, copies)

const sizes = [
  [3, 256],
  [4, 256],
  [5, 256],
  [8, 256],
  [15, 256],
  [8, 1024],
  [30, 1024],
  [63, 4096],
] as const

describe('a plan from scratch', () => {
  test.each(sizes)('equals placeOwners for %i equal members and %i partitions', (nodeCount, partitions) => {
    const plan = ringOf(membersOf(nodesOf(nodeCount)), partitions)
    expect(plan).toEqual(placeOwners(partitions, nodesOf(nodeCount), 3))
  })

  test('does not depend on the order of the members', () => {
    const members = membersOf(nodesOf(9), (node) => ({ weight: (node % 3) + 1, zone: `z${node % 4}` }))
    const before = ringOf(members, 256)
    expect(ringOf([...members].reverse(), 256)).toEqual(before)
    const fewer = members.filter(({ node }) => node !== 4)
    expect(rebalance(before, [...fewer].reverse(), 3)).toEqual(rebalance(before, fewer, 3))
  })

  test('is left unchanged by a rebalance for the same members', () => {
    for (const [nodeCount, partitions] of sizes) {
      const plan = placeOwners(partitions, nodesOf(nodeCount), 3)
      expect(rebalance(plan, membersOf(nodesOf(nodeCount)), 3)).toEqual(plan)
    }
  })
})

describe('when a node joins', () => {
  test.each(sizes)(
    '%i nodes with %i partitions, only it gains partitions, and all others give evenly',
    (nodeCount, partitions) => {
      const before = placeOwners(partitions, nodesOf(nodeCount), 3)
      const joiner = nodeCount + 1
      const after = rebalance(before, membersOf(nodesOf(joiner)), 3)
      const moved = movedBetween(before, after)
      expect(moved.length).toBe(Math.floor(partitions / joiner))
      for (const at of moved) expect(after[at]).toBe(joiner)
      expect(violations(after, 3)).toBe(0)

      const given = nodesOf(nodeCount).map((node) => countOf(before, node) - countOf(after, node))
      const mean = moved.length / nodeCount
      expect(Math.max(...given)).toBeLessThanOrEqual(Math.max(Math.ceil(mean), 1.5 * mean))
      expect(Math.max(...given) - Math.min(...given)).toBeLessThanOrEqual(1)
    },
  )
})

describe('when a node leaves', () => {
  const roomy = sizes.filter(([nodeCount]) => nodeCount >= 8)

  test.each(roomy)(
    '%i nodes with %i partitions, only its partitions move, to all others',
    (nodeCount, partitions) => {
      const before = placeOwners(partitions, nodesOf(nodeCount), 3)
      for (const leaver of [1, 2, nodeCount]) {
        const others = nodesOf(nodeCount).filter((node) => node !== leaver)
        const after = rebalance(before, membersOf(others), 3)
        for (const at of movedBetween(before, after)) expect(before[at]).toBe(leaver)
        expect(countOf(after, leaver)).toBe(0)
        expect(violations(after, 3)).toBe(0)
        const counts = others.map((node) => countOf(after, node))
        expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
      }
    },
  )

  test('and rejoins, it gets as many partitions as it had, and nothing else moves', () => {
    const before = placeOwners(256, nodesOf(8), 3)
    const without = rebalance(before, membersOf([1, 2, 3, 4, 5, 6, 7]), 3)
    const back = rebalance(without, membersOf(nodesOf(8)), 3)
    expect(countOf(back, 8)).toBe(32)
    for (const at of movedBetween(without, back)) expect(back[at]).toBe(8)
  })

  // Any three adjacent owners differ and only four nodes remain, so the neighbors of a leaver's partition
  // rule out most candidates.
  test('a ring of five, more than its share moves, but far less than with a new plan', () => {
    const before = placeOwners(256, nodesOf(5), 3)
    const after = rebalance(before, membersOf(nodesOf(4)), 3)
    expect(violations(after, 3)).toBe(0)
    expect(movedBetween(before, after).length).toBeLessThanOrEqual(110)
    expect(movedBetween(before, placeOwners(256, nodesOf(4), 3)).length).toBeGreaterThan(180)
  })

  test('a ring of four, the remaining three have the fewest possible violating groups', () => {
    const after = rebalance(placeOwners(256, nodesOf(4), 3), membersOf([1, 3, 4]), 3)
    expect(violations(after, 3)).toBe(2)
  })
})

describe('when nodes are replaced', () => {
  test('a successor takes over every partition of its predecessor', () => {
    const before = placeOwners(256, nodesOf(5), 3)
    const wanted = substitute(before, 2, 9)
    expect([...wanted]).toEqual([...before].map((node) => (node === 2 ? 9 : node)))
    expect(rebalance(before, membersOf([1, 3, 4, 5, 9]), 3)).toEqual(wanted)
  })

  test('two by three at once, partitions move only to the new nodes', () => {
    const before = placeOwners(256, nodesOf(8), 3)
    const after = rebalance(before, membersOf([3, 4, 5, 6, 7, 8, 9, 10, 11]), 3)
    expect(violations(after, 3)).toBe(0)
    // 256 / 9 is 28 partitions each, and 4 nodes get one more.
    const moved = movedBetween(before, after)
    expect(moved.length).toBeLessThanOrEqual(3 * 29)
    for (const at of moved) expect(after[at]).toBeGreaterThanOrEqual(9)
  })
})

describe('weights', () => {
  test.each([256, 512, 1024])(
    'with Q = %i, a node of weight 2 owns twice as many partitions',
    (partitions) => {
      for (const nodeCount of [4, 8, 16]) {
        const members = membersOf(nodesOf(nodeCount), (node) => ({ weight: node === 3 ? 2 : 1 }))
        const before = placeOwners(partitions, nodesOf(nodeCount), 3)
        for (const plan of [ringOf(members, partitions), rebalance(before, members, 3)]) {
          const others = (partitions - countOf(plan, 3)) / (nodeCount - 1)
          expect(Math.abs(countOf(plan, 3) / others - 2)).toBeLessThanOrEqual(0.1)
          // With four nodes it needs more than a third of all partitions, so violations are unavoidable.
          if (nodeCount > 4) expect(violations(plan, 3)).toBe(0)
        }
      }
    },
  )

  test('a node whose weight increases takes partitions from the others, and nothing else moves', () => {
    const before = placeOwners(256, nodesOf(8), 3)
    const heavier = membersOf(nodesOf(8), (node) => ({ weight: node === 5 ? 2 : 1 }))
    const after = rebalance(before, heavier, 3)
    const moved = movedBetween(before, after)
    for (const at of moved) expect(after[at]).toBe(5)
    // Its exact share is 56.9. Rounding down to 56 moves one partition fewer.
    expect(countOf(after, 5)).toBe(56)
    expect(moved.length).toBe(56 - 32)
  })
})

describe('hosts and zones', () => {
  const three = membersOf(nodesOf(9), (node) => ({ zone: `zone ${node % 3}`, host: `host ${node % 5}` }))
  const zoneOf = (members: readonly Member[]) => (node: number) => members.find((m) => m.node === node)?.zone
  const hostOf = (members: readonly Member[]) => (node: number) => members.find((m) => m.node === node)?.host

  test('with three zones and n = 3, the primaries of every partition are in three zones', () => {
    const plan = ringOf(three, 252)
    for (let partition = 0; partition < 252; partition++) {
      const zones = replicasOf(plan, partition, 3).map(zoneOf(three))
      expect(new Set(zones).size).toBe(3)
    }
    expect(nodesOf(9).map((node) => countOf(plan, node))).toEqual(new Array(9).fill(28))
  })

  test('with 256 partitions in three zones, shares take priority, and a few groups contain a zone twice', () => {
    const plan = ringOf(three, 256)
    const spoilt = groupsWithRepeat(plan, 3, zoneOf(three))
    expect(spoilt).toBeGreaterThan(0)
    expect(spoilt).toBeLessThanOrEqual(4)
    expect(groupsWithRepeat(plan, 3, hostOf(three))).toBeLessThanOrEqual(4)
    expect(violations(plan, 3)).toBe(0)
  })

  test('four zones stay separated when one of them loses a node', () => {
    const members = membersOf(nodesOf(8), (node) => ({ zone: `zone ${node % 4}` }))
    const before = ringOf(members, 1024)
    expect(groupsWithRepeat(before, 3, zoneOf(members))).toBe(0)
    const left = members.filter(({ node }) => node !== 6)
    const after = rebalance(before, left, 3)
    expect(groupsWithRepeat(after, 3, zoneOf(left))).toBe(0)
    expect(violations(after, 3)).toBe(0)
  })

  test.each([
    [6, 7],
    [9, 10],
    [9, 8],
  ])(
    'where three zones cannot stay separated, going from %i to %i nodes moves little more than necessary',
    (was, is) => {
      const inZones = (count: number) => membersOf(nodesOf(count), (node) => ({ zone: `zone ${node % 3}` }))
      const before = ringOf(inZones(was), 256)
      const moved = movedBetween(before, rebalance(before, inZones(is), 3)).length
      expect(moved).toBeLessThanOrEqual(1.1 * Math.ceil(256 / Math.max(was, is)))
    },
  )

  test('replicas are on separate hosts when no zones are given', () => {
    const members = membersOf(nodesOf(12), (node) => ({ host: `host ${node % 4}` }))
    const plan = ringOf(members, 256)
    expect(groupsWithRepeat(plan, 3, hostOf(members))).toBe(0)
    const joined = [...members, ...membersOf([13, 14], (node) => ({ host: `host ${node}` }))]
    const after = rebalance(plan, joined, 3)
    expect(groupsWithRepeat(after, 3, hostOf(joined))).toBe(0)
    for (const at of movedBetween(plan, after)) expect(after[at]).toBeGreaterThan(12)
  })

  test('zones are ignored if there are fewer of them than replicas', () => {
    const members = membersOf(nodesOf(6), (node) => ({ zone: `zone ${node % 2}` }))
    expect(ringOf(members, 256)).toEqual(placeOwners(256, nodesOf(6), 3))
  })
})

describe('the load of a dead node is spread over all others', () => {
  const peak = (owners: Uint16Array, nodes: readonly number[]): number =>
    Math.max(...nodes.map((dead) => 1 / efficiency(takeover(byOwners(nodes, owners), 3, dead))))

  test('in a ring that grew from 4 to 16 nodes and shrank to 8', () => {
    let owners = placeOwners(1024, nodesOf(4), 3)
    for (let count = 5; count <= 16; count++) owners = rebalance(owners, membersOf(nodesOf(count)), 3)
    expect(peak(owners, nodesOf(16))).toBeLessThanOrEqual(1.5)
    for (let count = 15; count >= 8; count--) owners = rebalance(owners, membersOf(nodesOf(count)), 3)
    expect(peak(owners, nodesOf(8))).toBeLessThanOrEqual(1.5)
  })

  test('in proportion to their weights', () => {
    const members = membersOf(nodesOf(10), (node) => ({ weight: node <= 3 ? 2 : 1 }))
    const ring = byOwners(nodesOf(10), ringOf(members, 1024))
    for (const dead of nodesOf(10)) {
      const extra = takeover(ring, 3, dead)
      const loads = members
        .filter(({ node }) => node !== dead)
        .map(({ node, weight }) => (extra.get(node) ?? 0) / weight)
      const mean = loads.reduce((a, b) => a + b, 0) / loads.length
      expect(Math.max(...loads) / mean, `node ${dead}`).toBeLessThanOrEqual(1.5)
    }
  })
})

describe('planning time', () => {
  // Measured at 2 ms and at 0.1 to 0.2 s. The limits leave room for a busy machine.
  test.each([
    [1024, 30, 1000],
    [65_536, 64, 10_000],
  ])(
    'is bounded for a leave and a rejoin with %i partitions and %i nodes',
    (partitions, nodeCount, msMax) => {
      const before = placeOwners(partitions, nodesOf(nodeCount), 3)
      const begun = performance.now()
      const without = rebalance(before, membersOf(nodesOf(nodeCount - 1)), 3)
      rebalance(without, membersOf(nodesOf(nodeCount)), 3)
      expect(performance.now() - begun).toBeLessThan(msMax)
    },
  )
})

test('invalid members are an internal error', () => {
  const before = new Uint16Array(8)
  expect(() => rebalance(before, [], 1)).toThrow('has members')
  expect(() => rebalance(before, membersOf([1, 1]), 1)).toThrow('named once')
  expect(() => rebalance(before, membersOf([0]), 1)).toThrow('is a node')
  expect(() =>
    rebalance(
      before,
      membersOf([1], () => ({ weight: 0 })),
      1,
    ),
  ).toThrow('above 0')
})
