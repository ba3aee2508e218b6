// Dynamo 6.2, ensuring uniform load distribution: figure 8 for the three strategies from the code that
// clusters run, figure 6 from requests, the load of a dead node (4.2), and the size of the metadata.
//
// The reference figures are from an independent simulation of ownership at S = 30, N = 3.

import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { hashKey } from '../../../dist/core/ring/hash.js'
import {
  efficiency,
  type Loads,
  outOfBalance,
  ownership,
  type Partitioning,
  partitioning,
  requestLoads,
  type Strategy,
} from '../../../dist/lab/paper/strategies.js'
import { succession, takeover } from './takeover.js'

const replicaCount = 3
const nodesOf = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)

const equal = (nodeCount: number, partitions: number): Partitioning =>
  partitioning(3, { nodes: nodesOf(nodeCount), replicaCount, partitions, random: seededRandom(1) })

const random = (
  strategy: Strategy,
  nodeCount: number,
  tokens: number,
  partitions: number,
  seed: number,
): Partitioning =>
  partitioning(strategy, {
    nodes: nodesOf(nodeCount),
    replicaCount,
    tokens,
    partitions,
    random: seededRandom(seed, strategy),
  })

const meanOf = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0) / values.length

/** The load of the busiest node, relative to the mean. */
const peakOf = (loads: Loads): number => 1 / efficiency(loads)

describe('figure 8: the ratio of the mean load to the load of the hottest node', () => {
  // Each row has enough seeds for a standard error below 0.006.
  const reference = [
    [1, 0.44, 400],
    [8, 0.68, 100],
    [32, 0.82, 50],
    [64, 0.87, 30],
    [128, 0.9, 16],
    [256, 0.93, 10],
    [512, 0.95, 6],
  ] as const

  test.each(reference)('strategy 1, T = %i: %f', (tokens, figure, seeds) => {
    const found = Array.from({ length: seeds }, (_, seed) =>
      efficiency(ownership(random(1, 30, tokens, 0, seed), replicaCount)),
    )
    expect(Math.abs(meanOf(found) - figure)).toBeLessThanOrEqual(0.02)
  })

  // Q must be far above S T (6.2), or the partitions are too coarse for the tokens: T = 512 with Q = 4096 has
  // 0.94.
  test.each(reference)('strategy 2, T = %i: %f, as strategy 1', (tokens, figure, seeds) => {
    const partitions = Math.min(65_536, Math.max(4096, tokens * 30 * 8))
    const found = Array.from({ length: Math.ceil(seeds / 2) }, (_, seed) =>
      efficiency(ownership(random(2, 30, tokens, partitions, seed), replicaCount)),
    )
    expect(Math.abs(meanOf(found) - figure)).toBeLessThanOrEqual(0.02)
  })

  test.each([
    [64, 0.71],
    [128, 0.85],
    [256, 0.946],
    [512, 0.948],
    [480, 1],
    [960, 1],
    [1024, 0.975],
    [2048, 0.989],
    [4096, 0.996],
  ])('strategy 3, Q = %i: %f', (partitions, figure) => {
    const found = efficiency(ownership(equal(30, partitions), replicaCount))
    expect(Math.abs(found - figure)).toBeLessThanOrEqual(0.005)
    // No preference list names a node twice, so a node holds n times as many partitions as it owns. The
    // efficiency is therefore Q/S divided by its ceiling.
    const share = partitions / 30
    expect(found).toBeCloseTo(share / Math.ceil(share), 9)
  })

  test('256 partitions are enough for the threads of one process: 4 to 16 nodes', () => {
    for (let nodeCount = 4; nodeCount <= 16; nodeCount++) {
      expect(efficiency(ownership(equal(nodeCount, 256), replicaCount))).toBeGreaterThan(0.94)
    }
  })
})

describe('figure 6: the fewer keys are popular, the more nodes are out of balance', () => {
  test.each([
    [2000, 0.35, 0.6],
    [5000, 0.15, 0.35],
    [16_000, 0.01, 0.08],
    [50_000, 0, 0.01],
  ])(
    '%i requests in a window, for an eighth as many keys: from %f to %f of the nodes',
    (requests, min, max) => {
      const partitions = equal(30, 1024)
      const found = Array.from({ length: 12 }, (_, window) => {
        const draw = seededRandom(window)
        const popular = Array.from({ length: requests / 8 }, (_, key) => hashKey([window, 1], `user${key}`))
        const nextHash = () => popular[Math.floor(draw() * popular.length)] as number
        return outOfBalance(requestLoads(partitions, replicaCount, requests, nextHash))
      })
      expect(meanOf(found)).toBeGreaterThanOrEqual(min)
      expect(meanOf(found)).toBeLessThanOrEqual(max)
    },
  )
})

describe('4.2: one node dies', () => {
  /** Returns the load of the survivors, including the load that they took over. */
  function loadAfter(partitions: Partitioning, dead: number): Loads {
    const before = ownership(partitions, replicaCount)
    const extra = takeover(partitions, replicaCount, dead)
    return new Map([...extra].map(([node, load]) => [node, load + (before.get(node) as number)]))
  }

  test.each([
    [8, 256, 1.02],
    [16, 256, 1.04],
    [30, 1024, 1.05],
  ])(
    'strategy 3, S = %i, Q = %i: no survivor takes over more than 1.75 times the mean',
    (nodeCount, partitions, after) => {
      const found = equal(nodeCount, partitions)
      for (const dead of found.nodes) {
        expect(peakOf(takeover(found, replicaCount, dead)), `node ${dead}`).toBeLessThanOrEqual(1.75)
        expect(peakOf(loadAfter(found, dead)), `node ${dead}`).toBeLessThanOrEqual(after)
      }
    },
  )

  test('strategy 3, S = 30, Q = 256: 26 replicas for 29 survivors, none takes more than 2', () => {
    const found = equal(30, 256)
    for (const dead of found.nodes) {
      const partitionsOf = (loads: Loads) => Math.max(...loads.values()) * 256
      expect(partitionsOf(takeover(found, replicaCount, dead))).toBeLessThanOrEqual(2 + 1e-9)
      expect(partitionsOf(succession(found, dead))).toBeLessThanOrEqual(2 + 1e-9)
    }
  })

  // With random tokens, the load that is taken over does not stay within 1.5 times the mean (S = 8, 16, 30:
  // 1.8, 2.1, 3.8 at T = 32; 1.1, 1.3, 1.5 at T = 512), because a node's T tokens have T S random successors.
  // The resulting total load does stay within that bound.
  test.each([
    [1, 8],
    [1, 16],
    [1, 30],
    [2, 8],
    [2, 16],
    [2, 30],
  ] as const)(
    'strategy %i, S = %i, T = 32 to 512: every survivor has at most 1.5 times the mean load',
    (strategy, nodeCount) => {
      for (const tokens of [32, 128, 512]) {
        const seeds = tokens === 32 ? 10 : 2
        const taken: number[] = []
        for (let seed = 0; seed < seeds; seed++) {
          const found = random(strategy, nodeCount, tokens, 8192, seed)
          taken.push(peakOf(takeover(found, replicaCount, 1)))
          expect(peakOf(loadAfter(found, 1)), `T=${tokens} seed=${seed}`).toBeLessThanOrEqual(1.5)
        }
        expect(meanOf(taken)).toBeLessThan(tokens === 512 ? 1.75 : 4.5)
      }
    },
  )
})

describe('the membership metadata that every node holds', () => {
  test('is a table of nodes for strategy 3, and of tokens for the others', () => {
    expect(equal(30, 480).metadataBytes).toBe(960)
    expect(random(1, 30, 512, 0, 1).metadataBytes).toBe(92_160)
    expect(random(2, 30, 512, 4096, 1).metadataBytes).toBe(92_160)
  })

  test('is three orders of magnitude smaller with strategy 3, which is nevertheless better balanced', () => {
    const few = equal(30, 480)
    const many = random(1, 30, 8192, 0, 1)
    expect(many.metadataBytes / few.metadataBytes).toBeGreaterThan(1000)
    const reached = efficiency(ownership(many, replicaCount))
    expect(reached).toBeGreaterThan(0.97)
    expect(reached).toBeLessThan(efficiency(ownership(few, replicaCount)))
  })
})
