// The length of the default warm-up, and the warning about a run that measured one.

import { expect, test } from 'vitest'
import { checkLoadOptions } from '../../../dist/lab/load/options.js'
import { coldCacheWarnings, needsMoreWarmUp, warmUpWarnings } from '../../../dist/lab/load/warm-up.js'

test.each([
  ['is constant', () => 1_000, 10],
  ['is zero', () => 0, 10],
  ['rises for 15 seconds', (second) => 400 * Math.min(15, second + 1), 22],
  ['keeps rising', (second) => 1.1 ** second, 29],
])('the warm-up ends if the throughput %s', (_name, rateAt, seconds) => {
  const rates = []
  while (needsMoreWarmUp(rates, rates.length)) rates.push(rateAt(rates.length))
  expect(rates).toHaveLength(seconds)
})

test.each([
  [{ seconds: 5 }, true],
  [{ warmUpSeconds: 1 }, false],
  [{ warmUpSeconds: 0 }, false],
  [{ requests: 100, seconds: 5 }, false],
])('with %o, the use of the default warm-up is %s', (options, expected) => {
  expect(checkLoadOptions({ target: 'cluster:', ...options }).hasDefaultWarmUp).toBe(expected)
})

test('a report warns about rising throughput, unless an event or the schedule explains it', () => {
  const warningsOf = (rates, more = {}) => {
    const rows = rates.map((perSecond, second) => ({ second, ms: 1_000, perSecond }))
    return warmUpWarnings({ rows, events: [], queued: 0, ...more })
  }
  const rising = [700, 1_300, 2_000, 3_000]
  expect(warningsOf(rising)).toEqual([expect.stringContaining('still rising, from 1,000 to 2,500')])
  expect(warningsOf([...rising, 0, 0], { events: [{ second: 4 }] })).toHaveLength(1)
  expect(warningsOf(rising, { arrivals: { rate: 5_000 }, queued: 1 })).toHaveLength(1)
  expect(warningsOf([950, 1_000, 1_100, 1_050])).toEqual([])
  expect(warningsOf(rising, { events: [{ second: 0 }] })).toEqual([])
  expect(warningsOf(rising, { arrivals: { rate: { type: 'steps' } }, queued: 1 })).toEqual([])
})

test.each([
  [[400, 600], true, /was cold, because it started empty, and 50 %/],
  [[400, 600], false, /still cold, because its hit ratio rose from 40 % to 60 %/],
  [[500, 510], false, /^$/],
  [[960, 1_000], true, /^$/],
])(
  'a cache with %j hits in 1,000 reads (empty at first: %s) gives the warning %s',
  (hits, startsEmpty, warning) => {
    const rows = hits.map((one) => ({ versions: { none: 1_000 - one, one, two: 0, more: 0 } }))
    const report = { rows, hitRatio: (hits[0] + hits[1]) / 2_000, originLoads: 1 }
    expect(coldCacheWarnings(report, startsEmpty).join()).toMatch(warning)
  },
)
