// Compares the initial plan of owners (Dynamo 6.2, strategy 3) with an exhaustive search for a better one.
// Also checks which nodes take over from a dead node (Dynamo 4.2), by walking every preference list.

import assert from 'node:assert/strict'
import { describe, expect, test } from 'vitest'
import { placeOwners } from '../../../dist/core/ring/placement.js'
import { runs, some } from '../../support/runs.js'
import { fewestViolations, nodesOf, violations } from './planning/members.js'

/**
 * The reference implementation: counts the groups of `span` adjacent partitions that contain a node twice.
 */
function countRows(owners: ArrayLike<number>, span: number): number {
  let count = 0
  for (let start = 0; start < owners.length; start++) {
    const row = new Set<number>()
    for (let i = 0; i < span; i++) row.add(owners[(start + i) % owners.length] as number)
    if (row.size < span) count++
  }
  return count
}

/**
 * Whether any balanced plan has fewer than `bound` violating groups. It tries all plans up to a renaming of
 * the nodes (a new node is always the lowest unused one), and abandons a branch that already has too many
 * violations.
 */
function existsBetter(partitions: number, nodeCount: number, span: number, bound: number): boolean {
  const plan: number[] = []
  const counts = new Array<number>(nodeCount).fill(0)
  const share = Math.floor(partitions / nodeCount)
  let heavyLeft = partitions % nodeCount
  const extend = (used: number, bad: number): boolean => {
    if (bad >= bound) return false
    if (plan.length === partitions) return countRows(plan, span) < bound
    for (let node = 0; node < Math.min(used + 1, nodeCount); node++) {
      const count = counts[node] as number
      const heavier = count === share
      if (count > share || (heavier && heavyLeft === 0)) continue
      if (heavier) heavyLeft--
      counts[node] = count + 1
      plan.push(node)
      const row = plan.slice(-span)
      const repeats = row.length === span && new Set(row).size < span
      const found = extend(Math.max(used, node + 1), bad + (repeats ? 1 : 0))
      plan.pop()
      counts[node] = count
      if (heavier) heavyLeft++
      if (found) return true
    }
    return false
  }
  return extend(0, 0)
}

function shares(owners: Uint16Array, nodes: readonly number[]): number[] {
  return nodes.map((node) => owners.filter((owner) => owner === node).length)
}

describe('a plan of owners', () => {
  test('starts with the nodes in order, and varies their order from round to round', () => {
    const owners = placeOwners(40, [1, 2, 3, 4, 5, 6, 7, 8], 3)
    const rounds = Array.from({ length: 5 }, (_, round) => owners.subarray(round * 8, round * 8 + 8).join())
    expect(rounds[0]).toMatch(/^1,2,3,/)
    expect(new Set(rounds).size).toBe(5)
  })

  test('of a large ring repeats a block, so that few preference lists differ', () => {
    const owners = placeOwners(8 * 200, nodesOf(8), 3)
    expect(owners.subarray(512, 1024)).toEqual(owners.subarray(0, 512))
    expect(violations(owners, 3)).toBe(0)
  })

  test('is round-robin when every node owns the same number of partitions', () => {
    expect([...placeOwners(6, [7, 8, 9], 3)]).toEqual([7, 8, 9, 7, 8, 9])
  })

  test('is deterministic', () => {
    expect(placeOwners(256, nodesOf(7), 3)).toEqual(placeOwners(256, nodesOf(7), 3))
  })

  test('gives each partition its own node when there are fewer partitions than nodes', () => {
    expect([...placeOwners(2, [4, 5, 6], 3)]).toEqual([4, 5])
  })

  test('of 256 partitions on 3 nodes with n = 3 has only the two unavoidable violating groups, at the wraparound', () => {
    const owners = placeOwners(256, [1, 2, 3], 3)
    expect(violations(owners, 3)).toBe(2)
    // Only the groups that start at 254 and 255 cross the wraparound. The other 254 have no violation.
    for (let start = 0; start + 3 <= 256; start++) {
      expect(new Set(owners.subarray(start, start + 3)).size).toBe(3)
    }
  })
})

describe('in an exhaustive search of balanced plans', () => {
  // Every Q up to 14, with every S and n up to 6.
  const cases: [number, number, number][] = []
  for (let partitions = 1; partitions <= 14; partitions++) {
    for (let nodeCount = 1; nodeCount <= 6; nodeCount++) {
      for (let copies = 1; copies <= 6; copies++) cases.push([partitions, nodeCount, copies])
    }
  }

  test.each([1, 2, 3, 4, 5, 6])('no plan for %i nodes has fewer violations', (nodeCount) => {
    for (const [partitions, , copies] of cases.filter(([, count]) => count === nodeCount)) {
      const name = `Q=${partitions} S=${nodeCount} n=${copies}`
      const span = Math.min(copies, nodeCount, partitions)
      const owners = placeOwners(partitions, nodesOf(nodeCount), copies)
      const found = violations(owners, copies)
      expect(found, name).toBe(countRows(owners, span))
      expect(found, name).toBe(fewestViolations(partitions, nodeCount, span))
      expect(existsBetter(partitions, nodeCount, span, found), name).toBe(false)
      const share = shares(owners, nodesOf(nodeCount))
      expect(Math.max(...share) - Math.min(...share), name).toBeLessThanOrEqual(1)
    }
  })

  test('the search itself finds a better plan where there is one', () => {
    expect(existsBetter(6, 3, 3, 1)).toBe(true)
    expect(existsBetter(4, 3, 3, 3)).toBe(true)
    expect(existsBetter(4, 3, 3, 2)).toBe(false)
  })
})

describe('plans for rings of realistic size', () => {
  test.each([256, 1024, 4096].slice(0, runs(3)))(
    'are balanced and have the fewest violations with %i partitions, 1 to 64 nodes and 1 to 16 replicas',
    (partitions) => {
      // Large rings take long to plan.
      const counted = nodesOf(64).filter((count) => partitions === 256 || count % 9 === 1)
      for (const nodeCount of some(counted, 16)) {
        const nodes = nodesOf(nodeCount)
        for (const copies of [1, 2, 3, 4, 5, 8, 15, 16]) {
          const name = `Q=${partitions} S=${nodeCount} n=${copies}`
          const owners = placeOwners(partitions, nodes, copies)
          const counts = new Array<number>(nodeCount).fill(0)
          for (const owner of owners) counts[owner - 1] = (counts[owner - 1] as number) + 1
          expect(Math.max(...counts) - Math.min(...counts), name).toBeLessThanOrEqual(1)
          const span = Math.min(copies, nodeCount)
          const clean = nodeCount > copies || partitions % nodeCount === 0
          expect(violations(owners, copies), name).toBe(clean ? 0 : span - 1)
        }
      }
    },
    300_000,
  )

  test('have their violating groups only at the wraparound', () => {
    for (let nodeCount = 2; nodeCount <= 16; nodeCount++) {
      const owners = placeOwners(1000, nodesOf(nodeCount), nodeCount)
      for (let start = 0; start + nodeCount <= 1000; start++) {
        const row = owners.subarray(start, start + nodeCount)
        assert.equal(new Set(row).size, nodeCount, `S=${nodeCount}, row ${start}`)
      }
    }
  })
})

/**
 * The reference implementation: counts the partitions that each survivor takes over from `dead`, and returns
 * the largest and the mean count.
 */
function takenOver(owners: Uint16Array, dead: number, copies: number): { largest: number; mean: number } {
  const extra = new Map([...new Set(owners)].filter((node) => node !== dead).map((node) => [node, 0]))
  let total = 0
  for (let partition = 0; partition < owners.length; partition++) {
    const list = new Set<number>()
    for (let at = partition; list.size <= copies && at < partition + owners.length; at++)
      list.add(owners[at % owners.length] as number)
    const order = [...list]
    if (!order.slice(0, copies).includes(dead)) continue
    const fallback = order[copies] as number
    extra.set(fallback, (extra.get(fallback) ?? 0) + 1)
    total++
  }
  return { largest: Math.max(...extra.values()), mean: total / extra.size }
}

describe('the load of a dead node is spread over all others', () => {
  test.each([
    [5, 256],
    [6, 256],
    [7, 100],
    [8, 128],
    [8, 256],
    [16, 256],
    [16, 1000],
    [30, 1024],
  ])('%i nodes, %i partitions: no node takes more than 1.75 times the mean', (nodeCount, partitions) => {
    const owners = placeOwners(partitions, nodesOf(nodeCount), 3)
    for (const dead of nodesOf(nodeCount)) {
      const { largest, mean } = takenOver(owners, dead, 3)
      expect(largest, `node ${dead}`).toBeLessThanOrEqual(1.75 * mean)
    }
  })

  test('with barely more partitions than pairs of nodes, no node takes more than two', () => {
    const owners = placeOwners(256, nodesOf(30), 3)
    for (const dead of nodesOf(30)) expect(takenOver(owners, dead, 3).largest).toBeLessThanOrEqual(2)
  })
})
