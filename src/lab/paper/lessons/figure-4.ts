// Figure 4: the mean and p99.9 latencies of reads and writes while the load rises and falls over a day. The
// day is compressed into a minute or two.

import type { WorkloadKind } from '../../load/workload.js'
import { rounded } from '../format.js'
import { type Finding, type Lesson, qualified } from '../lesson.js'
import { decided } from '../pauses.js'
import { type RecordedRun, recordByTurns } from '../recorded-runs.js'
import { line, loadLine } from '../series.js'
import { gets, getsAndPuts, puts, withCluster } from '../setup.js'
import { medianOf, typicalMean, type Window, windowRequests, windowsOf } from '../statistics.js'
import { judged } from '../trouble.js'
import { leadInSeconds, warmUp } from '../warm-up.js'

/** The peak rate of reads, and also of writes. At night, the rate is an eighth of this. */
const peakPerSecond = 2_000
const troughPerSecond = peakPerSecond / 8
const keys = 5_000

interface Day extends RecordedRun {
  /** Seconds are merged into windows, because one second at night has too few requests for a p99.9. */
  readonly windows: readonly Window[]
}

export const figure4: Lesson = {
  id: 'fig-4',
  section: '6.1',
  title: 'Latencies during a day',
  question: 'How much higher is the p99.9 latency than the mean?',
  method: 'measured on this machine',
  seconds: { quick: 25, whole: 125 },
  run: (laboratory) =>
    withCluster(laboratory, async (target) => {
      const { isQuick, seed, signal } = laboratory
      const seconds = isQuick ? 20 : 96
      const rate = { type: 'sine', low: troughPerSecond, high: peakPerSecond } as const
      const shared = {
        target,
        arrivals: { rate },
        seconds,
        warmUpSeconds: leadInSeconds(laboratory),
        keys,
        seed,
        signal,
      }
      await warmUp(laboratory, target, getsAndPuts)
      // Reads and writes run concurrently, so they share the nodes.
      const measure = async (workload: WorkloadKind): Promise<Day> => {
        const [run] = (await recordByTurns([{ ...shared, workload }])) as [RecordedRun]
        return { ...run, windows: windowsOf(run.seconds) }
      }
      const [reads, writes] = await Promise.all([measure(gets), measure(puts)])
      return judged(findingOf(reads, writes, seconds), [reads.report, writes.report])
    }),
}

/** Returns the offered load at this hour, in reads or writes per second. */
function loadAt(hour: number): number {
  const day = (1 - Math.cos((2 * Math.PI * hour) / 24)) / 2
  return troughPerSecond + (peakPerSecond - troughPerSecond) * day
}

function findingOf(reads: Day, writes: Day, seconds: number): Finding {
  const typical = ({ report, windows }: Day) => ({
    mean: typicalMean(report),
    p999: medianOf(windows.map(({ p999 }) => p999)),
  })
  const [typicalGet, typicalPut] = [typical(reads), typical(writes)]
  const [get, put] = [reads.all, writes.all]
  const hour = (second: number) => ((second + 0.5) * 24) / seconds
  const slowest = ({ windows }: Day) => windows.map(({ second, p999 }) => [hour(second), p999] as const)
  const means = ({ report }: Day) =>
    report.rows.flatMap(({ second, latencies: { count, mean } }) =>
      count > 0 ? [[hour(second), mean] as const] : [],
    )
  return {
    compared: [
      ...qualified('median window', [
        { name: 'p99.9 of writes', unit: 'ms', paper: 200, ours: typicalPut.p999 },
        { name: 'p99.9 of reads', unit: 'ms', paper: 200, ours: typicalGet.p999 },
      ]),
      {
        name: 'write p99.9 / write mean',
        qualifier: 'median window / median second',
        unit: 'times',
        paper: 10,
        ours: typicalPut.p999 / typicalPut.mean,
      },
      {
        name: 'write mean / read mean',
        qualifier: 'median second',
        unit: 'times',
        ours: typicalPut.mean / typicalGet.mean,
      },
      { name: 'p99.9 of all writes', unit: 'ms', paper: 200, ours: put.p999 },
      { name: 'p99.9 of all reads', unit: 'ms', paper: 200, ours: get.p999 },
      { name: 'p99.9 / mean of all writes', unit: 'times', paper: 10, ours: put.p999 / put.mean },
      { name: 'slowest write', unit: 'ms', ours: put.slowest },
      { name: 'slowest read', unit: 'ms', ours: get.slowest },
    ],
    plots: [
      {
        type: 'series',
        title: 'Latencies of reads and writes during a day',
        x: { title: 'time of day (hours)', min: 0, max: 24 },
        y: { title: 'latency (ms)', scale: 'log' },
        right: { title: 'requests per second', min: 0 },
        series: [
          line('writes, p99.9', 2, slowest(writes)),
          line('reads, p99.9', 1, slowest(reads)),
          line('writes, mean', 2, means(writes)),
          line('reads, mean', 1, means(reads)),
          loadLine(writes.report.rows.map(({ second }) => [hour(second), 2 * loadAt(hour(second))])),
        ],
      },
    ],
    settings: {
      'requests per second': `${2 * troughPerSecond} to ${2 * peakPerSecond}, half of them reads`,
      'length of a day': `${seconds} s`,
      '(n, r, w)': '(3, 2, 2), one replica on disk before the acknowledgement',
      'p99.9': `over all requests; in the plot, over windows of at least ${windowRequests.toLocaleString('en')} requests`,
    },
    ...decided(
      [reads, writes],
      (of) => of(writes).mean > of(reads).mean && of(writes).p999 > 4 * of(writes).mean,
      `The p99.9 latency of all writes is ${rounded(put.p999 / put.mean)} times their mean, and the slowest write took ${rounded(put.slowest)} ms. On average, a write takes ${rounded(put.mean)} ms, and a read ${rounded(get.mean)} ms.`,
    ),
  }
}
