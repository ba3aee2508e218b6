// Service levels on error rates, hit ratios, phases and saved runs. The measurements are given, so no result
// depends on a clock.

import { expect, test } from 'vitest'
import { withBaseline } from '../../../dist/lab/load/baseline.js'
import { EventPhases, eventTimesOf } from '../../../dist/lab/load/event-phases.js'
import { parseEvent } from '../../../dist/lab/load/events.js'
import { newHistogram, newMeasured, recordMillis } from '../../../dist/lab/load/measured.js'
import { addPayload, newPayload } from '../../../dist/lab/load/payload.js'
import { parseServiceLevel } from '../../../dist/lab/load/service-level.js'
import { Totals } from '../../../dist/lab/load/totals.js'
import { judgeRun } from '../../../dist/lab/load/verdict.js'

const events = ['1s kill holder', '2s stall holder'].map(parseEvent)

/**
 * Four phases of one second: before, the kill, the stall and after. Each has 900 reads of 1 ms, of which 90%
 * are hits until the kill and 50% later, and 100 transfers. 20 transfers fail during the kill.
 */
function measure(slowdown = 1) {
  const phases = EventPhases.of(eventTimesOf(events), newHistogram)
  phases.recover({ eventMs: 2_000, atMs: 3_000 })
  const whole = { ...newMeasured(), failures: newHistogram() }
  for (const [second, transferMs] of [2, 400, 900, 3].entries()) {
    const phase = phases.at(second * 1_000)
    const [failed, hits] = [second === 1 ? 20 : 0, second === 0 ? 810 : 450]
    for (const counts of [phase, whole]) {
      for (let at = failed; at < 1_000; at++) {
        const type = at < 100 ? 'sendMoney' : 'read'
        counts.latencies[type] ??= newHistogram()
        recordMillis(counts.latencies[type], slowdown * (at < 100 ? transferMs : 1))
      }
      if (failed > 0) counts.failed.sendMoney = failed
      addPayload(counts.payloads, 'read', { ...newPayload(), hits, misses: 900 - hits })
    }
    for (let at = 0; at < failed; at++) recordMillis(whole.failures, 1)
    phase.completed = 1_000 - failed
  }
  const totals = new Totals(1, () => {}, undefined, undefined, phases)
  totals.begin({ untilMs: 4_000 })
  totals.add(0, 4_000, whole)
  const reports = events.map(({ text, action, atMs }) => {
    return { text, type: action.type, second: atMs / 1_000, recoveredSecond: atMs / 1_000 + 1 }
  })
  return (levels) => ({ ...totals.report(levels, reports), events: reports })
}

const [first, slower] = [measure(), measure(1.5)]
const saved = JSON.parse(JSON.stringify(first([])))
const levelOf = (text: string, earlier = saved) => withBaseline(parseServiceLevel(text, events), earlier)

function verdictOn(report) {
  const about = { servers: [], outages: {}, invariants: [{ name: 'a' }] }
  const { verdict, problems } = judgeRun({ ...report, ...about }, undefined)
  return [verdict, ...problems].join(': ')
}

test.each([
  ['errors<=0.5%', /^passed/],
  ['errors=0', /^failed.*error rate was 0.500 %/],
  ['read:errors=0', /^passed/],
  ['sendMoney:errors<4%', /^failed.*5.000 %/],
  ['hits>=60%', /^passed/],
  ['hits>=61%', /^failed.*hit ratio was 60.000 %/],
  ['sendMoney:hits>=1%', /^not-verified.*no hit and no miss/],
  ['throughput>=995', /^passed/],
  ['read:throughput>=901/s', /^failed.*900 per second/],
  ['hits>=90% before', /^passed/],
  ['hits>=90% after', /^failed.*50.000 %/],
  ['max=5ms after', /^passed/],
  ['read:max=2ms during', /^passed/],
  ['sendMoney:p50=500ms during kill holder', /^passed/],
  ['sendMoney:p50 <= 500ms during', /^failed.*latency was 900/],
  ['errors=0 during 2s', /^passed/],
  ['sendMoney:errors<=10% during Kill', /^failed.*20.000 %/],
  ['p99=1s before', /^passed/],
  ['p99.9=1s before', /^not-verified.*too few samples: 1,000 of the 4,000/],
  ['p99.9=1ms before', /^failed/],
])('the service level %s gives %s', (text, expected) =>
  expect(verdictOn(first([levelOf(text)]))).toMatch(expected),
)

test.each([
  ['p50<=1.6x', /^passed/],
  ['p50<=1.4x', /^failed.*was 1.50\d ms, against 1.00\d ms in the saved run/],
  ['sendMoney:max<=1.4x during stall', /^failed.*was 135\d.*against 900/],
  ['sendMoney:p50<=1.6x during', /^passed/],
  ['errors<=1x', /^passed/],
  ['sendMoney:errors<=0.9x', /^failed/],
  ['hits>=1x after', /^passed/],
  ['read:throughput>=1.1x', /^failed/],
  ['p99.99<=9x', /^not-verified.*the saved run had too few samples/],
  ['max<=9x', /^not-verified.*the saved run had too many failed/],
])('for a run that is 1.5 times as slow as the saved one, %s gives %s', (text, expected) =>
  expect(verdictOn(slower([levelOf(text)]))).toMatch(expected),
)

test.each([
  ['errors<=1', /not a valid error rate/],
  ['hits>=101%', /not a valid hit ratio/],
  ['hits<=90%', /is a minimum/],
  ['p99>=5ms', /is a maximum/],
  ['p99=5ms during replace', /no such event/],
  ['p99=5ms after kill', /format is invalid|not a valid/],
  ['p95<=2x', /only p50/],
  ['other:p99<=2x', /has not measured it/],
])('the service level %s is refused', (text, reason) => expect(() => levelOf(text)).toThrow(reason))

test('a phase needs an event, and a factor needs a saved run that has finished', () => {
  expect(() => parseServiceLevel('p99=5ms before')).toThrow('--event')
  expect(() => withBaseline(parseServiceLevel('p99<=2x'), undefined)).toThrow('--compare')
  expect(verdictOn(first([levelOf('p50<=2x', { ...saved, unfinished: true })]))).toMatch(/^not-verified/)
})
