// A lesson is one experiment from section 6 of the Dynamo paper ("Experiences & Lessons Learned"). This file
// defines a lesson and its results as plain data, which the command line, the HTML page and the pictures all
// display. It also has the helpers that lessons share.

import { cpus } from 'node:os'
import type { RecordableHistogram } from 'node:perf_hooks'
import { randomBelow } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import type { ClusterOptions } from '../../client/api/api.js'
import type { LocalCluster } from '../../client/cluster/cluster.js'
import { openCluster } from '../../client/cluster/open-cluster.js'
import type { Plot, Point, Series } from '../../monitor/charts/plot.js'
import type { Experiment } from '../../runtime/threads/node-task.js'
import type { Fault } from '../../storage/faulty-store.js'
import { millisAt, newHistogram } from '../load/measured.js'
import type { LoadReport, Row } from '../load/report.js'
import type { WorkloadKind } from '../load/workload.js'

/** The unit in which a number is displayed. */
type Unit = 'ms' | '%' | 'times' | 'nodes' | 'seconds' | 'ratio'

/** A result from the paper, paired with the local result. */
export interface Compared {
  readonly name: string
  readonly unit: Unit
  /** The paper's result: a range if the paper shows a curve, and undefined if it gives no number. */
  readonly paper?: number | readonly [number, number] | undefined
  readonly ours: number
}

export interface Table {
  readonly titles: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

export interface Finding {
  readonly compared: readonly Compared[]
  readonly plots: readonly Plot[]
  readonly table?: Table
  /** The parameters of the run, so that it can be repeated. An example is "puts per second: 1,000". */
  readonly settings: Readonly<Record<string, string | number>>
  /** Whether this run confirms the paper's claim. */
  readonly holds: boolean
  /** The conclusion in words, with the relevant numbers. */
  readonly verdict: string
}

type Method = 'measured on this machine' | 'simulated' | 'computed'

/** The environment in which a lesson runs. */
export interface Laboratory {
  readonly isQuick: boolean
  readonly seed: number
  /** Stops a measurement early. */
  readonly signal: AbortSignal
  /** Returns the path of a directory that does not exist yet, on the disk to be measured. */
  directory(): string
}

export interface Lesson {
  /** A short name for the command line, such as `fig-5`. */
  readonly id: string
  /** The section of the paper. */
  readonly section: string
  readonly title: string
  readonly question: string
  readonly method: Method
  /** The approximate duration in seconds, for a quick run and for a full run. */
  readonly seconds: { readonly quick: number; readonly whole: number }
  run(laboratory: Laboratory): Promise<Finding>
}

/** Formats about three digits and a unit. The value is not finite if too many requests failed. */
export function amount(value: number, unit: Unit): string {
  if (!Number.isFinite(value)) return 'unknown'
  const digits = rounded(value)
  switch (unit) {
    case 'ms':
      return `${digits} ms`
    case '%':
      return value > 99 && value < 100 ? `${Number(value.toFixed(3))} %` : `${digits} %`
    case 'times':
      return `${digits} times`
    case 'nodes':
      return digits === '1' ? '1 node' : `${digits} nodes`
    case 'seconds':
      return `${digits} s`
    case 'ratio':
      return value.toFixed(3)
  }
}

export function rounded(value: number): string {
  if (Math.abs(value) >= 100) return Math.round(value).toLocaleString('en')
  return String(Number(value.toPrecision(value < 1 ? 2 : 3)))
}

/** Formats the paper's result. */
export function paperAmount({ paper, unit }: Compared): string {
  if (paper === undefined) return '–'
  if (typeof paper === 'number') return amount(paper, unit)
  const [from, to] = paper.map((end) => amount(end, unit)) as [string, string]
  return `${from.split(' ')[0]} to ${to}`
}

export function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length
}

// The measured lessons share the following helpers: a temporary cluster on the disk to be measured, and their
// workloads.

const MiB = 1024 * 1024
export const value = Buffer.alloc(100, 'x')
const keyOf = (index: number): string => `key${index}`

/** Opens a cluster, passes it to `use`, and closes it. Discards the log to keep the progress line intact. */
export async function withCluster<T>(
  laboratory: Laboratory,
  use: (cluster: LocalCluster) => Promise<T>,
  options: ClusterOptions = {},
  experiment?: Experiment,
): Promise<T> {
  laboratory.signal.throwIfAborted()
  const given = { dir: laboratory.directory(), nodes: 3, memory: 64 * MiB, log: () => {}, ...options }
  const cluster = await openCluster(given, experiment)
  try {
    return await use(cluster)
  } finally {
    await cluster.close()
  }
}

/** Creates a workload with 100-byte values and uniformly distributed keys. */
function requests(about: string, reads: number): WorkloadKind {
  return {
    about,
    make: ({ random, keys }) => ({
      marks: true,
      initial: (index) => ({ key: keyOf(index), value }),
      draw: () => {
        const key = keyOf(randomBelow(random, keys))
        return random() < reads ? { type: 'get', key } : { type: 'put', key, value }
      },
    }),
  }
}

export const gets = requests('reads', 1)
export const puts = requests('writes', 0)
export const getsAndPuts = requests('half reads, half writes', 0.5)

/** Yields to the event loop during a long computation, so that the process can react to Ctrl+C. */
export async function pause(signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve))
  signal.throwIfAborted()
}

// The following functions summarize load runs: their typical latencies, and whether anything went wrong.
//
// Invariant: a failed request counts as infinitely slow.

/** Lessons use the median over seconds or rounds: other programs skew samples but rarely the median. */
export function medianOf(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] as number
}

type Requests = Pick<Row, 'operations' | 'latencies'>

/** Returns the p99.9 latency of one second. It is infinite if that rank falls on a failed request. */
export function p999Of({ operations, latencies }: Requests): Millis {
  const { count, max, p999 } = latencies
  const rank = Math.ceil(operations * 0.999)
  if (count === 0 || rank > count) return Number.POSITIVE_INFINITY
  return rank === count ? max : p999
}

interface Rows {
  readonly rows: readonly Requests[]
}

/** Returns the median of the per-second p99.9 latencies. */
export function typicalP999({ rows }: Rows): Millis {
  return medianOf(rows.map(p999Of))
}

/** Returns the median of the per-second mean latencies of successful requests. */
export function typicalMean({ rows }: Rows): Millis {
  return medianOf(
    rows.map(({ latencies }) => (latencies.count === 0 ? Number.POSITIVE_INFINITY : latencies.mean)),
  )
}

/** Removes the points with an infinite latency, which a plot cannot show. */
export function drawable(points: readonly Point[]): readonly Point[] {
  return points.filter(([, y]) => Number.isFinite(y))
}

export function line(name: string, colour: number, points: readonly Point[]): Series {
  return { name, as: 'line', colour, points: drawable(points) }
}

/** The offered load, as a reference on the right-hand axis. */
export function loadLine(points: readonly Point[]): Series {
  return { name: 'load', as: 'line', colour: 6, isRight: true, isReference: true, points }
}

export interface Second {
  readonly row: Pick<Row, 'second' | 'operations' | 'failed'>
  /** The latencies of the successful requests, in nanoseconds. */
  readonly latencies: RecordableHistogram
}

/** A window of consecutive seconds. */
export interface Window {
  /** The midpoint of the window. */
  readonly second: number
  readonly p999: Millis
}

/** The minimum number of requests per window. With fewer, the p99.9 depends on only one or two requests. */
export const windowRequests = 4_000

/** Merges seconds into windows that have enough requests. The last window also takes the remainder. */
export function windowsOf(seconds: readonly Second[]): readonly Window[] {
  const windows: Window[] = []
  let left = seconds.reduce((sum, { row }) => sum + row.operations, 0)
  let first = 0
  let inside = 0
  for (const [at, { row }] of seconds.entries()) {
    inside += row.operations
    left -= row.operations
    const isLast = at === seconds.length - 1
    if (!isLast && (inside < windowRequests || left < windowRequests)) continue
    windows.push(mergedWindow(seconds.slice(first, at + 1)))
    first = at + 1
    inside = 0
  }
  return windows
}

function mergedWindow(seconds: readonly Second[]): Window {
  const all = newHistogram()
  for (const { latencies } of seconds) if (latencies.count > 0) all.add(latencies)
  const failed = seconds.reduce((sum, { row }) => sum + row.failed, 0)
  const [first, last] = [seconds[0], seconds[seconds.length - 1]] as [Second, Second]
  return { second: (first.row.second + last.row.second) / 2, p999: millisAt(all, failed, 99.9) }
}

type Outcome = Pick<LoadReport, 'operations' | 'failed' | 'unsent'> & {
  readonly check: Pick<NonNullable<LoadReport['check']>, 'lost'> | undefined
}

interface Trouble {
  /** The fraction of requests that failed or were never sent. */
  readonly share: number
  /** The number of keys that are missing an acknowledged write. */
  readonly lost: number
  /** Sentences to append to a verdict. Empty if there were no problems. */
  readonly text: string
}

/** A run that is stopped early leaves its last few requests unsent. Up to this many are ignored. */
const unsentAtEndMax = 10

export function troubleIn(reports: readonly Outcome[]): Trouble {
  const sum = (of: (report: Outcome) => number) => reports.reduce((total, report) => total + of(report), 0)
  const failed = sum((report) => report.failed)
  const unsent = sum((report) => (report.unsent > unsentAtEndMax ? report.unsent : 0))
  const lost = sum(({ check }) => check?.lost ?? 0)
  const all = sum(({ operations }) => operations) + unsent
  const text = [
    failed > 0 ? ` Failed requests: ${failed.toLocaleString('en')} of ${all.toLocaleString('en')}.` : '',
    unsent > 0 ? ` Requests that were due but never sent: ${unsent.toLocaleString('en')}.` : '',
    lost > 0 ? ` Keys missing an acknowledged write: ${lost.toLocaleString('en')}.` : '',
  ].join('')
  return { share: (failed + unsent) / Math.max(1, all), lost, text }
}

/**
 * Qualifies the finding of a lesson that compares latencies. It is inconclusive if more than 0.1% of the
 * requests got no response.
 */
export function judged(finding: Finding, reports: readonly Outcome[]): Finding {
  const { share, lost, text } = troubleIn(reports)
  const isMeasured = share <= 0.001 && finding.compared.every(({ ours }) => Number.isFinite(ours))
  const verdict = isMeasured ? finding.verdict : 'Too few requests succeeded to compare latencies.'
  return { ...finding, holds: finding.holds && isMeasured && lost === 0, verdict: `${verdict}${text}` }
}

// Delay faults simulate a disk that is as slow as the disks in the paper.

/** A spinning disk, at times busy with other work. A batch or read takes 10 ms on average, 31 ms at most. */
export const diskOf2007: readonly Fault[] = (['commit', 'read'] as const).flatMap((call) => [
  { type: 'delay', call, when: { chance: 1 }, delay: 5 },
  { type: 'delay', call, when: { chance: 0.5 }, delay: 6 },
  { type: 'delay', call, when: { chance: 0.1 }, delay: 20 },
])

// Measures the share of the CPU that other programs use during a lesson. A request that waits for a CPU is
// slow regardless of what the store does.

/** The cumulative CPU time, summed over all cores. */
export interface CpuTime {
  readonly idle: Millis
  readonly busy: Millis
  /** The part of `busy` that this process used. */
  readonly own: Millis
}

export function cpuTime(): CpuTime {
  let idle = 0
  let busy = 0
  for (const { times } of cpus()) {
    idle += times.idle
    busy += times.user + times.nice + times.sys + times.irq
  }
  const { user, system } = process.cpuUsage()
  return { idle, busy, own: (user + system) / 1_000 }
}

/** A smaller share disturbs only single seconds, which the median ignores. */
const shareMin = 0.1

/** Returns a sentence to append to a failed lesson, or an empty string if the machine was otherwise idle. */
export function busyMachineNote(from: CpuTime, to: CpuTime): string {
  const others = to.busy - from.busy - (to.own - from.own)
  const share = others / Math.max(1, to.busy - from.busy + to.idle - from.idle)
  if (share < shareMin) return ''
  return ` The machine was busy: other programs used ${Math.round(share * 100)} % of its CPU time. Run the experiment again when it is idle.`
}
