// Figure 8: how evenly the three partitioning strategies spread load, against the memory that each node needs
// for the ring. The result is computed from each node's share of the ring, using the production code for the
// third strategy and implementations of its two predecessors.

import { seededRandom } from '../../../base/random.js'
import type { Finding, Lesson } from '../lesson.js'
import { line } from '../series.js'
import { pause } from '../setup.js'
import { meanOf } from '../statistics.js'
import { efficiency, ownership, partitioning, type Strategy } from '../strategies.js'

const nodes = Array.from({ length: 30 }, (_, index) => index + 1)
const replicaCount = 3

/** The tokens per node, and the number of rings to average over. With few tokens, rings vary more. */
const randomTokens = [
  { tokens: 8, rings: 60 },
  { tokens: 32, rings: 30 },
  { tokens: 64, rings: 20 },
  { tokens: 128, rings: 10 },
  { tokens: 256, rings: 6 },
  { tokens: 512, rings: 4 },
] as const
const equalPartitions = [64, 128, 256, 480, 512, 960, 1024, 2048, 4096] as const

interface Measured {
  /** T for random tokens, Q for equal partitions. */
  readonly size: number
  readonly bytes: number
  readonly efficiency: number
}

export const figure8: Lesson = {
  id: 'fig-8',
  section: '6.2',
  title: 'Three ways to place partitions',
  question: 'Which strategy spreads load most evenly?',
  method: 'computed',
  seconds: { quick: 4, whole: 20 },
  run: async ({ seed, isQuick, signal }) => {
    const scale = isQuick ? 1 : 5
    const byTokens = async (strategy: Strategy) => {
      const found: Measured[] = []
      for (const { tokens, rings } of randomTokens) {
        // The partitions must be much smaller than the ranges between tokens.
        const partitions = Math.min(65_536, Math.max(4096, tokens * nodes.length * 8))
        const count = strategy === 1 ? rings * scale : Math.ceil((rings * scale) / 4)
        const reached: number[] = []
        let bytes = 0
        for (let ring = 0; ring < count; ring++) {
          await pause(signal)
          const random = seededRandom(seed + ring, strategy)
          const drawn = partitioning(strategy, { nodes, replicaCount, tokens, partitions, random })
          reached.push(efficiency(ownership(drawn, replicaCount)))
          bytes = drawn.metadataBytes
        }
        found.push({ size: tokens, bytes, efficiency: meanOf(reached) })
      }
      return found
    }
    const equal = equalPartitions.map((partitions): Measured => {
      const one = partitioning(3, { nodes, replicaCount, partitions, random: seededRandom(seed) })
      return {
        size: partitions,
        bytes: one.metadataBytes,
        efficiency: efficiency(ownership(one, replicaCount)),
      }
    })
    return findingOf(await byTokens(1), await byTokens(2), equal)
  },
}

function findingOf(
  first: readonly Measured[],
  second: readonly Measured[],
  third: readonly Measured[],
): Finding {
  const sizeOf = (some: readonly Measured[], size: number) =>
    some.find((one) => one.size === size) as Measured
  const [one, two] = [sizeOf(first, 128), sizeOf(second, 128)]
  const three = sizeOf(third, 960)
  const holds = three.efficiency > one.efficiency && three.efficiency > two.efficiency
  const points = (some: readonly Measured[]) => some.map((each) => [each.bytes, each.efficiency] as const)
  return {
    compared: [
      { name: '1: random tokens, 128 per node', unit: 'ratio', ours: one.efficiency },
      {
        name: '2: equal partitions, 128 random tokens per node',
        unit: 'ratio',
        paper: [0.84, 0.88],
        ours: two.efficiency,
      },
      { name: '3: equal partitions, Q/S per node', unit: 'ratio', paper: 1, ours: three.efficiency },
    ],
    plots: [
      {
        type: 'series',
        title: 'Efficiency of load balancing by the size of the ring',
        x: { title: 'size of the ring on each node (bytes)', scale: 'log', min: 100, max: 100_000 },
        y: { title: 'mean load / load of the hottest node', min: 0.6, max: 1 },
        series: [
          line('1: random tokens', 2, points(first)),
          line('2: equal partitions, random tokens', 3, points(second)),
          line('3: equal partitions, Q/S per node', 1, points(third)),
        ],
      },
    ],
    table: {
      titles: ['tokens per node', 'strategy 1', 'strategy 2'],
      rows: first.map(({ size, efficiency: found }, at) => [
        String(size),
        found.toFixed(3),
        (second[at] as Measured).efficiency.toFixed(3),
      ]),
    },
    settings: { nodes: nodes.length, copies: replicaCount },
    holds,
    verdict: holds
      ? `An equal number of equal-sized partitions per node balances best: the load of the hottest node is ${percentMore(three)} above the mean; with 128 random tokens it is ${percentMore(one)} above. The ring takes ${three.bytes.toLocaleString('en')} bytes instead of ${one.bytes.toLocaleString('en')}.`
      : 'In this run, equal partitions did not balance best.',
  }
}

function percentMore({ efficiency: found }: Measured): string {
  return `${Math.round(Math.max(0, 100 / found - 100))} %`
}
