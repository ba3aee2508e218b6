// Tests that a load report tells hits from misses and the target from the generator, and that a comparison
// ends with its answer.

import { expect, test } from 'vitest'
import { conclusionsOf } from '../../dist/cli/lab/load-conclusion.js'
import { renderHtml } from '../../dist/cli/lab/load-html.js'
import { render } from '../../dist/cli/lab/load-report.js'
import { newHistogram, newMeasured, recordMillis, resetMeasured } from '../../dist/lab/load/measured.js'
import { Totals } from '../../dist/lab/load/totals.js'
import { judgeRun } from '../../dist/lab/load/verdict.js'

const measured = newMeasured()

/** `seconds` has the service times of each second, by outcome or type. Every operation is `late` ms late. */
function reportOf(target: string, seconds: Record<string, number>[], late?: number, originMs = 0) {
  const totals = new Totals(1, () => {})
  totals.begin({ untilMs: 1_000 * seconds.length })
  const record = (group: string, name: string, ms: number) => {
    measured[group][name] ??= newHistogram()
    recordMillis(measured[group][name], ms)
  }
  for (const [second, times] of seconds.entries()) {
    resetMeasured(measured)
    for (const [name, ms] of Object.entries(times)) {
      const isLookup = name === 'hit' || name === 'miss'
      record('latencies', isLookup ? 'fill' : name, ms + (late ?? 0))
      record('serviceTimes', isLookup ? 'fill' : name, ms)
      if (isLookup) record('lookups', name, ms + (late ?? 0))
      if (isLookup) record('lookupServiceTimes', name, ms)
      if (name === 'miss') record('lookupServiceTimes', 'missWithoutOrigin', ms - originMs)
    }
    totals.add(second, 1_000, measured)
  }
  const about = {
    target,
    workload: 'w',
    inFlight: 1,
    verdict: 'passed',
    problems: [],
    warnings: [],
    events: [],
    servers: [],
    outages: {},
  }
  const loop = late === undefined ? {} : { arrivals: { rate: 3 }, lateness: { p50: late, p99: late } }
  return { ...totals.report([]), ...about, ...loop }
}

const steady = (times: Record<string, number>, seconds = 5) => Array(seconds).fill(times)
const cache = reportOf('cache:', steady({ hit: 0.0102, miss: 20.4, delete: 0.4 }), 0.3)
const redis = reportOf('redis:', steady({ hit: 0.1224, miss: 20, put: 0.2 }), 0.3)
const textOf = (...reports) => conclusionsOf(reports)[0].text
const cellsOf = (line: string) => line.trim().split(/ {2,}/).join('|')

test('a cache report has rows for hits, misses and writes, with the service time beside the latency', () => {
  expect(render([cache]).slice(5, 9).map(cellsOf)).toEqual([
    'OUTCOME|COUNT|LATENCY P50|LATENCY P99|SERVICE P50|SERVICE P99',
    'hit|5|0.310|0.310|0.0102|0.0102',
    'miss|5|20.7|20.7|20.4|20.4',
    'write|5|0.700|0.700|0.400|0.400',
  ])
  const page = renderHtml([cache, redis], '').replace(/(<[^>]+>\s*)+/g, '|')
  expect(page).toContain('|Hits: p50 service time (ms)|0.0102|0.122|')
  expect(page).toContain('|hit|5|0.310|0.310|0.0102|0.0102|')
  expect(page).toContain(textOf(cache, redis))
})

test('another workload has service times by operation type, but only at a given rate', () => {
  const lines = (late?: number) => render([reportOf('a', steady({ get: 1 }), late)]).map(cellsOf)
  expect(lines(2)).toContain('get|5|3.00|3.00|1.00|1.00')
  expect(lines().join()).not.toContain('SERVICE')
})

test('only the main table has a row for all operations', () => {
  const lines = render([reportOf('a', steady({ get: 1, put: 2 }), 2)]).map(cellsOf)
  expect(lines.filter((line) => line.startsWith('all|'))).toHaveLength(1)
})

test("a comparison ends with the ratios of the service times, which the generator's delay does not shrink", () => {
  const lines = render([cache, redis])
  const last = lines.slice(lines.lastIndexOf('') + 1)
  expect(last.join(' ')).toBe(
    'A (cache:) against B (redis:): by median service time, hits are 12 times as fast on A (10.2 µs against 122 µs), ' +
      "misses are 1.02 times as fast on B (20 ms against 20.4 ms, without the origin's wait), and writes are 2.0 times as fast on B (200 µs against 400 µs). " +
      'The differences in hits and writes exceed the noise; the difference in misses is within the noise.',
  )
  for (const line of last) expect(line.length).toBeLessThanOrEqual(100)
  expect(conclusionsOf([cache])).toEqual([])
  expect(conclusionsOf([cache, redis, cache]).map(({ runs }) => runs.join())).toEqual(['0,1', '0,2'])
})

test("misses are compared without the origin's wait, which may vary by more than they take", () => {
  const fast = reportOf('a', steady({ miss: 2.05 }), undefined, 2)
  const slow = reportOf('b', steady({ miss: 1.1 }), undefined, 1)
  expect(textOf(fast, slow)).toMatch(/misses are 2.0 times as fast on A \(50 µs against 100 µs.* exceeds/)
  const lines = render([{ ...fast, originLoads: 5 }]).map(cellsOf)
  expect(lines).toContain('miss|5|2.05|2.05|2.05|2.05')
  expect(lines).toContain('miss - origin|5|-|-|0.0500|0.0500')
})

test.each([
  [[2, 2, 2, 2, 2], true],
  [[0.5, 0.5, 0.5, 0.5, 0.5], true],
  [[2, 2, 2, 2, 2, 2, 2, 2, 2, 0.5], true],
  [[2, 2, 2, 2, 0.5], false],
  [[1.03, 1.03, 1.03, 1.03, 1.03], false],
  [[9, 9, 9, 9], undefined],
])('whether hits of %j ms against 1 ms exceed the noise is %s', (times, expected) => {
  const other = reportOf(
    'b',
    times.map((hit) => ({ hit })),
  )
  const [{ differences }] = conclusionsOf([reportOf('a', steady({ hit: 1 }, times.length)), other])
  expect(differences).toMatchObject([{ metric: 'hit', exceedsNoise: expected }])
})

test('the compared figures depend on the kind of run', () => {
  const [a, b] = [reportOf('a', steady({ get: 1, put: 1 })), reportOf('b', steady({ get: 3 }))]
  expect(textOf(a, b)).toMatch(
    /throughput is 2.0 times as high on A .* median latency is 3.0 times as high on B/,
  )
  const searched = (report, rate: number) => ({ ...report, search: { rate } })
  expect(textOf(searched(a, 100), searched(b, 150))).toMatch(/SLA is 1.50 times as high on B .* cannot tell/)
  const other = reportOf('b', steady({ get: 20 }), 0.3)
  expect(textOf(cache, other)).toMatch(/the p99 latency is 1.02 times as high on A/)
})

test.each([
  [{ unsent: 5 }, /no ratio, because too many operations failed\. On B, 5 of 20 operations failed/],
  [{ failed: 1, operations: 1_000 }, /12 times .* On B, 1 of 1,000 operations failed/],
  [{ verdict: 'failed' }, /The verdict on B is FAILED/],
  [{ hitRatio: 0.5 }, /The hit ratio is 90.0 % on A and 50.0 % on B/],
  [{ persistence: 'fsync' }, /The targets differ in durability/],
  [{ arrivals: undefined, inFlight: 64 }, /differ in their workload or settings.* --in-flight 1/],
])('the conclusion has a caveat for %j', (change, caveat) => {
  const same = { hitRatio: 0.9, persistence: 'none' }
  expect(textOf({ ...cache, ...same }, { ...redis, ...same, ...change })).toMatch(caveat)
})

test.each([
  [{ hit: 0.1, miss: 20, put: 20 }, 0, /about 75 % of the median latency of hits/],
  [{ get: 0.3 }, 0, /about 50 % of the median latency:/],
  [{ get: 3 }, 0, /^$/],
  [{ get: 0.3 }, 1, /^$/],
])(
  'a delay of 0.3 ms beside %j, with %i queued operations, gives the warning %s',
  (times, queued, warning) => {
    const report = { ...reportOf('a', steady(times), 0.3), servers: [], outages: {}, stolenShare: 0, queued }
    const { warnings } = judgeRun(report, undefined)
    expect(warnings.filter((line) => line.includes('median')).join()).toMatch(warning)
  },
)
