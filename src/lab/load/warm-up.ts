// Decides from the throughput of each second whether a target is still warming up. Every thread of a ringspun
// cluster compiles its own code, so a new cluster needs many seconds to reach its speed.

import type { LoadReport } from './report.js'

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
