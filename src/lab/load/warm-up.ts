// Decides from the throughput of each second whether a target is still warming up. Every thread of a ringspun
// cluster compiles its own code, so a new cluster needs many seconds to reach its speed. A cache also needs
// time to fill.

import { percent } from '../../monitor/format-number.js'
import type { LoadReport, Row } from './report.js'

/** The limit for the default warm-up. Its last second is reserved for late responses and for the cleanup. */
export const warmUpSecondsMax = 30
/**
 * The warm-up starts over at this interval. V8 discards compiled code when it first sees a delete or a new
 * instance of the workload, and with a single round, that would happen just before the measurement.
 */
export const warmUpRoundSeconds = 3
const windowSeconds = 5
const steadyGrowthMax = 1.05
/** A smaller growth during the measurement is usually noise. */
const reportedGrowthMin = 1.2
const reportedSecondsMin = 3
/** A cache is cold if this share of its reads missed only because it was still filling. */
const coldShareMin = 0.05
/** The hit ratio of fewer reads varies too much to show a trend. */
const halfReadsMin = 500

/** Returns the mean rates of the first and the second half. */
function halves(rates: readonly number[]): readonly [number, number] {
  const half = Math.floor(rates.length / 2)
  const mean = (some: readonly number[]) => some.reduce((sum, rate) => sum + rate, 0) / half
  return [mean(rates.slice(0, half)), mean(rates.slice(-half))]
}

/** `seconds` exceeds the number of rates if the target has stalled. */
export function needsMoreWarmUp(rates: readonly number[], seconds: number): boolean {
  if (seconds >= warmUpSecondsMax - 1) return false
  if (rates.length < 2 * windowSeconds) return true
  const [earlier, later] = halves(rates.slice(-2 * windowSeconds))
  return later > earlier * steadyGrowthMax
}

/** Neither a recovery from an event or a suspension nor a rate that follows the schedule is a warm-up. */
export function warmUpWarnings({
  rows,
  events,
  arrivals,
  queued,
  suspendedMs,
}: Pick<LoadReport, 'rows' | 'events' | 'arrivals' | 'queued' | 'suspendedMs'>): string[] {
  if (suspendedMs > 0) return []
  if (arrivals !== undefined && (queued === 0 || typeof arrivals.rate === 'object')) return []
  const firstEvent = Math.min(...events.map(({ second }) => second))
  const whole = rows.filter(({ second, ms }) => second + 1 <= firstEvent && ms > 500)
  if (whole.length < reportedSecondsMin) return []
  const [earlier, later] = halves(whole.map(({ perSecond }) => perSecond))
  if (later <= earlier * reportedGrowthMin) return []
  const [from, to] = [earlier, later].map((rate) => Math.round(rate).toLocaleString('en-US'))
  return [`the throughput was still rising, from ${from} to ${to} per second: use a longer --warm-up`]
}

/** `startsEmpty` says that the cache had no entries when the measurement started. */
export function coldCacheWarnings(
  { rows, hitRatio, originLoads }: Pick<LoadReport, 'rows' | 'hitRatio' | 'originLoads'>,
  startsEmpty: boolean,
): string[] {
  if (originLoads === undefined || hitRatio === undefined || hitRatio > 1 - coldShareMin) return []
  if (startsEmpty)
    return [
      `the cache was cold, because it started empty, and ${percent(hitRatio, 0)} of the reads were hits: to measure a warm cache, pass --warm-up SECONDS`,
    ]
  const half = Math.floor(rows.length / 2)
  const [earlier, later] = [rows.slice(0, half), rows.slice(half)].map(hitRatioOf)
  if (earlier === undefined || later === undefined || later - earlier < coldShareMin) return []
  return [
    `the cache was still cold, because its hit ratio rose from ${percent(earlier, 0)} to ${percent(later, 0)}: use a longer --warm-up`,
  ]
}

function hitRatioOf(rows: readonly Row[]): number | undefined {
  let [hits, misses] = [0, 0]
  for (const { versions } of rows) {
    hits += versions.one + versions.two + versions.more
    misses += versions.none
  }
  return hits + misses < halfReadsMin ? undefined : hits / (hits + misses)
}
