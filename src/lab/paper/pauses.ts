// Finds out whether a single pause, such as a garbage collection, decided a lesson's verdict.
//
// Invariant: a verdict and its figures always cover all requests. Leaving out a pause can only make a verdict
// undecided, and never makes a lesson hold.

import type { Millis } from '../../base/units.js'
import type { Finding } from './lesson.js'
import { type Second, type Summary, summarizeSeconds } from './statistics.js'

/** A pause can straddle the boundary between two seconds. */
const pauseSeconds = 2

export interface Measurement {
  readonly all: Summary
  /** The same requests, except for the two consecutive seconds that have the most requests above p99.9. */
  readonly withoutPause: Summary
}

/** `all` may cover more than `seconds`, because requests that complete after a run belong to no second. */
export function measurementOf(seconds: readonly Second[], all = summarizeSeconds(seconds)): Measurement {
  if (seconds.length <= pauseSeconds) return { all, withoutPause: all }
  const slow = seconds.map((second) => countFrom(second, all.p999))
  const inWindow = slow.map((_, at) => slow.slice(at, at + pauseSeconds).reduce((sum, count) => sum + count))
  const worst = inWindow.slice(0, seconds.length - pauseSeconds + 1).indexOf(Math.max(...inWindow))
  return { all, withoutPause: summarizeSeconds(seconds.toSpliced(worst, pauseSeconds)) }
}

/** Returns the number of requests that failed or took at least `ms`. */
function countFrom({ row, latencies }: Second, ms: Millis): number {
  const { count } = latencies
  let [low, high] = [0, count]
  while (low < high) {
    const rank = Math.ceil((low + high) / 2)
    if (latencies.percentile((100 * rank) / count) / 1e6 < ms) low = rank
    else high = rank - 1
  }
  return row.failed + count - low
}

/** States a lesson's claim in terms of the summaries of its measurements. */
export type Claim = (summaryOf: (measurement: Measurement) => Summary) => boolean

/** A claim is undecided if leaving the worst pause out of any one measurement changes its truth. */
export function decided(
  measurements: readonly Measurement[],
  claim: Claim,
  verdict: string,
): Pick<Finding, 'holds' | 'isUndecided' | 'verdict'> {
  const holds = claim(({ all }) => all)
  const isUndecided = measurements.some(
    (one) => claim((each) => (each === one ? each.withoutPause : each.all)) !== holds,
  )
  if (!isUndecided) return { holds, verdict }
  const note = `The lesson is undecided: it ${holds ? 'holds' : 'fails'} only because of a single pause.`
  return { holds: false, isUndecided, verdict: `${verdict} ${note}` }
}
