// Renders one or more load runs as a self-contained HTML report, and reads earlier runs to compare with.
//
// Invariant: every string from a report is escaped, because keys, commands and errors may contain markup.

import { readFileSync } from 'node:fs'
import { printable } from '../../base/printable.js'
import { outcomes } from '../../lab/load/outcomes.js'
import type { LoadReport, Outcome, OutcomeTimes } from '../../lab/load/report.js'
import { escaped, htmlPage, htmlTable, picture } from '../../monitor/charts/html.js'
import { percent } from '../../monitor/format-number.js'
import { decodeText } from '../../tables/text.js'
import { UsageError } from '../terminal/arguments.js'
import { conclusionsOf, hasFewFailures } from './load-conclusion.js'
import { letterOf } from './load-labels.js'
import { phaseAnswers, phaseTable } from './load-phases.js'
import { eventsOf, plotsOf } from './load-plots.js'
import { latencyCell, perSecond, preciseMilliseconds } from './load-progress.js'
import {
  comparableLatencies,
  failedOrUnsent,
  failuresNote,
  notesOf,
  operationTable,
  payloadTable,
  serviceTimeTable,
  settingLines,
  stepTable,
  targetLines,
  verdictLines,
  writesLines,
} from './load-report.js'

const text = (data: string) => escaped(printable(data))

/** `origin` says when and where the report was written. */
export function renderHtml(reports: readonly LoadReport[], origin: string): string {
  const nameOf = ({ workload, target }: LoadReport, run: number) =>
    text(`${reports.length === 1 ? '' : `${letterOf(run)}: `}${workload} on ${target}`)
  const events = eventsOf(reports).map((event, at) => `(${at + 1}) ${event.text}`)
  const content = [
    `<p class="quiet">${text(origin)}</p>`,
    ...conclusionsOf(reports).map((conclusion) => `<p>${text(conclusion.text)}</p>`),
    ...phases(reports),
    ...reports.map((report, run) => {
      const lines = [
        `<strong>${nameOf(report, run)}</strong>`,
        ...[...verdictLines(report), ...writesLines(report)].map(text),
      ]
      return `<p class="verdict${report.verdict === 'passed' ? '' : ' not'}">${lines.join('<br>')}</p>`
    }),
    summary(reports),
    ...failuresNote(reports).map((note) => `<p class="quiet">${text(note)}</p>`),
    ...plotsOf(reports).flatMap((plot) => [
      `<h2>${text(plot.title)}</h2>`,
      picture(plot),
      ...(plot.marks?.length ? [`<p class="quiet">Events: ${text(events.join(' · '))}</p>`] : []),
    ]),
    ...reports.map(
      (report, run) => `<h2>${nameOf(report, run)}</h2>\n${details(report, reports.length > 1)}`,
    ),
  ]
  return htmlPage('Load report', content.join('\n'))
}

function phases(reports: readonly LoadReport[]): string[] {
  const { titles, rows, notes } = phaseTable(reports)
  if (rows.length === 0) return []
  return [
    ...phaseAnswers(reports).map((answer) => `<p>${text(answer)}</p>`),
    htmlTable(titles, rows),
    ...notes.map((note) => `<p class="quiet">${text(note)}</p>`),
  ]
}

type Metric = readonly [
  name: string,
  of: (report: LoadReport, isComparison: boolean) => number | undefined,
  format: (value: number) => string,
]

const outcomeNames: Readonly<Record<Outcome, string>> = { hit: 'Hits', miss: 'Misses', write: 'Writes' }

function outcomeMetrics(field: keyof OutcomeTimes, name: string): Metric[] {
  return outcomes.map((outcome) => [
    `${outcomeNames[outcome]}: p50 ${name} (ms)`,
    (report) => report.outcomes?.[outcome][field]?.p50 || undefined,
    preciseMilliseconds,
  ])
}

/** As in the terminal, failures count only in a comparison. */
function latencyMetric(name: string, field: 'p50' | 'p99' | 'p999' | 'max'): Metric {
  const of: Metric[1] = (report, isComparison) =>
    isComparison ? comparableLatencies(report, 'all')[field] : report.latencies.all[field] || undefined
  return [`${name} latency (ms)`, of, latencyCell]
}

const metrics: readonly Metric[] = [
  ['Highest rate within the SLA', ({ search }) => search?.rate, perSecond],
  ...outcomeMetrics('serviceTime', 'service time'),
  ...outcomeMetrics('withoutOrigin', "service time without the origin's wait"),
  ...outcomeMetrics('latency', 'latency'),
  ['Operations per second', (report) => report.perSecond, perSecond],
  ['p50 service time (ms)', ({ serviceTimes }) => serviceTimes.all.p50 || undefined, preciseMilliseconds],
  latencyMetric('p50', 'p50'),
  latencyMetric('p99', 'p99'),
  latencyMetric('p99.9', 'p999'),
  latencyMetric('Maximum', 'max'),
  ['Failed operations', (report) => failedOrUnsent(report, 'all'), perSecond],
  ['Of those, never sent', ({ arrivals, unsent }) => (arrivals || unsent ? unsent : undefined), perSecond],
  ['Longest outage (ms)', ({ outages }) => outages.longestMs, perSecond],
  ['Hit ratio', ({ hitRatio }) => hitRatio, (share) => percent(share, 2)],
  ['Loads that reached the origin', ({ originLoads }) => originLoads, perSecond],
  ['Client CPU time per operation (µs)', ({ processor }) => processor.clients, (micros) => micros.toFixed(1)],
  ['Server CPU time per operation (µs)', ({ processor }) => processor.server, (micros) => micros.toFixed(1)],
  ['Generator busy', ({ generator }) => generator.busy, (share) => percent(share, 0)],
]

/** Shows each run's main figures, and their ratio to the first run. */
function summary(reports: readonly LoadReport[]): string {
  const letters = reports.map((_, run) => letterOf(run))
  const titles =
    reports.length === 1 ? ['Result'] : [...letters, ...letters.slice(1).map((each) => `${each} / A`)]
  const hasRatio = reports.slice(1).map((other) => [reports[0] as LoadReport, other].every(hasFewFailures))
  const rows = metrics.flatMap(([name, of, format]) => {
    const values = reports.map((report) => of(report, reports.length > 1))
    if (values.every((value) => value === undefined)) return []
    const [first, ...others] = values
    const ratios = others.map((value, at) =>
      hasRatio[at] && first && Number.isFinite(first) && value !== undefined && Number.isFinite(value)
        ? `${(value / first).toFixed(2)}×`
        : '–',
    )
    return [[name, ...values.map((value) => (value === undefined ? '–' : format(value))), ...ratios]]
  })
  return htmlTable(['Metric', ...titles], rows)
}

function details(report: LoadReport, isComparison: boolean): string {
  const target = targetLines(report).map(text).join('<br>')
  const examples =
    report.verdict === 'passed' ? [] : [...(report.check?.examples ?? []), ...report.wrongExamples]
  return [
    ...(target === '' ? [] : [`<p class="quiet">${target}</p>`]),
    ...settingLines(report).map((line) => `<p class="quiet">${text(line)}</p>`),
    ...[
      operationTable(report, isComparison),
      serviceTimeTable(report),
      payloadTable(report),
      stepTable(report),
    ].flatMap(({ titles, rows }) => (rows.length === 0 ? [] : htmlTable(titles, rows))),
    `<ul>${[...notesOf(report), ...examples].map((line) => `<li>${text(line)}</li>`).join('')}</ul>`,
  ].join('\n')
}

/** Reads the output of `ringspun load --json`. */
export function readReports(path: string): LoadReport[] {
  let json: string
  try {
    json = decodeText(readFileSync(path))
  } catch (error) {
    throw new UsageError(`cannot read the run to compare with: ${(error as Error).message}`)
  }
  try {
    const { reports } = JSON.parse(json) as { reports: LoadReport[] }
    // Rendering uses every field that matters, so an unusable file fails now instead of after the run.
    renderHtml(reports, '')
    return reports.map((report) => ({ ...report, target: `${report.target} (from ${path})` }))
  } catch {
    throw new UsageError(
      `${path} is not the output of ringspun load --json, or its version is too old: save a new run`,
    )
  }
}
