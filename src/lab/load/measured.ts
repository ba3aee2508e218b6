// The measurements that a client thread takes in one second, and the functions that add them up in the
// calling thread. Latencies are kept in the HDR histograms of node:perf_hooks, with three significant digits.
// These merge without loss, and recording a value takes 35 nanoseconds.

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import { addCounts, type LatencyCounts } from './latency-counts.js'
import { addPayload, type Payload } from './payload.js'
import type { Operation } from './workload.js'

export type Kind = Operation['type']
export const kinds: readonly Kind[] = ['get', 'put', 'update', 'get-put', 'delete', 'fill', 'scan']

/** The histogram range in nanoseconds. The resolution is at best 16 ns; latencies are capped at one hour. */
const nanosMin = 16
export const nanosMax = 3_600_000_000_000

export function newHistogram(): RecordableHistogram {
  return createHistogram({ lowest: nanosMin, highest: nanosMax, figures: 3 })
}

/** The latencies of a client thread, or of a client process. */
export type Samples = RecordableHistogram | LatencyCounts

export function addSamples(sum: RecordableHistogram, more: Samples): void {
  if ('byNanos' in more) addCounts(sum, more, newHistogram)
  else sum.add(more)
}

export function nanosOf(ms: Millis): number {
  const nanos = Math.floor(ms * 1e6)
  return nanos < 1 ? 1 : nanos > nanosMax ? nanosMax : nanos
}

export function recordMillis(histogram: Samples, ms: Millis): void {
  histogram.record(nanosOf(ms))
}

/** A point of a latency distribution. */
export interface Percentile {
  readonly percentile: number
  readonly ms: Millis
}

/** Returns ten points for each further nine, as far into the tail as there are values. */
export function distributionOf(histogram: RecordableHistogram): Percentile[] {
  const points: Percentile[] = []
  for (let step = 1; 10 ** (step / 10) <= histogram.count; step++) {
    const percentile = 100 - 100 / 10 ** (step / 10)
    points.push({ percentile, ms: histogram.percentile(percentile) / 1e6 })
  }
  return points
}

/** One client's histogram of one operation type, in the encoding of the HdrHistogram log. */
export interface EncodedHistogram {
  readonly type: string
  readonly base64: string
}

/** Returns the latency at a percentile, counting `failed` additional requests as infinitely slow. */
export function millisAt(histogram: RecordableHistogram, failed: number, percentile: number): Millis {
  const { count } = histogram
  const rank = Math.ceil(((count + failed) * percentile) / 100)
  if (count === 0 || rank > count) return Number.POSITIVE_INFINITY
  return histogram.percentile((rank * 100) / count) / 1e6
}

/** Latencies in milliseconds. They cover the successful requests, unless a field says otherwise. */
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

/** Counts `failed` additional requests as infinitely slow. */
export function latenciesWithFailures(histogram: RecordableHistogram, failed: number): Latencies {
  if (failed === 0) return latenciesOf(histogram)
  const at = (percentile: number) => millisAt(histogram, failed, percentile)
  const [mean, max] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
  return {
    count: histogram.count + failed,
    mean,
    p50: at(50),
    p99: at(99),
    p999: at(99.9),
    p9999: at(99.99),
    max,
  }
}

/** The number of reads that found no version, one, two, or more. */
export interface Versions {
  none: number
  one: number
  two: number
  more: number
}

/**
 * The measurements of one second, for one client thread or summed over all. This is plain data apart from the
 * histograms, which can also be sent between threads.
 */
export interface Measured<H extends Samples = RecordableHistogram> {
  /** One histogram per operation type or command template, created on first use. */
  readonly latencies: Record<string, H>
  /** The same operations, timed from when they were sent. */
  readonly serviceTimes: Record<string, H>
  /** The latencies of the reads of a cache, under `hit` and `miss`. */
  readonly lookups: Record<string, H>
  /** The service times of the reads of a cache, under `hit`, `miss` and `missWithoutOrigin`. */
  readonly lookupServiceTimes: Record<string, H>
  /** The latencies of failed requests. */
  failures: H | undefined
  /** How long after their scheduled time the requests of an open loop were sent. */
  lateness: H | undefined
  /** The number of failed requests per operation type. */
  failed: Record<string, number>
  /** The number of failed requests per error code. */
  errors: Record<string, number>
  readonly versions: Versions
  payloads: Record<string, Payload>
  /** The number of fetches from the simulated origin. */
  originLoads: number
  /** The number of results that failed the workload's check. `wrongExamples` has the first few reasons. */
  wrong: number
  wrongExamples: string[]
  /** The first message for each error code. */
  errorExamples: Record<string, string>
  /** The fraction of the second in which the thread was not idle. In a sum, it is the highest fraction. */
  busy: number
  /** The histograms for the log, if one was requested. `addMeasured` does not add them. */
  encoded: readonly EncodedHistogram[]
}

const histogramGroups = ['latencies', 'serviceTimes', 'lookups', 'lookupServiceTimes'] as const

export function newMeasured(): Measured {
  return {
    latencies: {},
    serviceTimes: {},
    lookups: {},
    lookupServiceTimes: {},
    failures: undefined,
    lateness: undefined,
    failed: {},
    errors: {},
    payloads: {},
    versions: { none: 0, one: 0, two: 0, more: 0 },
    originLoads: 0,
    wrong: 0,
    wrongExamples: [],
    errorExamples: {},
    busy: 0,
    encoded: [],
  }
}

/** Resets the measurements for the next second. Histograms are reused, because creating one takes 1 ms. */
export function resetMeasured(measured: Measured<Samples>): void {
  for (const group of histogramGroups)
    for (const histogram of Object.values(measured[group])) histogram.reset()
  measured.failures?.reset()
  measured.lateness?.reset()
  measured.failed = {}
  measured.errors = {}
  measured.payloads = {}
  measured.errorExamples = {}
  Object.assign(measured.versions, { none: 0, one: 0, two: 0, more: 0 })
  measured.originLoads = 0
  measured.wrong = 0
  measured.wrongExamples = []
  measured.busy = 0
}

const examplesMax = 10

export function noteWrong(measured: Pick<Measured, 'wrong' | 'wrongExamples'>, reason: string): void {
  measured.wrong++
  if (measured.wrongExamples.length < examplesMax) measured.wrongExamples.push(reason)
}

export function addMeasured(sum: Measured, more: Measured<Samples>): void {
  for (const group of histogramGroups) {
    for (const [name, histogram] of Object.entries(more[group])) {
      if (histogram.count === 0) continue
      sum[group][name] ??= newHistogram()
      addSamples(sum[group][name], histogram)
    }
  }
  for (const name of ['failures', 'lateness'] as const) {
    const histogram = more[name]
    if (histogram === undefined || histogram.count === 0) continue
    sum[name] ??= newHistogram()
    addSamples(sum[name], histogram)
  }
  for (const [kind, count] of Object.entries(more.failed)) sum.failed[kind] = (sum.failed[kind] ?? 0) + count
  for (const [code, count] of Object.entries(more.errors)) sum.errors[code] = (sum.errors[code] ?? 0) + count
  for (const name of ['none', 'one', 'two', 'more'] as const) sum.versions[name] += more.versions[name]
  for (const [type, payload] of Object.entries(more.payloads)) addPayload(sum.payloads, type, payload)
  sum.errorExamples = { ...more.errorExamples, ...sum.errorExamples }
  sum.busy = Math.max(sum.busy, more.busy)
  sum.originLoads += more.originLoads
  sum.wrong += more.wrong
  sum.wrongExamples = [...sum.wrongExamples, ...more.wrongExamples].slice(0, examplesMax)
}

/** Merges the histograms of all operation types. */
export function histogramOfAll(measured: Measured): RecordableHistogram {
  return mergeInto(newHistogram(), Object.values(measured.latencies))
}

/** Replaces the contents of `sum` with the sum of `parts`, and returns it. */
export function mergeInto(
  sum: RecordableHistogram,
  parts: readonly RecordableHistogram[],
): RecordableHistogram {
  sum.reset()
  for (const part of parts) if (part.count > 0) sum.add(part)
  return sum
}
