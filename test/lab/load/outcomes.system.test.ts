// Tests that a real run sorts its operations into hits, misses and writes, and times them from their sending.

import { expect, test } from 'vitest'
import { blockThread } from '../../../dist/base/system/block-thread.js'
import { runLoad } from '../../../dist/lab/load/index.js'
import { startMock } from './mock-server.js'

test.each([
  ['cache:origin=5,reads=0.8,deletes=0.5', 'fill', true],
  ['etc', 'get', false],
])('every operation of the workload %s has one outcome', async (workload, read, hasOrigin) => {
  const { target } = await startMock()
  const report = await runLoad({ target, workload, keys: 20, requests: 200, inFlight: 4 })
  const { hit, miss, write } = report.outcomes
  const { hits, misses } = report.payloads[read]
  for (const time of ['latency', 'serviceTime'])
    expect([hit, miss, write].map((each) => each[time].count)).toEqual([hits, misses, 200 - hits - misses])
  expect(Object.keys(report.latencies)).not.toContain('hit')
  expect(/the cache was cold/.test(report.warnings.join())).toBe(hasOrigin)
  expect(miss.withoutOrigin.count).toBe(misses)
  // A timer may fire a little early.
  if (hasOrigin) expect(miss.serviceTime.p50).toBeGreaterThan(3)
})

test('the time that the generator takes to draw an operation is latency, but not service time', async () => {
  const draw = () => {
    blockThread(5)
    return { type: 'get', key: 'a' }
  }
  const { latencies, serviceTimes, outcomes } = await runLoad({
    target: 'empty:',
    workload: { draw },
    requests: 9,
  })
  expect(latencies.get.p50 - serviceTimes.get.p50).toBeGreaterThan(3)
  expect([serviceTimes.all.count, outcomes]).toEqual([9, undefined])
})
