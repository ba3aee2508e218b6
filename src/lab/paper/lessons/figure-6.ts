// Figure 6: the fraction of nodes that are out of balance in each half hour of a day. Requests are drawn at
// random, and the real ring code determines which nodes serve them.
//
// At night, few keys are popular, and each loads three nodes. By day, many keys are popular, and their load
// averages out. The number of popular keys therefore grows with the load here. A Zipf distribution over fixed
// keys would not produce this curve, because one key would get 8% of the requests at any hour.

import { type Random, seededRandom } from '../../../base/random.js'
import type { NodeId } from '../../../base/units.js'
import { amount } from '../format.js'
import type { Finding, Lesson } from '../lesson.js'
import { line, loadLine } from '../series.js'
import { pause } from '../setup.js'
import { meanOf } from '../statistics.js'
import { outOfBalance, type Partitioning, partitioning, requestLoads } from '../strategies.js'

const nodes = Array.from({ length: 30 }, (_, index) => index + 1)
const replicaCount = 3
const windows = 48
/** The number of requests per window at the peak. At night, there are an eighth as many. */
const requestsAtPeak = 64_000
const requestsOfKey = 8
/** The paper's nodes used random tokens at that time, but it does not say how many. */
const tokens = 48
const partitions = 960

export const figure6: Lesson = {
  id: 'fig-6',
  section: '6.2',
  title: 'Nodes out of balance during a day',
  question: 'Are the nodes less balanced at low load?',
  method: 'computed',
  seconds: { quick: 3, whole: 20 },
  run: async ({ seed, isQuick, signal }) => {
    const days = isQuick ? 5 : 40
    const random = seededRandom(seed, 6)
    const placed = Array.from({ length: days }, () => ({
      paper: withCachedLists(partitioning(1, { nodes, replicaCount, tokens, random })),
      ours: withCachedLists(partitioning(3, { nodes, replicaCount, partitions, random })),
    }))
    const all: HalfHour[] = []
    for (let window = 0; window < windows; window++) {
      await pause(signal)
      const load = loadAt((window + 0.5) / windows)
      const requests = Math.round(requestsAtPeak * load)
      const shares = (kind: 'paper' | 'ours') =>
        100 * meanOf(placed.map((day) => shareOutOfBalance(day[kind], requests, random)))
      const hour = (24 * (window + 0.5)) / windows
      all.push({ hour, load, paper: shares('paper'), ours: shares('ours') })
    }
    return findingOf(all, days)
  },
}

/** Caches the preference lists, so that the ring is walked once per range rather than in every window. */
function withCachedLists(placed: Partitioning): Partitioning {
  const lists: (readonly NodeId[])[] = []
  return {
    ...placed,
    preferenceList: (range) => {
      lists[range] ??= placed.preferenceList(range, replicaCount)
      return lists[range]
    },
  }
}

/** Returns the load as a fraction of the peak. It is an eighth at night. */
function loadAt(day: number): number {
  return 1 / 8 + (7 / 8) * ((1 - Math.cos(2 * Math.PI * day)) / 2)
}

function shareOutOfBalance(placed: Partitioning, requests: number, random: Random): number {
  const popular = Array.from({ length: requests / requestsOfKey }, () => Math.floor(random() * 2 ** 32))
  const next = () => popular[Math.floor(random() * popular.length)] as number
  return outOfBalance(requestLoads(placed, replicaCount, requests, next))
}

interface HalfHour {
  readonly hour: number
  readonly load: number
  readonly paper: number
  readonly ours: number
}

function findingOf(all: readonly HalfHour[], days: number): Finding {
  const byLoad = [...all].sort((a, b) => a.load - b.load)
  const quiet = byLoad.slice(0, 8)
  const busy = byLoad.slice(-8)
  const mean = (some: readonly HalfHour[], kind: 'paper' | 'ours') => meanOf(some.map((each) => each[kind]))
  const [night, day] = [mean(quiet, 'paper'), mean(busy, 'paper')]
  const [oursAtNight, oursByDay] = [mean(quiet, 'ours'), mean(busy, 'ours')]
  const byHour = (kind: 'paper' | 'ours') => all.map((each) => [each.hour, each[kind]] as const)
  const holds = night > day && oursAtNight > oursByDay
  return {
    compared: [
      { name: 'out of balance at low load, random tokens', unit: '%', paper: 20, ours: night },
      { name: 'out of balance at high load, random tokens', unit: '%', paper: 10, ours: day },
      { name: 'at low load, equal partitions', unit: '%', ours: oursAtNight },
      { name: 'at high load, equal partitions', unit: '%', ours: oursByDay },
    ],
    plots: [
      {
        type: 'series',
        title: 'Nodes out of balance in each half hour of a day',
        x: { title: 'time of day (hours)', min: 0, max: 24 },
        y: { title: 'out of balance (%)' },
        right: { title: 'load (%)', min: 0, max: 100 },
        series: [
          line('random tokens', 2, byHour('paper')),
          line('equal partitions', 1, byHour('ours')),
          loadLine(all.map((each) => [each.hour, 100 * each.load])),
        ],
      },
    ],
    settings: {
      nodes: nodes.length,
      copies: replicaCount,
      'requests per half hour at the peak': requestsAtPeak,
      'requests per popular key': requestsOfKey,
      'random tokens per node': tokens,
      'equal partitions': partitions,
      days,
    },
    holds,
    verdict: `At high load, ${amount(day, '%')} of the nodes are out of balance with random tokens, and ${amount(oursByDay, '%')} with ringspun's equal partitions. At low load, the shares are ${amount(night, '%')} and ${amount(oursAtNight, '%')}.`,
  }
}
