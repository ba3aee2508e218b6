// Measures how two runs differ, and whether each difference exceeds the noise. The runs take turns, so a
// second of one run is paired with the same second of the other, which also had the same request rate.
//
// Invariant: a difference is never said to exceed the noise on the strength of the totals alone. The requests
// of one second share the state of the machine, so even millions of them are a single sample.

import { outcomes } from './outcomes.js'
import type { LoadReport, Outcome, Row } from './report.js'

/** For an outcome, the metric is its median service time. For a miss, it excludes the origin's wait. */
export type Metric =
  Outcome | 'throughput' | 'medianLatency' | 'p99Latency' | 'medianServiceTime' | 'highestRate'

export interface Difference {
  readonly metric: Metric
  /** The values of the two runs, in milliseconds or in operations per second. */
  readonly values: readonly [number, number]
  /** The second value divided by the first. */
  readonly ratio: number
  /** Undefined if there are too few seconds to tell. */
  readonly exceedsNoise: boolean | undefined
}

/** With fewer pairs, all of them agree too often by chance. */
export const pairedSecondsMin = 5
/** A difference exceeds the noise if this share of the seconds shows it, each by more than the factor. */
const agreeingShareMin = 0.9
const secondFactorMin = 1.05

interface Meter {
  ofRun(report: LoadReport): number | undefined
  ofSecond(row: Row): number | undefined
}

const outcomeMeter = (outcome: Outcome): Meter => ({
  ofRun: (report) => report.outcomes?.[outcome].serviceTime.p50,
  ofSecond: (row) => row.medianServiceTimes[outcome],
})

/** Failed and unsent operations count as infinitely slow, which JSON saves as null. */
const latencyMeter = (field: 'p50' | 'p99'): Meter => ({
  ofRun: ({ latencies, latenciesWithFailures }) => (latenciesWithFailures ?? latencies)['all']?.[field],
  ofSecond: (row) => row.latencies[field],
})

const meters: Readonly<Record<Metric, Meter>> = {
  hit: outcomeMeter('hit'),
  // The origin's wait is the same for every target, but its timer varies by more than a whole miss takes.
  miss: {
    ofRun: (report) => report.outcomes?.miss.withoutOrigin?.p50,
    ofSecond: (row) => row.medianServiceTimes.missWithoutOrigin,
  },
  write: outcomeMeter('write'),
  throughput: { ofRun: (report) => report.perSecond, ofSecond: (row) => row.perSecond },
  medianLatency: latencyMeter('p50'),
  p99Latency: latencyMeter('p99'),
  medianServiceTime: {
    ofRun: (report) => report.serviceTimes.all.p50,
    ofSecond: (row) => row.medianServiceTimes.all,
  },
  highestRate: { ofRun: (report) => report.search?.rate, ofSecond: () => undefined },
}

/** At a given rate, the throughput says nothing about a target that keeps up. */
function metricsOf(both: readonly LoadReport[]): readonly Metric[] {
  if (both.every(({ search }) => search !== undefined)) return ['highestRate']
  if (both.every((report) => report.outcomes !== undefined)) return outcomes
  if (both.every(({ arrivals }) => arrivals === undefined)) return ['throughput', 'medianLatency']
  return ['medianServiceTime', 'p99Latency']
}

const isMeasured = (value: number | undefined): value is number =>
  value !== undefined && value > 0 && Number.isFinite(value)

/** Returns the differences in the metrics that suit the runs, and that both have measured. */
export function differencesOf(first: LoadReport, second: LoadReport): Difference[] {
  return metricsOf([first, second]).flatMap((metric): Difference[] => {
    const meter = meters[metric]
    const [a, b] = [first, second].map(meter.ofRun)
    if (!isMeasured(a) || !isMeasured(b)) return []
    const ratios = ratiosOf(first.rows, second.rows, meter)
    const agreeing = ratios.filter((ratio) => (b > a ? ratio : 1 / ratio) > secondFactorMin).length
    const exceedsNoise =
      ratios.length < pairedSecondsMin ? undefined : agreeing / ratios.length >= agreeingShareMin
    return [{ metric, values: [a, b], ratio: b / a, exceedsNoise }]
  })
}

/** The last second of a run may be too short to count. */
function ratiosOf(first: readonly Row[], second: readonly Row[], meter: Meter): number[] {
  const valuesOf = (rows: readonly Row[]) =>
    new Map(rows.filter(({ ms }) => ms > 500).map((row) => [row.second, meter.ofSecond(row)]))
  const others = valuesOf(second)
  return [...valuesOf(first)].flatMap(([at, value]) => {
    const other = others.get(at)
    return isMeasured(value) && isMeasured(other) ? [other / value] : []
  })
}
