// Computes the percentiles of measured or predicted latencies.

import type { Millis } from '../../base/units.js'

export interface Latencies {
  readonly p50: Millis
  readonly p99: Millis
  readonly p999: Millis
}

/** Computes the percentiles by the nearest-rank method. */
export function latenciesOf(values: readonly Millis[]): Latencies {
  const sorted = Float64Array.from(values).sort()
  const at = (share: number) => sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? Number.NaN
  return { p50: at(0.5), p99: at(0.99), p999: at(0.999) }
}
