// Tests how the reports of `ringspun load` compare targets, and describe events.

import { expect, test } from 'vitest'
import { renderHtml } from '../../dist/cli/lab/load-html.js'
import { labelsOf } from '../../dist/cli/lab/load-labels.js'
import { plotsOf } from '../../dist/cli/lab/load-plots.js'
import { csvOf, notesOf, render } from '../../dist/cli/lab/load-report.js'
import { newHistogram, newMeasured, recordMillis } from '../../dist/lab/load/measured.js'
import { Totals } from '../../dist/lab/load/totals.js'
import { judgeRun } from '../../dist/lab/load/verdict.js'

/** Returns the report of one second in which 1,000 puts were due, and the successful ones took `ms`. */
function reportOf(target: string, ms: number, failed = 0, unsent = 0) {
  const measured = { ...newMeasured(), failures: newHistogram(), failed: { put: failed } }
  measured.latencies.put = newHistogram()
  for (let i = 0; i < 1_000 - unsent; i++)
    recordMillis(i < failed ? measured.failures : measured.latencies.put, ms)
  const totals = new Totals(1, () => {})
  totals.begin({ untilMs: 1_000 })
  totals.add(0, 1_000, measured)
  totals.addResult({ micros: 0, unsent, queued: 0, lastSecond: 0 })
  const about = { target, workload: 'puts', verdict: 'passed', problems: [], warnings: [], events: [] }
  return { ...totals.report([]), ...about, servers: [], outages: {} }
}

const cellsOf = (line: string) => line.trim().split(/ {2,}/).join('|')

test('a comparison shows failures, and ranks them as the slowest requests', () => {
  const lines = render([
    reportOf('a', 2),
    reportOf('b', 1, 5),
    reportOf('c', 1, 0, 600),
    reportOf('d', 1, 1_000),
  ])
  expect(lines.slice(0, 5).map(cellsOf)).toEqual([
    'TARGET|OPERATION|PER SECOND|MEAN|P50|P99|P99.9|P99.99|MAX|FAILED',
    'A a|put|1,000|2.00|2.00|2.00|2.00|2.00|2.00|0',
    'B b|put|995|∞|1.00|1.00|∞|∞|∞|5',
    'C c|put|400|∞|∞|∞|∞|∞|∞|600',
    'D d|put|0|∞|∞|∞|∞|∞|∞|1,000',
  ])
})

test('a single run shows the latencies of its successful requests beside its failures', () => {
  expect(cellsOf(render([reportOf('a', 1, 5)])[1])).toBe('put|995|1.00|1.00|1.00|1.00|1.00|1.00|5')
})

const textOf = (html: string) => html.replace(/(<[^>]+>\s*)+/g, '|')

test.each([[[600]], [[0, 600]]])('the page and the terminal agree on runs with %j failures', (failures) => {
  const reports = failures.map((failed, run) => reportOf(`t${run}`, 2 + run, failed))
  const [lines, page] = [render(reports), textOf(renderHtml(reports, ''))]
  const [titles, ...rows] = lines.slice(0, 1 + reports.length).map((line) => cellsOf(line).split('|'))
  const ratio = reports.length === 1 ? '' : '–|'
  for (const [title, name] of Object.entries({ P50: 'p50', P99: 'p99', MAX: 'Maximum' })) {
    const cells = rows.map((row) => row[titles.indexOf(title)])
    expect(page).toContain(`|${name} latency (ms)|${cells.join('|')}|${ratio}`)
  }
  expect(page).toContain(lines[2 + reports.length])
  expect(page).not.toContain('×')
})

test('a second without a success has no latency in the charts or in the CSV file', () => {
  const [good, bad] = [reportOf('a', 2), reportOf('a', 1, 1_000)]
  const report = { ...good, rows: [good, bad, good].map(({ rows }, second) => ({ ...rows[0], second })) }
  const { series } = plotsOf([report]).find(({ title }) => title === 'Latency over time')
  expect(series[0].points.map(([, ms]) => Math.round(ms))).toEqual([2, Number.NaN, 2])
  expect(csvOf([report]).split('\n')[2]).toContain(',0.0,,,,,,,')
})

test.each([
  [0, true],
  [1, false],
])("with %i lost writes, the page's verdict says that none is missing: %s", (lost, says) => {
  const counts = { writes: 9, keys: 5, lost, uncertain: 0, reads: 9, staleReads: 0, corruptReads: 0 }
  const failed = { verdict: 'failed', problems: ['an outage'], wrongExamples: [] }
  const page = renderHtml([{ ...reportOf('a', 1), ...failed, check: counts }], '')
  expect(/<p class="verdict not">.*none is missing<\/p>/.test(page)).toBe(says)
})

test('the HTML comparison ranks failures too, also those of a run that was saved as JSON', () => {
  const saved = JSON.parse(JSON.stringify(reportOf('b', 1, 5)))
  const text = renderHtml([reportOf('a', 2), saved], '').replace(/(<[^>]+>\s*)+/g, '|')
  expect(text).toContain('|p99 latency (ms)|2.00|1.00|0.50×|')
  expect(text).toContain('|p99.9 latency (ms)|2.00|∞|–|')
})

test.each([
  ['cluster:?nodes=3&n=3&r=2&w=2 cluster:?nodes=3&n=3&r=2&w=3', 'A …w=2, B …w=3'],
  ['cluster:?r=1&nodes=3&w=3 cluster:?r=2&nodes=3&w=3', 'A …r=1&…, B …r=2&…'],
  ['unix:///run/long/path/a.sock unix:///run/long/path/b.sock', 'A …a.sock, B …b.sock'],
  ['cluster:?nodes=3&n=3&r=2&w=2 empty:', 'A cluster:?nodes=3&n=3&r=2&w=2, B empty:'],
  ['cluster: cluster:', 'A cluster:, B cluster:'],
])('the targets %s are labeled %s', (targets, labels) => {
  expect(labelsOf(targets.split(' ')).join(', ')).toBe(labels)
})

test.each([
  [480, 'lasted 0.5 s'],
  [5_300, 'lasted 5.3 s, of which 4.8 s came after the measurement'],
  [undefined, 'started, but the run did not see its end'],
])('an event that lasts %s ms is reported as: %s', (lastedMs, outcome) => {
  const events = [{ second: 0.5, text: '500ms kill node 2', ms: 1, lastedMs }]
  expect(notesOf({ ...reportOf('a', 1), events })).toContain(`at 0.5 s: kill node 2: ${outcome}`)
})

test('the terminal and the page both count unsent operations as failed, and show their number', () => {
  const report = reportOf('a', 1, 5, 300)
  expect(render([report])[1]).toMatch(/ 305$/)
  expect(render([report, report])[1]).toMatch(/ 305$/)
  expect(render([report]).join()).toContain('300 operations were due but never sent')
  const page = renderHtml([report], '').replace(/(<[^>]+>\s*)+/g, '|')
  expect(page).toContain('|Failed operations|305|Of those, never sent|300|')
})

test.each([
  [0, 'passed', /^$/],
  [100, 'passed', /100 of the 1,000 .* never sent/],
  [900, 'not-verified', /900 of the 1,000 .* never sent/],
])('a run with %i of 1,000 operations unsent has the verdict %s', (unsent, expected, text) => {
  const evidence = { servers: [], outages: {}, stolenShare: 0, check: { confirmedReads: 1, reordered: 0 } }
  const { verdict, problems, warnings } = judgeRun({ ...reportOf('a', 1, 0, unsent), ...evidence }, undefined)
  expect(verdict).toBe(expected)
  expect([...problems, ...warnings].join()).toMatch(text)
})

test('steps that exceed the capacity pass with a warning', () => {
  const arrivals = { rate: { type: 'steps', rates: [100, 1_900] } }
  const evidence = { servers: [], outages: {}, stolenShare: 0, check: { confirmedReads: 1, reordered: 0 } }
  const { verdict, warnings } = judgeRun({ ...reportOf('a', 1, 0, 900), ...evidence, arrivals }, undefined)
  expect([verdict, warnings.join()]).toEqual([
    'passed',
    expect.stringMatching(/900 of the 1,000 .* never sent/),
  ])
})
