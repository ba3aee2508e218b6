// Tests which periods count as outages, and how they affect a service level.

import { expect, it } from 'vitest'
import { parseEvent } from '../../../dist/lab/load/events.js'
import { isOutageTooLong, OutageMeter, plannedFaultsOf, withOutage } from '../../../dist/lab/load/outages.js'
import { parseServiceLevel } from '../../../dist/lab/load/service-level.js'

it.each([
  ['failing requests', 3000, { sent: 1, failed: 1 }],
  ['unanswered requests', 3000, { sent: 1 }],
  ['one unresponsive server among several', 3000, { sent: 1, succeeded: 1, isDown: true }],
  ['occasional errors', 0, { sent: 2, succeeded: 1, failed: 1 }],
  ['an idle client', 0, {}],
  ['a suspended client', 0, { sent: 1, stepMs: 3000 }],
])('three seconds of %s are an outage of %i ms', (_, ms, each) => {
  const { sent = 0, succeeded = 0, failed = 0, isDown = false, stepMs = 100 } = each
  const meter = new OutageMeter({ isUnresponsiveSince: () => isDown })
  for (let time = stepMs; time <= 3000; time += stepMs) {
    meter.sent += sent
    meter.succeeded += succeeded
    meter.failed += failed
    meter.sample(time, true)
  }
  expect(meter.outages).toEqual({ longestMs: ms, totalMs: ms })
})

it.each([
  [30, []],
  [30, ['0s kill node 1', '0s isolate node 2']],
  [30, ['100s stall node 1 for 40s']],
  [70, ['0s stall node 1 for 40s']],
  [80, ['0s isolate node 1', '50s heal', '90s heal']],
])('a counted run gives up after an outage of %i seconds if its events are %j', (seconds, events) => {
  const planned = plannedFaultsOf(events.map(parseEvent))
  const givesUpAt = (ms: number) => isOutageTooLong(ms, ms, planned)
  expect([givesUpAt(1000 * seconds - 1), givesUpAt(1000 * seconds)]).toEqual([false, true])
})

it('the current outage ends with the first success, so that separate outages do not add up', () => {
  const meter = new OutageMeter({})
  meter.sent++
  for (let time = 100; time <= 20_000; time += 100) meter.sample(time, true)
  expect(meter.currentMs).toBe(20_000)
  meter.succeeded++
  meter.sample(20_100, true)
  expect(meter.currentMs).toBe(0)
})

it('an outage misses a service level only if it is long enough to reach its percentile', () => {
  const holds = (seconds) =>
    withOutage(
      { ms: 1, holds: true },
      parseServiceLevel('p99=300ms'),
      { longestMs: 2000, totalMs: 2000 },
      seconds,
    ).holds
  expect([holds(10), holds(600)]).toEqual([false, true])
})

it('repeated outages miss a service level that each of them alone would meet', () => {
  const outages = { longestMs: 2000, totalMs: 100_000 }
  expect(withOutage({ ms: 1, holds: true }, parseServiceLevel('p99=300ms'), outages, 600).holds).toBe(false)
})
