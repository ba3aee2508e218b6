// Tests which periods count as outages, and how they affect a service level.

import { expect, it } from 'vitest'
import { OutageMeter, withOutage } from '../../../dist/lab/load/outages.js'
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
