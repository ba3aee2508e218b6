// Tests which phase of a run gets each operation, and how the report describes the phases. The operations
// have given times, so no result depends on a clock.

import { expect, test } from 'vitest'
import { renderHtml } from '../../../dist/cli/lab/load-html.js'
import { phaseAnswers } from '../../../dist/cli/lab/load-phases.js'
import { eventsOf } from '../../../dist/cli/lab/load-plots.js'
import { render } from '../../../dist/cli/lab/load-report.js'
import { ClientLoop } from '../../../dist/lab/load/client-loop.js'
import { EventPhases, eventTimesOf } from '../../../dist/lab/load/event-phases.js'
import { parseEvent } from '../../../dist/lab/load/events.js'
import { newHistogram, newMeasured } from '../../../dist/lab/load/measured.js'
import { newPayload } from '../../../dist/lab/load/payload.js'
import { Totals } from '../../../dist/lab/load/totals.js'

const runMs = 15_000

/**
 * Feeds a client loop one operation per millisecond. `endOf` says when an operation completes, or is
 * undefined if it fails. `recoveries` has the time at which the target recovers from each event, if it does.
 */
function reportOf(
  recoveries: Record<string, number | undefined>,
  endOf: (due: number) => number | undefined,
) {
  const events = Object.keys(recoveries).map(parseEvent)
  const [own, sum] = [1, 2].map(() => EventPhases.of(eventTimesOf(events), newHistogram))
  const measured = newMeasured()
  const loop = new ClientLoop({
    ...{ phases: own, spares: [measured], newSamples: newHistogram, workload: {}, inFlight: 0 },
    ...{ quota: { used: 0, total: 0 }, part: { startAt: 0, fromMs: 0, untilMs: runMs, warmUpMs: 0 } },
  })
  const outcomes = events.map(({ text, atMs, action }) => {
    const recoveredMs = recoveries[text]
    if (recoveredMs) for (const phases of [own, sum]) phases.recover({ eventMs: atMs, atMs: recoveredMs })
    return {
      text,
      type: action.type,
      second: atMs / 1000,
      recoveredSecond: recoveredMs && recoveredMs / 1000,
    }
  })
  for (let due = 0; due < runMs; due++) {
    const ended = endOf(due)
    const slot = { operation: { type: 'put' }, payload: newPayload(), intended: due, sent: due }
    if (ended === undefined) loop.failed({ ...slot, ended: due + 1 }, { code: 'unavailable' })
    else loop.succeeded({ ...slot, ended })
  }
  const totals = new Totals(1, () => {}, undefined, undefined, sum)
  totals.begin({ untilMs: runMs })
  totals.add(0, runMs, measured)
  totals.addResult({ micros: 0, unsent: 0, queued: 0, phases: own.counts })
  const about = { target: 'a', workload: 'puts', verdict: 'passed', problems: [], warnings: [] }
  const phases = sum.report(outcomes, runMs)
  return {
    ...totals.report([]),
    ...about,
    servers: [],
    outages: {},
    arrivals: { rate: 1_000 },
    events: outcomes,
    phases,
  }
}

/** Every operation takes 2 ms, but none completes from 5 s to 5.5 s. */
const stalled = reportOf({ '5s stall node 2 for 500ms': 5_501 }, (due) =>
  due + 2 > 5_000 && due < 5_500 ? 5_502 : due + 2,
)
const cellsOf = (line: string) => line.trim().split(/ {2,}/).join('|')

test('a stall shows only in its own phase, including the operations that straddle either end', () => {
  const [before, during, after] = stalled.phases
  expect([before, during, after].map(({ latencies }) => Math.round(latencies.max))).toEqual([2, 503, 2])
  expect([before, during, after].map(({ operations }) => operations)).toEqual([4_999, 502, 9_499])
  expect(during).toMatchObject({ type: 'event', second: 5, seconds: 0.501, tooFewSamples: ['p999'] })
})

test('the report ends with the phases and its answer, and marks a percentile with too few samples', () => {
  const lines = render([stalled]).slice(-9)
  expect(lines.slice(0, 5).map(cellsOf)).toEqual([
    'PHASE|TIME s|PER SECOND|P50 ms|P99 ms|P99.9 ms|MAX ms|FAILED',
    'before|0.0-5.0|1,000|2.00|2.00|2.00|2.00|0',
    'stall node 2 for 500ms|5.0-5.5|2|252|498|502*|503|0',
    'after|5.5-15.0|1,053|2.00|2.00|2.00|2.00|0',
    '* Too few samples: p99.9 needs 4,000 operations.',
  ])
  expect(lines.slice(6).join(' ')).toBe(
    'The p99.9 latency was 2.00 ms before, at most 503 ms (too few samples) during "stall node 2 for 500ms", and 2.00 ms afterwards. ' +
      'The event lasted 0.5 s, until the stalled node was running again, and none of the 502 operations during the event failed.',
  )
})

test('the page has the phases, and its charts mark the restart of a node and the recovery', () => {
  const page = renderHtml([JSON.parse(JSON.stringify(stalled))], '').replace(/(<[^>]+>\s*)+/g, '|')
  expect(page).toContain('|stall node 2 for 500ms|5.0-5.5|2|252|498|502*|503|0|')
  const kill = {
    text: '2s kill node 2 for 5s',
    type: 'kill',
    second: 2,
    restartSecond: 7,
    recoveredSecond: 9,
  }
  expect(eventsOf([{ ...stalled, events: [kill] }]).map(({ text }) => text)).toEqual([
    '2s kill node 2 for 5s',
    '7s node 2 restarts',
    '9s "kill node 2 for 5s" ends: the killed node is running again and caught up',
  ])
})

test('an event that starts before the recovery from another one gets a phase that names both', () => {
  const { phases } = reportOf(
    { '0s join': 1_000, '2s isolate node 1': undefined, '3s kill node 2': undefined },
    (due) => due + 1,
  )
  expect(phases.map(({ type, second, events }) => [type, second, events.join()])).toEqual([
    ['event', 0, '0s join'],
    ['after', 1, ''],
    ['event', 2, '2s isolate node 1'],
    ['event', 3, '2s isolate node 1,3s kill node 2'],
  ])
})

test('the answer names what ended the last events, and claims nothing about one that failed', () => {
  const report = reportOf(
    { '0s join': 1_000, '2s isolate node 1': 4_000, '3s kill node 2': 5_000 },
    (due) => due + 1,
  )
  expect(phaseAnswers([report])[0]).toContain(
    'The last event lasted 2.0 s, until the isolated node was reconnected and the killed node was running again and caught up, and none',
  )
  const events = stalled.events.map((event) => ({ ...event, error: 'refused' }))
  expect(phaseAnswers([{ ...stalled, events }])[0]).toContain('The event lasted 0.5 s, and none')
})

test('failures count for their phase, and rank as the slowest operations in a comparison', () => {
  const failing = reportOf({ '5s kill node 2': undefined }, (due) => (due > 14_000 ? undefined : due + 1))
  expect(failing.phases.map(({ failed }) => failed)).toEqual([0, 999])
  expect(phaseAnswers([failing])[0]).toMatch(
    /of successful operations .* ended before the killed node .* 999 of the 10,000/,
  )
  const saved = JSON.parse(JSON.stringify(failing))
  expect(phaseAnswers([stalled, saved])[1]).toMatch(/^B \(a\): .* infinite during "kill node 2"/)
})

test('the answer has a caveat for a closed loop, and for a busy machine', () => {
  expect(phaseAnswers([{ ...stalled, arrivals: undefined }]).at(-1)).toContain('set --rate')
  expect(phaseAnswers([{ ...stalled, otherProgramsShare: 0.5 }]).at(-1)).toContain('machine busy')
  expect(phaseAnswers([{ ...stalled, check: { lost: 1 } }]).at(-1)).toContain('missing or wrong value')
  expect(phaseAnswers([stalled])).toHaveLength(1)
})

test('a run has no phases if it has only `heal`, or ends before its first event', () => {
  expect(EventPhases.of(eventTimesOf([parseEvent('1s heal')]), newHistogram)).toBeUndefined()
  expect(EventPhases.of([2_000], newHistogram).report([], 1_500)).toBeUndefined()
})
