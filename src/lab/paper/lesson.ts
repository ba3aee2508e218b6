// A lesson of the Dynamo paper: what it asks, and what a run of it gives, as plain data. The command line, the page and the pictures
// show the same data.

import { cpus } from 'node:os'
import type { RecordableHistogram } from 'node:perf_hooks'
import { randomBelow } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import type { ClusterOptions } from '../../client/api.js'
import type { LocalCluster } from '../../client/cluster.js'
import { openCluster } from '../../client/open-cluster.js'
import type { Plot, Point } from '../../monitor/charts/plot.js'
import type { Experiment } from '../../runtime/threads/node-task.js'
import type { Fault } from '../../storage/faulty-store.js'
import { millisAt, newHistogram } from '../load/measured.js'
import type { LoadReport, Row } from '../load/scale.js'
import type { WorkloadKind } from '../load/workload.js'

/** How a number is written. */
type Unit = 'ms' | '%' | 'times' | 'nodes' | 'seconds' | 'ratio'

/** A number of the paper beside ours. */
export interface Compared {
  readonly name: string
  readonly unit: Unit
  /** A range where the paper has a curve; undefined where it has no number. */
  readonly paper: number | readonly [number, number] | undefined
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
  /** What was run, for repeating it: "puts a second: 1,000". */
  readonly settings: Readonly<Record<string, string | number>>
  /** Whether this run shows what the paper says. */
  readonly holds: boolean
  /** The same as a sentence with the numbers that matter. */
  readonly verdict: string
}

type Method = 'measured on this machine' | 'simulated' | 'computed'

/** What a lesson is given. */
export interface Laboratory {
  readonly isQuick: boolean
  readonly seed: number
  /** Ends a measurement early. */
  readonly signal: AbortSignal
  /** The path of a directory that does not exist yet, on the disk to measure. */
  directory(): string
}

export interface Lesson {
  /** Short, for the command line: `fig-5`. */
  readonly id: string
  /** Of the paper. */
  readonly section: string
  readonly title: string
  readonly question: string
  readonly method: Method
  /** How long it takes about, in seconds: in a quick run, and in a whole one. */
  readonly seconds: { readonly quick: number; readonly whole: number }
  run(laboratory: Laboratory): Promise<Finding>
}

/** A number with its unit, in three digits. Where too many requests failed there is none. */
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

/** What the paper says, as text. */
export function paperAmount({ paper, unit }: Compared): string {
  if (paper === undefined) return '–'
  if (typeof paper === 'number') return amount(paper, unit)
  const [from, to] = paper.map((end) => amount(end, unit)) as [string, string]
  return `${from.split(' ')[0]} to ${to}`
}

export function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length
}

// What the measured lessons share: a cluster of their own on the disk to measure, and the requests that they send.

const MiB = 1024 * 1024
export const value = Buffer.alloc(100, 'x')
const keyOf = (index: number): string => `key${index}`

/** Opens a cluster for `use`, and closes it. Its messages would disturb the progress line. */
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

/** Values of 100 bytes under keys that are equally popular. */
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

/** Between two pieces of a long calculation: lets the process react to Ctrl+C. */
export async function pause(signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve))
  signal.throwIfAborted()
}

// What lessons conclude from the runs of the load generator: typical latencies, and whether anything went wrong.
//
// Invariant: a request that failed counts as one that took for ever.

/** Of seconds or rounds: other programs disturb single ones, and hardly the middle one. */
export function medianOf(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] as number
}

type Requests = Pick<Row, 'operations' | 'latencies'>

/** Of one second. Infinite if none of its requests succeeded. */
export function p999Of({ operations, latencies }: Requests): Millis {
  const { count, max, p999 } = latencies
  const rank = Math.ceil(operations * 0.999)
  if (count === 0 || rank > count) return Number.POSITIVE_INFINITY
  return rank === count ? max : p999
}

interface Rows {
  readonly rows: readonly Requests[]
}

/** The 99.9th percentile of the middle second. */
export function typicalP999({ rows }: Rows): Millis {
  return medianOf(rows.map(p999Of))
}

/** Of the requests that succeeded, in the middle second. */
export function typicalMean({ rows }: Rows): Millis {
  return medianOf(
    rows.map(({ latencies }) => (latencies.count === 0 ? Number.POSITIVE_INFINITY : latencies.mean)),
  )
}

/** For a plot, which has no place for a latency without an end. */
export function drawable(points: readonly Point[]): readonly Point[] {
  return points.filter(([, y]) => Number.isFinite(y))
}

export interface Second {
  readonly row: Pick<Row, 'second' | 'operations' | 'failed'>
  /** Of the requests that succeeded, in nanoseconds. */
  readonly latencies: RecordableHistogram
}

/** Some seconds in a row. */
export interface Window {
  /** Their middle. */
  readonly second: number
  readonly p999: Millis
}

/** The slowest thousandth of fewer requests is one or two of them, and says little. */
export const windowRequests = 4_000

/** Merges seconds until a window has enough requests. The last window takes those that are left. */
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
  /** Share of the requests that failed or were never sent. */
  readonly share: number
  /** Keys that lack an acknowledged write. */
  readonly lost: number
  /** To append to a verdict; empty if all is well. */
  readonly text: string
}

/** A run that is ended early leaves the requests of its last moment unsent. */
const unsentAtEndMax = 10

export function troubleIn(reports: readonly Outcome[]): Trouble {
  const sum = (of: (report: Outcome) => number) => reports.reduce((total, report) => total + of(report), 0)
  const failed = sum((report) => report.failed)
  const unsent = sum((report) => (report.unsent > unsentAtEndMax ? report.unsent : 0))
  const lost = sum(({ check }) => check?.lost ?? 0)
  const all = sum(({ operations }) => operations) + unsent
  const text = [
    failed > 0 ? ` Requests that failed: ${failed.toLocaleString('en')} of ${all.toLocaleString('en')}.` : '',
    unsent > 0 ? ` Requests that were due and never sent: ${unsent.toLocaleString('en')}.` : '',
    lost > 0 ? ` Keys that lack an acknowledged write: ${lost.toLocaleString('en')}.` : '',
  ].join('')
  return { share: (failed + unsent) / Math.max(1, all), lost, text }
}

/** The finding of a lesson that compares latencies. It concludes nothing when a thousandth of the requests had no answer. */
export function judged(finding: Finding, reports: readonly Outcome[]): Finding {
  const { share, lost, text } = troubleIn(reports)
  const isMeasured = share <= 0.001 && finding.compared.every(({ ours }) => Number.isFinite(ours))
  const verdict = isMeasured ? finding.verdict : 'Too few requests were answered to compare latencies.'
  return { ...finding, holds: finding.holds && isMeasured && lost === 0, verdict: `${verdict}${text}` }
}

// A disk as slow as those of the paper, as faults that delay.

/** A disk with an arm, busy with other work now and then: 10 ms for a batch or a read on average, and up to 31. */
export const diskOf2007: readonly Fault[] = (['commit', 'read'] as const).flatMap((call) => [
  { type: 'delay', call, when: { chance: 1 }, delay: 5 },
  { type: 'delay', call, when: { chance: 0.5 }, delay: 6 },
  { type: 'delay', call, when: { chance: 0.1 }, delay: 20 },
])

// The share of the processors that other programs have while a lesson measures. Requests that wait for a processor are late, whatever the
// store does.

/** Processor time so far, of all processors together. */
export interface ProcessorTime {
  readonly idle: Millis
  readonly busy: Millis
  /** Of this process, within `busy`. */
  readonly own: Millis
}

export function processorTime(): ProcessorTime {
  let idle = 0
  let busy = 0
  for (const { times } of cpus()) {
    idle += times.idle
    busy += times.user + times.nice + times.sys + times.irq
  }
  const { user, system } = process.cpuUsage()
  return { idle, busy, own: (user + system) / 1_000 }
}

/** A smaller share disturbs single seconds, and lessons take the middle one. */
const shareMin = 0.1

/** To append to a lesson that did not succeed; empty when the machine did little else. */
export function blame(from: ProcessorTime, to: ProcessorTime): string {
  const others = to.busy - from.busy - (to.own - from.own)
  const share = others / Math.max(1, to.busy - from.busy + to.idle - from.idle)
  if (share < shareMin) return ''
  return ` The machine was busy: other programs had ${Math.round(share * 100)} % of its processors. Run the lesson again when they rest.`
}
