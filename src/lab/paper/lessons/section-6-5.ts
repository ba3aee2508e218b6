// Section 6.5: request latency while a wiped node rebuilds its data from the others, with and without
// admission control. The rebuilding node and its sources share the cores with the requests. The two clusters
// take turns, so that other load on the machine affects both alike.

import { RingspunError } from '../../../base/errors.js'
import { sleep } from '../../../base/retry.js'
import type { Millis, NodeId } from '../../../base/units.js'
import type { LocalCluster } from '../../../client/cluster/cluster.js'
import { now, threadClock } from '../../../runtime/threads/clock.js'
import { runLoad } from '../../load/load.js'
import type { LoadReport, Row } from '../../load/report.js'
import type { Finding, Laboratory, Lesson } from '../lesson.js'
import { line } from '../series.js'
import { getsAndPuts, value, withCluster } from '../setup.js'
import { meanOf, medianOf, p999Of, typicalP999 } from '../statistics.js'
import { judged } from '../trouble.js'

const nodes = 4
const requestsPerSecond = 1_000
const keys = 2_000
const batchSize = 5_000
const rebuildSecondsMax = 90

interface Rebuild {
  readonly before: LoadReport
  /** The rows of this report start when the node loses its data, and end when it is rebuilt. */
  readonly during: LoadReport
  readonly ms: Millis
}

export const section65: Lesson = {
  id: 'section-6.5',
  section: '6.5',
  title: 'Admission control',
  question: 'Does rebuilding a node slow down requests?',
  method: 'measured on this machine',
  seconds: { quick: 35, whole: 170 },
  run: (laboratory) =>
    withRebuilds(laboratory, true, (controlled) =>
      withRebuilds(laboratory, false, async (free) => {
        const found: Record<'controlled' | 'free', Rebuild[]> = { controlled: [], free: [] }
        const rounds = laboratory.isQuick ? 1 : 3
        for (let round = 0; round < rounds; round++) {
          found.controlled.push(await controlled(round + 1))
          found.free.push(await free(round + 1))
        }
        const { controlled: on, free: off } = found
        const reports = [...on, ...off].flatMap(({ before, during }) => [before, during])
        return judged(findingOf(on, off, objectsOf(laboratory)), reports)
      }),
    ),
}

/** Returns the number of objects. Each is stored on three of the four nodes. */
function objectsOf({ isQuick }: Laboratory): number {
  return isQuick ? 80_000 : 200_000
}

/** Fills a cluster, and passes `use` a function to wipe a node and measure requests until it is rebuilt. */
function withRebuilds<T>(
  laboratory: Laboratory,
  yields: boolean,
  use: (rebuild: (node: NodeId) => Promise<Rebuild>) => Promise<T>,
): Promise<T> {
  const fill = async (cluster: LocalCluster) => {
    const ballast = cluster.bucket('ballast', { conflicts: 'last-write-wins' })
    for (let first = 0; first < objectsOf(laboratory); first += batchSize) {
      laboratory.signal.throwIfAborted()
      await ballast.putMany(
        Array.from({ length: batchSize }, (_, index) => [`object${first + index}`, value]),
      )
    }
    await cluster.admin.flush()
    return use((node) => rebuild(laboratory, cluster, node))
  }
  return withCluster(laboratory, fill, { nodes, dw: 0 }, { yields })
}

async function rebuild(
  { isQuick, seed, signal }: Laboratory,
  target: LocalCluster,
  node: NodeId,
): Promise<Rebuild> {
  signal.throwIfAborted()
  const shared = { target, workload: getsAndPuts, arrivals: requestsPerSecond, keys, seed }
  const before = await runLoad({ ...shared, seconds: isQuick ? 5 : 10, warmUpSeconds: 2, signal })
  const rebuilt = new AbortController()
  let begin = () => {}
  let secondsDone = 0
  const hasBegun = new Promise<void>((resolve) => {
    begin = resolve
  })
  const running = runLoad({
    ...shared,
    seconds: rebuildSecondsMax,
    warmUpSeconds: 1,
    // The first row ends the warm-up. The node is wiped only then, because preparing the run needs all nodes.
    onRow: ({ second }) => {
      secondsDone = second + 1
      begin()
    },
    signal: AbortSignal.any([signal, rebuilt.signal]),
  })
  try {
    await Promise.race([hasBegun, running])
    const first = secondsDone
    const ms = await wipeAndWait(target, node, signal)
    rebuilt.abort()
    const during = await running
    const rows = during.rows.flatMap((row) =>
      row.second < first ? [] : [{ ...row, second: row.second - first }],
    )
    if (rows.length === 0)
      throw new RingspunError('load-failed', `no request was measured while node ${node} was rebuilt`)
    return { before, during: { ...during, rows }, ms }
  } finally {
    rebuilt.abort()
    // The run must finish before the cluster is closed.
    await running.catch(() => {})
  }
}

/** Wipes the node, waits until it is rebuilt, and returns the time that this took. */
async function wipeAndWait(cluster: LocalCluster, node: NodeId, signal: AbortSignal): Promise<Millis> {
  const statusOf = () => cluster.status().nodes[node - 1]
  const before = statusOf()?.generation ?? 0
  const begun = now()
  await cluster.faults.wipe(node)
  while (now() < begun + rebuildSecondsMax * 1_000) {
    signal.throwIfAborted()
    const status = statusOf()
    if (status?.state === 'up' && status.generation > before && status.complete) return now() - begun
    await sleep(threadClock, 50)
  }
  const reason = `node ${node} was not rebuilt within ${rebuildSecondsMax} s of losing its data`
  throw new RingspunError('recovering', reason, { node })
}

const rowsOf = (some: readonly Rebuild[], when: 'before' | 'during'): readonly Row[] =>
  some.flatMap((each) => each[when].rows)

function findingOf(controlled: readonly Rebuild[], free: readonly Rebuild[], objects: number): Finding {
  const all = [...controlled, ...free]
  // The baseline combines both clusters, because they behave alike without a rebuild.
  const base = typicalP999({ rows: rowsOf(all, 'before') })
  const ratio = (some: readonly Rebuild[]) => typicalP999({ rows: rowsOf(some, 'during') }) / base
  const seconds = (some: readonly Rebuild[]) => meanOf(some.map(({ ms }) => ms)) / 1000
  const [on, off] = [ratio(controlled), ratio(free)]
  const last = Math.max(...all.map(({ during }) => during.rows.length)) - 1
  return {
    compared: [
      { name: 'p99.9 during / before the rebuild, with control', unit: 'times', ours: on },
      { name: 'p99.9 during / before the rebuild, without control', unit: 'times', ours: off },
      { name: 'time to rebuild with control', unit: 'seconds', ours: seconds(controlled) },
      { name: 'time to rebuild without control', unit: 'seconds', ours: seconds(free) },
    ],
    plots: [
      {
        type: 'series',
        title: 'p99.9 latency of requests while a node is rebuilt',
        x: { title: 'time since the node lost its data (s)' },
        y: { title: 'p99.9 of requests (ms)', scale: 'log' },
        series: [
          line('without control', 2, bySecond(free)),
          line('admission control', 1, bySecond(controlled)),
          {
            name: 'before',
            as: 'line',
            colour: 6,
            isReference: true,
            points: [0, last].map((at) => [at, base]),
          },
        ],
      },
    ],
    settings: {
      nodes,
      objects,
      'requests per second': `${requestsPerSecond}, half of them reads`,
      rebuilds: controlled.length,
      'p99.9': 'median over all seconds',
    },
    holds: on <= 1.5 && off > on,
    verdict: `While a node is rebuilt, the p99.9 latency is ${on.toFixed(1)} times its previous value with admission control, and ${off.toFixed(1)} times without.`,
  }
}

/** Returns the median p99.9 latency over all rebuilds, for each second. */
function bySecond(some: readonly Rebuild[]): readonly (readonly [number, number])[] {
  const seconds = new Map<number, number[]>()
  for (const row of rowsOf(some, 'during'))
    seconds.set(row.second, [...(seconds.get(row.second) ?? []), p999Of(row)])
  return [...seconds].sort(([a], [b]) => a - b).map(([second, values]) => [second, medianOf(values)])
}
