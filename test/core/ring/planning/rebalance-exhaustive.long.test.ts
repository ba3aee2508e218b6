// Every small ring: Q from 4 to 64, one to eight nodes and one to four replicas, while a node joins, leaves
// or is replaced. Each plan is compared with the proven minimum of violating groups, and with the moves of a
// plan made from scratch.

import { describe, expect, test } from 'vitest'
import { placeOwners } from '../../../../dist/core/ring/placement.js'
import { rebalance } from '../../../../dist/core/ring/planning/rebalance.js'
import {
  countOf,
  fewestViolations,
  groupsWithRepeat,
  membersOf,
  movedBetween,
  nodesOf,
  substitute,
} from './members.js'

const sizes: { readonly partitions: number; readonly nodeCount: number; readonly copies: number }[] = []
for (let partitions = 4; partitions <= 64; partitions++) {
  for (let nodeCount = 1; nodeCount <= 8; nodeCount++) {
    for (let copies = 1; copies <= 4; copies++) sizes.push({ partitions, nodeCount, copies })
  }
}

/**
 * Checks that the shares differ by at most one, with no avoidable violating group. It avoids expect(), which
 * is slow.
 */
function check(after: Uint16Array, nodes: readonly number[], copies: number, name: string): void {
  const counts = nodes.map((node) => countOf(after, node))
  const span = Math.min(copies, nodes.length, after.length)
  if (counts.reduce((a, b) => a + b) !== after.length) expect.fail(`${name}: others own something`)
  if (Math.max(...counts) - Math.min(...counts) > 1) expect.fail(`${name}: shares are ${counts}`)
  const rows = groupsWithRepeat(after, span, (node) => node)
  const fewest = fewestViolations(after.length, nodes.length, copies)
  if (rows !== fewest) expect.fail(`${name}: ${rows} rows are spoilt, ${fewest} must be`)
}

/** The fewest moves that give these nodes balanced shares. */
function fewestMoves(before: Uint16Array, nodes: readonly number[]): number {
  const share = Math.floor(before.length / nodes.length)
  const counts = nodes.map((node) => countOf(before, node))
  const kept = counts.reduce((sum, count) => sum + Math.min(count, share), 0)
  const more = counts.filter((count) => count > share).length
  return before.length - kept - Math.min(before.length % nodes.length, more)
}

function checkMoves(
  before: Uint16Array,
  after: Uint16Array,
  nodes: readonly number[],
  copies: number,
  name: string,
): void {
  const moved = movedBetween(before, after).length
  if (moved === fewestMoves(before, nodes)) return
  const fresh = movedBetween(before, placeOwners(before.length, nodes, copies)).length
  if (moved > fresh) expect.fail(`${name}: ${moved} move, ${fresh} would with a new plan`)
}

describe.each([1, 2, 3, 4])('with n = %i, the plan is balanced and has the fewest violations', (copies) => {
  const all = sizes.filter((size) => size.copies === copies)

  test('when a node joins', () => {
    for (const { partitions, nodeCount } of all) {
      const name = `Q=${partitions} S=${nodeCount} n=${copies}`
      const before = placeOwners(partitions, nodesOf(nodeCount), copies)
      const nodes = nodesOf(nodeCount + 1)
      const after = rebalance(before, membersOf(nodes), copies)
      check(after, nodes, copies, name)
      checkMoves(before, after, nodes, copies, name)
    }
  })

  test('when any node leaves', () => {
    for (const { partitions, nodeCount } of all) {
      const before = placeOwners(partitions, nodesOf(nodeCount), copies)
      for (const leaver of nodesOf(nodeCount)) {
        const name = `Q=${partitions} S=${nodeCount} n=${copies} leaver=${leaver}`
        const nodes = nodesOf(nodeCount).filter((node) => node !== leaver)
        if (nodes.length === 0) continue
        const after = rebalance(before, membersOf(nodes), copies)
        check(after, nodes, copies, name)
        checkMoves(before, after, nodes, copies, name)
      }
    }
  })

  test('when a node is replaced, and only its partitions move', () => {
    for (const { partitions, nodeCount } of all) {
      const before = placeOwners(partitions, nodesOf(nodeCount), copies)
      const nodes = nodesOf(nodeCount + 1).slice(1)
      const name = `Q=${partitions} S=${nodeCount} n=${copies}`
      const replaced = substitute(before, 1, nodeCount + 1)
      const after = rebalance(replaced, membersOf(nodes), copies)
      check(after, nodes, copies, name)
      if (movedBetween(replaced, after).length > 0) expect.fail(`${name}: others moved too`)
    }
  })

  test('when nodes join one by one until there are eight, and then the oldest leave', () => {
    for (let partitions = 4; partitions <= 64; partitions += 3) {
      let owners = placeOwners(partitions, [1], copies)
      const step = (nodes: readonly number[]) => {
        const name = `Q=${partitions} n=${copies} nodes=${nodes}`
        const after = rebalance(owners, membersOf(nodes), copies)
        check(after, nodes, copies, name)
        checkMoves(owners, after, nodes, copies, name)
        owners = after
      }
      for (let newest = 2; newest <= 8; newest++) step(nodesOf(newest))
      for (let oldest = 2; oldest <= 8; oldest++) step(nodesOf(8).slice(oldest - 1))
    }
  })
})
