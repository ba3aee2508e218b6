// The plots of a load report. With several runs, each run has a letter and its own colour.

import type { Latencies } from '../../lab/load/measured.js'
import type { EventReport, LoadReport, Row } from '../../lab/load/report.js'
import type { Axis, Mark, Point, Series, SeriesPlot } from '../../monitor/charts/plot.js'
import { letterOf } from './load-labels.js'
import { actionOf, endOf } from './load-phases.js'

/** A longer run is drawn with the worst second of each group of seconds, so that no stall disappears. */
const pointsMax = 600
const latencyAxis: Axis = { title: 'latency (ms)', scale: 'log' }
const percentileNames = { p50: 'p50', p99: 'p99', p999: 'p99.9' } as const

/** The labels of two marks would overlap if they were closer than this share of the run. */
const markGapMin = 0.02

interface Moment {
  readonly second: number
  readonly text: string
}

/** Returns the events and recoveries of all runs in time order. The plots number them from 1. */
export function eventsOf(reports: readonly LoadReport[]): Moment[] {
  const all = reports.flatMap((report, run) =>
    report.events
      .flatMap((event) => [event, ...returnsOf(event).filter(({ second }) => second <= report.seconds)])
      .map(({ second, text }) => ({
        second,
        text: reports.length === 1 ? text : `${letterOf(run)}: ${text}`,
      })),
  )
  const gap = markGapMin * Math.max(...reports.map(({ seconds }) => seconds))
  const merged: Moment[] = []
  for (const moment of all.sort((a, b) => a.second - b.second)) {
    const last = merged.at(-1)
    if (last === undefined || moment.second - last.second > gap) merged.push(moment)
    else merged[merged.length - 1] = { ...last, text: `${last.text}, ${moment.text}` }
  }
  return merged
}

/** The end of an isolation needs no mark here, because it is an event of its own. */
function returnsOf(event: EventReport): Moment[] {
  const { text, type, restartSecond, recoveredSecond } = event
  const at = (second: number | undefined, what: string): Moment[] =>
    second === undefined ? [] : [{ second, text: `${Number(second.toFixed(1))}s ${what}` }]
  if (type === 'isolate') return []
  return [
    ...at(restartSecond, `${/node \d+/i.exec(text)?.[0].toLowerCase() ?? 'the killed node'} restarts`),
    ...at(recoveredSecond, `"${actionOf(text)}" ends: ${endOf(event, 'is')}`),
  ]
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
      // Without a successful operation there is no latency, so a line has a gap.
      points: pointsOf(field).map(([x, ms]): Point => [x, ms > 0 && Number.isFinite(ms) ? ms : Number.NaN]),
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
        percentiles('line', (field) =>
          overTime(rows, (row) => row.latencies[field] || Number.POSITIVE_INFINITY, 1),
        ),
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
