// Computes the percentiles of measured or predicted latencies.

import type { Millis } from '../../base/units.js'
import { percentileInterval } from '../load/sampling-error.js'

export interface Latencies {
  readonly p50: Millis
  readonly p99: Millis
  readonly p999: Millis
  /** The number of measured requests on which the percentiles rest. */
  readonly count: number
  /** The 95% confidence interval of `p999`. With too few requests, it has no upper end: null in JSON. */
  readonly p999Interval: readonly [Millis, Millis]
}

/** Uses the nearest-rank method. `count` is lower than the number of values if a prediction reuses some. */
export function latenciesOf(values: readonly Millis[], count = values.length): Latencies {
  const sorted = Float64Array.from(values).sort()
  const at = (percentile: number) =>
    sorted[Math.max(0, Math.ceil((percentile * sorted.length) / 100 - 1e-9) - 1)] ?? Number.NaN
  return {
    p50: at(50),
    p99: at(99),
    p999: at(99.9),
    count,
    p999Interval: percentileInterval(99.9, count, at),
  }
}
