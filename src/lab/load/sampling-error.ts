// Says whether a measurement has enough requests to place a share, such as the 0.1% of requests above a
// p99.9, on one side of its limit.
//
// Invariant: a result that would change with one or two requests is never decided.

import type { Millis } from '../../base/units.js'

/** One pause delays all requests in flight, so the margin is never smaller than a few requests. */
const marginRequestsMin = 4
/** The quantile of the normal distribution for a 95% confidence interval. */
const z = 1.96

/** Returns how far a share that is measured from `count` requests may be from the true `share`. */
export function marginOf(share: number, count: number): number {
  return Math.max(marginRequestsMin, z * Math.sqrt(count * share * (1 - share))) / Math.max(1, count)
}

/**
 * Returns the 95% confidence interval of a percentile of `count` requests, from their order statistics. The
 * upper end is infinite if there are too few requests to have one.
 */
export function percentileInterval(
  percentile: number,
  count: number,
  millisAt: (percentile: number) => Millis,
): readonly [Millis, Millis] {
  const margin = 100 * marginOf(percentile / 100, count)
  const [low, high] = [percentile - margin, percentile + margin]
  return [low <= 0 ? 0 : millisAt(low), high >= 100 ? Number.POSITIVE_INFINITY : millisAt(high)]
}

/** Returns the number of requests from which a percentile's confidence interval has an upper end. */
export function requestsMinFor(percentile: number): number {
  return Math.round(marginRequestsMin / (1 - percentile / 100))
}

/** Whether the true value may lie on either side of `limit`. */
export function straddles([low, high]: readonly [number, number], limit: number): boolean {
  return low <= limit && limit < high
}
