// Summarizes the latencies of load runs.
//
// Invariant: in a percentile, a failed request counts as infinitely slow.

import type { RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import { latenciesOf, millisAt, newHistogram } from '../load/measured.js'
import type { LoadReport, Row } from '../load/report.js'

export function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length
}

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

/** Returns the median of the per-second p99.9 latencies. It hides bursts, so no verdict rests on it. */
export function typicalP999({ rows }: Rows): Millis {
  return medianOf(rows.map(p999Of))
}

/** Returns the median of the per-second mean latencies of successful requests. */
export function typicalMean({ rows }: Rows): Millis {
  return medianOf(
    rows.map(({ latencies }) => (latencies.count === 0 ? Number.POSITIVE_INFINITY : latencies.mean)),
  )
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
  const [first, last] = [seconds[0], seconds[seconds.length - 1]] as [Second, Second]
  return { second: (first.row.second + last.row.second) / 2, p999: summarizeSeconds(seconds).p999 }
}

/** The latencies of all requests in a period. */
export interface Summary {
  /** The mean of the successful requests. */
  readonly mean: Millis
  readonly p999: Millis
  /** The longest latency of a successful request. A verdict lists the failed requests separately. */
  readonly slowest: Millis
}

export function summarizeSeconds(seconds: readonly Second[]): Summary {
  const all = newHistogram()
  for (const { latencies } of seconds) if (latencies.count > 0) all.add(latencies)
  const failed = seconds.reduce((sum, { row }) => sum + row.failed, 0)
  const { mean, max } = latenciesOf(all)
  return { mean, p999: millisAt(all, failed, 99.9), slowest: max }
}

/** Summarizes a whole run. After failures, p99.9 is rounded up to the next point of the distribution. */
export function summarizeRun(report: Pick<LoadReport, 'latencies' | 'failed' | 'distribution'>): Summary {
  const { count, mean, p999, max: slowest } = report.latencies.all
  const rank = Math.ceil((count + report.failed) * 0.999)
  if (count === 0 || rank > count) return { mean, p999: Number.POSITIVE_INFINITY, slowest }
  if (report.failed === 0) return { mean, p999, slowest }
  const point = report.distribution.find(({ percentile }) => percentile >= (100 * rank) / count)
  return { mean, p999: point?.ms ?? slowest, slowest }
}
