// Which nodes have their shares rounded up.

import { describe, expect, test } from 'vitest'
import { chooseShares, type Member, memberSetOf } from '../../../../dist/core/ring/planning/members.js'
import { membersOf, nodesOf } from './members.js'

function sharesOf(
  members: readonly Member[],
  partitions: number,
  counts: readonly number[] = [],
  copies = 1,
): number[] {
  const memberSet = memberSetOf(members, copies, partitions)
  return [
    ...chooseShares(
      memberSet,
      partitions,
      Int32Array.from(memberSet.nodes, (_, i) => counts[i] ?? 0),
    ),
  ]
}

describe('shares', () => {
  test('differ by at most one, and the first nodes get more', () => {
    expect(sharesOf(membersOf(nodesOf(3)), 8)).toEqual([3, 3, 2])
    expect(sharesOf(membersOf(nodesOf(4)), 8)).toEqual([2, 2, 2, 2])
    expect(sharesOf(membersOf(nodesOf(5)), 3)).toEqual([1, 1, 1, 0, 0])
  })

  test('are rounded up for the nodes that already own more', () => {
    expect(sharesOf(membersOf(nodesOf(3)), 8, [2, 3, 3])).toEqual([2, 3, 3])
  })

  test('follow weights, and integral shares are not rounded', () => {
    const members = membersOf(nodesOf(3), (node) => ({ weight: node }))
    expect(sharesOf(members, 60)).toEqual([10, 20, 30])
    expect(sharesOf(members, 61)).toEqual([10, 20, 31])
    expect(
      sharesOf(
        membersOf(nodesOf(3), () => ({ weight: 0.1 })),
        9,
      ),
    ).toEqual([3, 3, 3])
  })

  test('are not rounded up for a node that would then appear twice in a group, if another node can take it', () => {
    // With n = 3 and 16 partitions, no node can own more than 5. Node 1's exact share is 5.33, and the
    // others' is 3.56.
    const members = membersOf(nodesOf(4), (node) => ({ weight: node === 1 ? 1.5 : 1 }))
    expect(sharesOf(members, 16, [9, 0, 0, 0], 3)).toEqual([5, 4, 4, 3])
  })

  test('are not rounded up twice in one zone if that causes violating groups', () => {
    // Three zones of two nodes get 85 of 255 partitions each, so one node in each zone has 43.
    const members = membersOf(nodesOf(6), (node) => ({ zone: `z${node % 3}` }))
    const shares = sharesOf(members, 255, [43, 43, 0, 43, 43, 0], 3)
    for (const zone of [0, 1, 2]) {
      const total = shares.reduce((sum, share, i) => sum + ((i + 1) % 3 === zone ? share : 0), 0)
      expect(total).toBe(85)
    }
  })
})
