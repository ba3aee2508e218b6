// Tests the load balance metrics on rings that are small enough to check by hand.

import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import {
  byOwners,
  efficiency,
  outOfBalance,
  ownership,
  requestLoads,
} from '../../../dist/lab/paper/strategies.js'
import { succession, takeover } from './takeover.js'

const small = byOwners([1, 2, 3], Uint16Array.of(1, 2, 1, 3))

describe('ownership', () => {
  test('with one replica, each node holds the partitions that it owns', () => {
    expect([...ownership(small, 1)]).toEqual([
      [1, 0.5],
      [2, 0.25],
      [3, 0.25],
    ])
  })

  test('with two replicas, the next node holds a partition too', () => {
    // 1 2 | 2 1 | 1 3 | 3 1
    expect([...ownership(small, 2)]).toEqual([
      [1, 1],
      [2, 0.5],
      [3, 0.5],
    ])
  })

  test('with more replicas than nodes, every node holds everything', () => {
    expect(efficiency(ownership(small, 5))).toBe(1)
  })
})

describe('load balance', () => {
  test('efficiency is the mean load divided by the maximum', () => {
    expect(efficiency(ownership(small, 1))).toBeCloseTo(1 / 3 / 0.5)
  })

  test('nodes 15 percent off the mean are out of balance', () => {
    const loads = (...values: number[]) => new Map(values.map((value, node) => [node, value]))
    expect(outOfBalance(loads(100, 100, 100, 100))).toBe(0)
    expect(outOfBalance(loads(86, 100, 100, 114))).toBe(0)
    expect(outOfBalance(loads(85, 100, 100, 115))).toBe(0.5)
  })
})

describe('requests', () => {
  test('count for each of the first n nodes of their keys', () => {
    const hashes = [0, 0, 0.3, 0.9].map((share) => share * 2 ** 32)
    let next = 0
    const loads = requestLoads(small, 2, 4, () => hashes[next++] as number)
    expect([...loads]).toEqual([
      [1, 4],
      [2, 3],
      [3, 1],
    ])
  })

  test('for evenly drawn keys approach the shares of ownership', () => {
    const random = seededRandom(1)
    const loads = requestLoads(small, 2, 100_000, () => random() * 2 ** 32)
    for (const [node, share] of ownership(small, 2)) {
      expect((loads.get(node) ?? 0) / 100_000).toBeCloseTo(share, 2)
    }
  })
})

describe('when a node dies', () => {
  test('the first fallback takes over its replicas, and the second node takes over coordination', () => {
    // The preference lists are 1 2 3 | 2 1 3 | 1 3 2 | 3 1 2, with a quarter of the keys each.
    expect([...takeover(small, 2, 1)]).toEqual([
      [2, 0.5],
      [3, 0.5],
    ])
    expect([...takeover(small, 1, 1)]).toEqual([
      [2, 0.25],
      [3, 0.25],
    ])
    expect([...succession(small, 1)]).toEqual([
      [2, 0.25],
      [3, 0.25],
    ])
    expect([...succession(small, 2)]).toEqual([
      [1, 0.25],
      [3, 0],
    ])
  })

  test('no node takes over when every node holds every partition', () => {
    expect([...takeover(small, 3, 1).values()]).toEqual([0, 0])
  })
})
