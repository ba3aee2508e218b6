// What a client thread measures in one second, and how the calling thread adds it up. Latencies are in histograms of
// node:perf_hooks (HDR, three digits), which merge without a loss; a record takes 35 nanoseconds.

import { readFileSync } from 'node:fs'
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import { now, wall } from '../../runtime/threads/clock.js'
import type { Operation } from './workload.js'

export type Kind = Operation['type']
export const kinds: readonly Kind[] = ['get', 'put', 'update', 'delete', 'fill', 'scan']

/** Nanoseconds. Shorter latencies differ by 16 at least; longer ones count as an hour. */
const nanosMin = 16
const nanosMax = 3_600_000_000_000

export function newHistogram(): RecordableHistogram {
  return createHistogram({ lowest: nanosMin, highest: nanosMax, figures: 3 })
}

export function recordMillis(histogram: RecordableHistogram, ms: Millis): void {
  const nanos = Math.floor(ms * 1e6)
  histogram.record(nanos < 1 ? 1 : nanos > nanosMax ? nanosMax : nanos)
}

/** The latency at a percentile, where `failed` more requests took for ever. */
export function millisAt(histogram: RecordableHistogram, failed: number, percentile: number): Millis {
  const { count } = histogram
  const rank = Math.ceil(((count + failed) * percentile) / 100)
  if (count === 0 || rank > count) return Number.POSITIVE_INFINITY
  return histogram.percentile((rank * 100) / count) / 1e6
}

/** Latencies of requests that succeeded, in milliseconds. */
export interface Latencies {
  readonly count: number
  readonly mean: Millis
  readonly p50: Millis
  readonly p99: Millis
  readonly p999: Millis
  readonly p9999: Millis
  readonly max: Millis
}

export function latenciesOf(histogram: RecordableHistogram): Latencies {
  const { count } = histogram
  const at = (percent: number) => (count === 0 ? 0 : histogram.percentile(percent) / 1e6)
  return {
    count,
    mean: count === 0 ? 0 : histogram.mean / 1e6,
    p50: at(50),
    p99: at(99),
    p999: at(99.9),
    p9999: at(99.99),
    max: count === 0 ? 0 : histogram.max / 1e6,
  }
}

/** Reads by the number of versions that they have found. */
export interface Versions {
  none: number
  one: number
  two: number
  more: number
}

/** One second of one client thread, or all of them. Plain data, but for the histograms, which threads can send each other. */
export interface Measured {
  /** By kind of operation, made when it first occurs. */
  readonly latencies: { [kind in Kind]?: RecordableHistogram }
  /** Latencies of requests that failed. */
  failures: RecordableHistogram | undefined
  /** How late requests were sent, of those that arrive by a schedule. */
  lateness: RecordableHistogram | undefined
  /** Failed requests by kind of operation. */
  failed: { [kind in Kind]?: number }
  /** Failed requests by error code. */
  errors: Record<string, number>
  readonly versions: Versions
  /** Results that the workload has found wrong, and the first few reasons. */
  wrong: number
  wrongExamples: string[]
}

export function newMeasured(): Measured {
  return {
    latencies: {},
    failures: undefined,
    lateness: undefined,
    failed: {},
    errors: {},
    versions: { none: 0, one: 0, two: 0, more: 0 },
    wrong: 0,
    wrongExamples: [],
  }
}

/** For the next second. Histograms stay: a new one takes a millisecond. */
export function resetMeasured(measured: Measured): void {
  for (const histogram of Object.values(measured.latencies)) histogram.reset()
  measured.failures?.reset()
  measured.lateness?.reset()
  measured.failed = {}
  measured.errors = {}
  Object.assign(measured.versions, { none: 0, one: 0, two: 0, more: 0 })
  measured.wrong = 0
  measured.wrongExamples = []
}

const examplesMax = 10

export function noteWrong(measured: Measured, reason: string): void {
  measured.wrong++
  if (measured.wrongExamples.length < examplesMax) measured.wrongExamples.push(reason)
}

export function addMeasured(sum: Measured, more: Measured): void {
  for (const [kind, histogram] of Object.entries(more.latencies) as [Kind, RecordableHistogram][]) {
    if (histogram.count === 0) continue
    sum.latencies[kind] ??= newHistogram()
    sum.latencies[kind].add(histogram)
  }
  for (const name of ['failures', 'lateness'] as const) {
    const histogram = more[name]
    if (histogram === undefined || histogram.count === 0) continue
    sum[name] ??= newHistogram()
    sum[name].add(histogram)
  }
  for (const [kind, count] of Object.entries(more.failed) as [Kind, number][])
    sum.failed[kind] = (sum.failed[kind] ?? 0) + count
  for (const [code, count] of Object.entries(more.errors)) sum.errors[code] = (sum.errors[code] ?? 0) + count
  for (const name of ['none', 'one', 'two', 'more'] as const) sum.versions[name] += more.versions[name]
  sum.wrong += more.wrong
  sum.wrongExamples = [...sum.wrongExamples, ...more.wrongExamples].slice(0, examplesMax)
}

/** All kinds of operations together. */
export function histogramOfAll(measured: Measured): RecordableHistogram {
  const all = newHistogram()
  for (const histogram of Object.values(measured.latencies)) if (histogram.count > 0) all.add(histogram)
  return all
}

// Processor time of the calling thread. Linux tells it to the nanosecond.

/** In microseconds; NaN where the system does not tell. */
export function threadMicros(): number {
  try {
    return Number(readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ')[0]) / 1000
  } catch {
    return Number.NaN
  }
}

// How far the wall clock is from the monotonic one. Last-write-wins goes by the wall clock: when it is set during a run, an earlier
// write may win.

const triesMax = 10

/** Of several looks the quickest counts: the thread may lose its processor between the two clocks. */
export function wallOffset(): Millis {
  let least = Number.POSITIVE_INFINITY
  let offset = 0
  for (let i = 0; i < triesMax; i++) {
    const before = now()
    const read = wall()
    const took = now() - before
    if (took >= least) continue
    least = took
    offset = read - before
  }
  return offset
}
