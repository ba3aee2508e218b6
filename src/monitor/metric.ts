// How a metric of a cluster is defined. By the convention of Prometheus, a metric whose name ends in `_total`
// is a counter. Other plain metrics are gauges.

import type { HistogramSample, Sample } from './exposition.js'
import type { Reading } from './reading.js'

interface Definition<T> {
  readonly name: string
  readonly help: string
  readonly labels: readonly string[]
  /** Returns the samples, or undefined if the metric does not apply to this cluster. */
  readonly read: (reading: Reading) => readonly T[] | undefined
}

export type Metric =
  | ({ readonly type: 'counter' | 'gauge' } & Definition<Sample>)
  | ({ readonly type: 'histogram' } & Definition<HistogramSample>)

export function labelled(
  name: string,
  help: string,
  labels: string[],
  read: Definition<Sample>['read'],
): Metric {
  return { type: name.endsWith('_total') ? 'counter' : 'gauge', name, help, labels, read }
}

/** A metric with one sample, or none if its value is undefined. A boolean counts as 0 or 1. */
export function single(
  name: string,
  help: string,
  value: (reading: Reading) => number | boolean | undefined,
) {
  return labelled(name, help, [], (reading) => {
    const found = value(reading)
    return found === undefined ? undefined : [{ value: Number(found) }]
  })
}
