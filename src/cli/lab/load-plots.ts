// The plots of a load report. With several runs, each run has a letter and its own colour.

import type { Latencies } from '../../lab/load/measured.js'
import type { LoadReport, Row } from '../../lab/load/report.js'
import type { Axis, Mark, Point, Series, SeriesPlot } from '../../monitor/charts/plot.js'
import { letterOf } from './load-labels.js'

/** A longer run is drawn with the worst second of each group of seconds, so that no stall disappears. */
const pointsMax = 600
const latencyAxis: Axis = { title: 'latency (ms)', scale: 'log' }
const percentileNames = { p50: 'p50', p99: 'p99', p999: 'p99.9' } as const

/** Returns the distinct events of all runs in time order. The plots label each with its position, from 1. */
export function eventsOf(
  reports: readonly LoadReport[],
): { readonly second: number; readonly text: string }[] {
  const events = reports.flatMap((report, run) =>
    report.events.map(({ second, text }) => ({
      second,
      text: reports.length === 1 ? text : `${letterOf(run)}: ${text}`,
    })),
  )
  const seconds = [...new Set(events.map(({ second }) => second))].sort((a, b) => a - b)
  const textAt = (at: number) => events.flatMap(({ second, text }) => (second === at ? text : [])).join(', ')
  return seconds.map((second) => ({ second, text: textAt(second) }))
}

export function plotsOf(reports: readonly LoadReport[]): SeriesPlot[] {
  const isAlone = reports.length === 1
  const forEach = (seriesOf: (report: LoadReport) => Series[]) =>
    reports.flatMap((report, run) =>
      seriesOf(report).map((one) =>
        isAlone ? one : { ...one, name: `${letterOf(run)} ${one.name}`, colour: run + 1 },
      ),
    )
  const percentiles = (as: Series['as'], pointsOf: (field: keyof Latencies) => Point[]) =>
    (isAlone ? (['p50', 'p99', 'p999'] as const) : (['p50', 'p999'] as const)).map((field) => ({
      name: percentileNames[field],
      as,
      // Without a successful operation there is no latency, and a logarithmic axis cannot show 0.
      points: pointsOf(field).filter(([, ms]) => ms > 0),
    }))
  const marks = eventsOf(reports).map(({ second }, at): Mark => ({ x: second, label: String(at + 1) }))
  const time: Axis = { title: 'time (s)' }
  const plots: Omit<SeriesPlot, 'type'>[] = [
    {
      title: 'Throughput over time',
      x: time,
      y: { title: 'operations per second' },
      marks,
      series: forEach(throughputOf),
    },
    {
      title: 'Latency over time',
      x: time,
      y: latencyAxis,
      marks,
      series: forEach(({ rows }) =>
        percentiles('line', (field) => overTime(rows, (row) => row.latencies[field], 1)),
      ),
    },
    {
      title: 'Latency distribution',
      x: { title: 'percentile', scale: 'nines' },
      y: latencyAxis,
      series: forEach(({ distribution, operations, failed, unsent }) => {
        // Failed operations rank last, so the curve of a run that has some ends early.
        const succeeded = (operations - failed) / (operations + unsent)
        const points = distribution.map(
          ({ percentile, ms }): Point => [-Math.log10(1 - (succeeded * percentile) / 100), ms],
        )
        return [{ name: 'all operations', as: 'line', points }]
      }),
    },
    {
      title: 'Latency against load',
      x: { title: 'successful operations per second' },
      y: latencyAxis,
      series: forEach(({ search, steps, rows }) => {
        const rates = (search?.trials ?? steps)?.toSorted((a, b) => a.rate - b.rate)
        return percentiles(rates === undefined ? 'points' : 'line', (field) =>
          (rates ?? worstRows(rows, (row) => row.latencies[field])).map((at) => [
            at.perSecond,
            at.latencies[field],
          ]),
        )
      }),
    },
  ]
  return plots.map((plot) => ({ type: 'series', ...plot }))
}

function throughputOf({ rows, failed }: LoadReport): Series[] {
  const successes: Series = {
    name: 'successful',
    as: 'line',
    points: overTime(rows, (row) => row.perSecond, -1),
  }
  if (failed === 0) return [successes]
  return [
    successes,
    { name: 'failed', as: 'line', points: overTime(rows, (row) => (row.failed * 1000) / row.ms, 1) },
  ]
}

/** `worse` is 1 if a higher value is worse, and -1 otherwise. Each point is in the middle of its second. */
function overTime(rows: readonly Row[], measure: (row: Row) => number, worse: 1 | -1): Point[] {
  return worstRows(rows, (row) => worse * measure(row)).map((row) => [
    row.second + Math.min(row.ms, 1000) / 2000,
    measure(row),
  ])
}

function worstRows(rows: readonly Row[], badness: (row: Row) => number): Row[] {
  const size = Math.ceil(rows.length / pointsMax)
  const worst: Row[] = []
  for (let at = 0; at < rows.length; at += size)
    worst.push(
      rows.slice(at, at + size).reduce((one, other) => (badness(other) > badness(one) ? other : one)),
    )
  return worst
}
