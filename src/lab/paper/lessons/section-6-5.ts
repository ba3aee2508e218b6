// Section 6.5: request latency while the cluster does background work on the same cores. First, a wiped node
// rebuilds its data from the others, with and without admission control. Those two clusters take turns, so
// that other load on the machine affects both alike. Then a node joins a third cluster, which has admission
// control, and the former owners delete the replicas that have moved.

import { RingspunError } from '../../../base/errors.js'
import { sleep } from '../../../base/retry.js'
import type { Millis, NodeId } from '../../../base/units.js'
import type { Plot, Series } from '../../../monitor/charts/plot.js'
import type { LocalCluster } from '../../../owner/cluster/cluster.js'
import { now, threadClock } from '../../../runtime/threads/clock.js'
import type { Row } from '../../load/report.js'
import { rotated } from '../../load/rotation.js'
import { type Disturbance, measureDisturbance, requestsPerSecond } from '../disturbance.js'
import { amount } from '../format.js'
import { type Compared, type Finding, type Laboratory, type Lesson, qualified } from '../lesson.js'
import { type Claim, decided, type Measurement, measurementOf } from '../pauses.js'
import { line } from '../series.js'
import { getsAndPuts, value, withCluster } from '../setup.js'
import { meanOf, summarizeSeconds, typicalP999 } from '../statistics.js'
import { judged } from '../trouble.js'
import { warmUp } from '../warm-up.js'

const nodes = 4
const batchSize = 5_000
const rebuildSecondsMax = 90
/** The limit for the transfers of a join, and again for its cleanup. */
const joinSecondsMax = 400
/** Each transfer has a fixed cost, so a quick join needs few partitions as well as few objects. */
const quickJoinPartitions = 16
/** Background work may raise p99.9 by this factor. The limit is ringspun's own, as the paper gives none. */
const slowdownMax = 1.5

type Rebuilds = Record<'controlled' | 'free', Disturbance[]>

interface Join extends Disturbance {
  /** The time until the new node had all its partitions. The rest of the join is its cleanup. */
  readonly transferMs: Millis
}

export const section65: Lesson = {
  id: 'section-6.5',
  section: '6.5',
  title: 'Admission control',
  question: 'Does rebuilding or adding a node slow down requests?',
  method: 'measured on this machine',
  seconds: { quick: 65, whole: 560 },
  run: async (laboratory) => {
    const rebuilds = await measureRebuilds(laboratory)
    const join = await measureJoin(laboratory)
    const reports = [...rebuilds.controlled, ...rebuilds.free, join].map(({ report }) => report)
    return judged(findingOf(rebuilds, join, laboratory), reports)
  },
}

/** Returns the number of objects in each experiment. Every object has three replicas. */
function objectsOf({ isQuick }: Laboratory): Record<'rebuild' | 'join', number> {
  return isQuick ? { rebuild: 80_000, join: 20_000 } : { rebuild: 200_000, join: 200_000 }
}

/** The baselines of the six rebuilds are pooled, whereas the join has only one. */
function baselineSecondsOf({ isQuick }: Laboratory): Record<'rebuild' | 'join', number> {
  return isQuick ? { rebuild: 4, join: 4 } : { rebuild: 15, join: 60 }
}

/** Fills a new cluster with objects, and warms it up. */
async function prepare(laboratory: Laboratory, cluster: LocalCluster, objects: number): Promise<void> {
  const { signal } = laboratory
  const ballast = cluster.bucket('ballast', { conflicts: 'last-write-wins' })
  for (let first = 0; first < objects; first += batchSize) {
    signal.throwIfAborted()
    await ballast.putMany(
      Array.from({ length: batchSize }, (_, index) => [`object${first + index}`, value]),
      { timeout: 60_000 },
    )
  }
  await cluster.admin.flush()
  await warmUp(laboratory, cluster, getsAndPuts)
}

function measureRebuilds(laboratory: Laboratory): Promise<Rebuilds> {
  const { isQuick, signal } = laboratory
  const open = (yields: boolean, use: (cluster: LocalCluster) => Promise<Rebuilds>) =>
    withCluster(laboratory, use, { nodes, dw: 0 }, { yields })
  const rebuild = (cluster: LocalCluster, node: NodeId) =>
    measureDisturbance(laboratory, cluster, baselineSecondsOf(laboratory).rebuild, () =>
      wipeAndWait(cluster, node, signal),
    )
  return open(true, (controlled) =>
    open(false, async (free) => {
      for (const cluster of [controlled, free])
        await prepare(laboratory, cluster, objectsOf(laboratory).rebuild)
      const found: Rebuilds = { controlled: [], free: [] }
      for (let node = 1; node <= (isQuick ? 1 : 3); node++) {
        for (const name of rotated(['controlled', 'free'] as const, node - 1))
          found[name].push(await rebuild({ controlled, free }[name], node))
      }
      return found
    }),
  )
}

async function wipeAndWait(cluster: LocalCluster, node: NodeId, signal: AbortSignal): Promise<void> {
  const statusOf = () => cluster.status().nodes[node - 1]
  const before = statusOf()?.generation ?? 0
  await cluster.faults.wipe(node)
  await waitFor(`the rebuild of node ${node}`, rebuildSecondsMax, signal, () => {
    const status = statusOf()
    return status?.state === 'up' && status.generation > before && status.complete
  })
}

/**
 * Adds the fourth node. All objects fit in memory and the load creates no keys, so the cleanup is over when
 * the nodes together hold no more objects than before the join.
 */
function measureJoin(laboratory: Laboratory): Promise<Join> {
  const { signal } = laboratory
  const measure = async (cluster: LocalCluster): Promise<Join> => {
    const { admin } = cluster
    const replicas = () => cluster.status().nodes.reduce((sum, { objects }) => sum + objects, 0)
    await prepare(laboratory, cluster, objectsOf(laboratory).join)
    let transferMs = 0
    const join = await measureDisturbance(
      laboratory,
      cluster,
      baselineSecondsOf(laboratory).join,
      async () => {
        const [startedAt, replicasBefore] = [now(), replicas()]
        admin.plan({ join: 1 })
        await admin.commit()
        await waitFor('the join', joinSecondsMax, signal, () => !admin.transfers().isChanging)
        transferMs = now() - startedAt
        await waitFor(
          'the cleanup after the join',
          joinSecondsMax,
          signal,
          () => replicas() <= replicasBefore,
        )
      },
    )
    return { ...join, transferMs }
  }
  return withCluster(laboratory, measure, {
    nodes: nodes - 1,
    memory: 256 * 1024 * 1024,
    ...(laboratory.isQuick && { partitions: quickJoinPartitions }),
  })
}

async function waitFor(
  task: string,
  secondsMax: number,
  signal: AbortSignal,
  isDone: () => boolean,
): Promise<void> {
  const deadline = now() + secondsMax * 1_000
  while (!isDone()) {
    signal.throwIfAborted()
    if (now() > deadline)
      throw new RingspunError('recovering', `${task} did not finish within ${secondsMax} s`)
    await sleep(threadClock, 50)
  }
}

type Period = 'before' | 'during'

const rowsOf = (some: readonly Disturbance[], when: Period): readonly Row[] =>
  some.flatMap((each) => each[when].map(({ row }) => row))

const pooled = (some: readonly Disturbance[], when: Period): Measurement =>
  measurementOf(some.flatMap((each) => each[when]))

function latencies(period: string, { all: { p999, slowest } }: Measurement): Compared[] {
  return [
    { name: `p99.9 of all requests ${period}`, unit: 'ms', ours: p999 },
    { name: `slowest request ${period}`, unit: 'ms', ours: slowest },
  ]
}

function findingOf({ controlled, free }: Rebuilds, join: Join, laboratory: Laboratory): Finding {
  // The baseline combines both clusters, because they behave alike without a rebuild.
  const all = [...controlled, ...free]
  const base = pooled(all, 'before')
  const [on, off] = [pooled(controlled, 'during'), pooled(free, 'during')]
  const [joinBase, joining] = [pooled([join], 'before'), pooled([join], 'during')]
  const isProtected: Claim = (of) =>
    of(on).p999 <= slowdownMax * of(base).p999 &&
    of(off).p999 > of(on).p999 &&
    of(joining).p999 <= slowdownMax * of(joinBase).p999
  const typicalRatio = (some: readonly Disturbance[]) =>
    typicalP999({ rows: rowsOf(some, 'during') }) / typicalP999({ rows: rowsOf(all, 'before') })
  const seconds = (some: readonly Disturbance[]) => meanOf(some.map(({ ms }) => ms)) / 1000
  const factor = (during: Measurement, before: Measurement) => (during.all.p999 / before.all.p999).toFixed(1)
  return {
    compared: [
      ...qualified('median second', [
        {
          name: 'p99.9 during / before the rebuild, with control',
          unit: 'times',
          ours: typicalRatio(controlled),
        },
        {
          name: 'p99.9 during / before the rebuild, without control',
          unit: 'times',
          ours: typicalRatio(free),
        },
      ]),
      { name: 'time to rebuild with control', unit: 'seconds', ours: seconds(controlled) },
      { name: 'time to rebuild without control', unit: 'seconds', ours: seconds(free) },
      ...latencies('before the rebuild', base),
      ...latencies('during the rebuild, with control', on),
      ...latencies('during the rebuild, without control', off),
      { name: 'time to join', unit: 'seconds', ours: join.transferMs / 1000 },
      { name: 'time to join and clean up', unit: 'seconds', ours: join.ms / 1000 },
      ...latencies('before the join', joinBase),
      ...latencies('during the join and its cleanup', joining),
    ],
    plots: [
      plotOf('is rebuilt', 'the node lost its data', base, [
        line('without control', 2, bySecond(free)),
        line('admission control', 1, bySecond(controlled)),
      ]),
      joinPlot(join, joinBase),
    ],
    settings: {
      nodes,
      objects: objectsOf(laboratory).rebuild,
      'requests per second': `${requestsPerSecond}, half of them reads`,
      rebuilds: controlled.length,
      'p99.9': 'over all requests; in the plots, over the requests of each second',
      join: `from ${nodes - 1} to ${nodes} nodes, with admission control`,
      'objects in the join': objectsOf(laboratory).join,
      'partitions in the join': laboratory.isQuick ? quickJoinPartitions : 'the default',
      dw: '0 in the rebuilds, and 1 in the join',
    },
    ...decided(
      [base, on, off, joinBase, joining],
      isProtected,
      `While a node is rebuilt, the p99.9 latency of all requests is ${factor(on, base)} times its previous value with admission control, and ${factor(off, base)} times without. During a join and its cleanup, the factor is ${factor(joining, joinBase)}. With admission control, the slowest request took ${amount(on.all.slowest, 'ms')} in a rebuild, and ${amount(joining.all.slowest, 'ms')} in the join.`,
    ),
  }
}

function joinPlot(join: Join, before: Measurement): Plot {
  const [points, transferSeconds] = [bySecond([join]), join.transferMs / 1000]
  const transfers = points.filter(([second]) => second <= transferSeconds)
  const cleanup = points.filter(([second]) => second + 1 > transferSeconds)
  const series = [line('transfers', 1, transfers), line('cleanup', 3, cleanup)]
  return plotOf('joins', 'the join started', before, series)
}

function plotOf(action: string, start: string, before: Measurement, series: readonly Series[]): Plot {
  const last = Math.max(0, ...series.flatMap(({ points }) => points.map(([second]) => second)))
  const reference = line(
    'before',
    6,
    [0, last].map((second) => [second, before.all.p999]),
  )
  return {
    type: 'series',
    title: `p99.9 latency of requests while a node ${action}`,
    x: { title: `time since ${start} (s)` },
    y: { title: 'p99.9 of requests (ms)', scale: 'log' },
    series: [...series, { ...reference, isReference: true }],
  }
}

/** Returns the p99.9 latency of each second, over the requests of all rounds together. */
function bySecond(some: readonly Disturbance[]): readonly (readonly [number, number])[] {
  const length = Math.max(...some.map(({ during }) => during.length))
  return Array.from({ length }, (_, second) => [
    second,
    summarizeSeconds(some.flatMap(({ during }) => during[second] ?? [])).p999,
  ])
}
