// Tests what experiments conclude from runs with bursts of slow requests, or with failed ones.

import { describe, expect, test } from 'vitest'
import { distributionOf, latenciesOf, newHistogram, recordMillis } from '../../../dist/lab/load/measured.js'
import { Settling } from '../../../dist/lab/paper/disturbance.js'
import { comparisonRows } from '../../../dist/lab/paper/format.js'
import { decided, measurementOf } from '../../../dist/lab/paper/pauses.js'
import {
  p999Of,
  type Second,
  summarizeRun,
  summarizeSeconds,
  typicalMean,
  typicalP999,
  windowRequests,
  windowsOf,
} from '../../../dist/lab/paper/statistics.js'
import { judged } from '../../../dist/lab/paper/trouble.js'

function secondOf(second: number, latencies: readonly number[], failed = 0): Second {
  const histogram = newHistogram()
  for (const ms of latencies) recordMillis(histogram, ms)
  return { row: { second, operations: latencies.length + failed, failed }, latencies: histogram }
}

function rowOf(latencies: readonly number[], failed = 0) {
  return {
    operations: latencies.length + failed,
    latencies: latenciesOf(secondOf(0, latencies).latencies),
  }
}

const thousand = Array.from({ length: 1_000 }, (_, index) => (index < 998 ? 1 : index - 900))

describe('the 99.9th percentile of a second', () => {
  test('rises with each failure, up to infinity', () => {
    expect(p999Of(rowOf(thousand))).toBeCloseTo(98, 0)
    expect(p999Of(rowOf(thousand, 1))).toBeCloseTo(99, 0)
    expect(p999Of(rowOf(thousand, 2))).toBe(Number.POSITIVE_INFINITY)
  })

  test('is infinite for a second without any response', () => {
    const rows = [rowOf([], 900), rowOf([]), rowOf(thousand)]
    expect(typicalP999({ rows })).toBe(Number.POSITIVE_INFINITY)
    expect(typicalMean({ rows })).toBe(Number.POSITIVE_INFINITY)
  })
})

describe('the summary of all requests', () => {
  const runOf = (all: readonly number[], failed = 0) => {
    const { latencies } = secondOf(0, all)
    return { latencies: { all: latenciesOf(latencies) }, distribution: distributionOf(latencies), failed }
  }

  test('shows a burst that the median second hides', () => {
    const calm: number[] = Array(1_000).fill(1)
    const seconds = [calm, [...Array(20).fill(80), 90], calm]
    expect(typicalP999({ rows: seconds.map((each) => rowOf(each)) })).toBeCloseTo(1, 2)
    const expected = {
      mean: expect.closeTo(1.83, 1),
      p999: expect.closeTo(80, 0),
      slowest: expect.closeTo(90, 0),
    }
    expect(summarizeRun(runOf(seconds.flat()))).toEqual(expected)
    expect(summarizeSeconds(seconds.map((each, at) => secondOf(at, each)))).toEqual(expected)
  })

  test('counts failures as infinite latencies', () => {
    const all = [...Array(9_992).fill(1), ...Array(7).fill(50), 90]
    const p999 = (failed: number) => Math.round(summarizeRun(runOf(all, failed)).p999)
    expect([0, 5, 10, 11].map(p999)).toEqual([1, 50, 90, Number.POSITIVE_INFINITY])
  })
})

test('a report names the statistic of a qualified result, and lists it last', () => {
  const rows = comparisonRows([
    { name: 'p99.9', qualifier: 'median second', unit: 'ms', ours: 2 },
    { name: 'p99.9 of all puts', unit: 'ms', paper: 200, ours: 80 },
  ])
  expect(rows).toEqual([
    ['p99.9 of all puts', '200 ms', '80 ms'],
    ['p99.9 (median second)', '–', '2 ms'],
  ])
})

describe('windows', () => {
  test('have enough requests each, and the last one takes the rest', () => {
    const quarter = Array.from({ length: windowRequests / 4 }, () => 1)
    const seconds = Array.from({ length: 11 }, (_, second) => secondOf(second, quarter))
    expect(windowsOf(seconds).map(({ second }) => second)).toEqual([1.5, 7])
  })

  test('count failures as infinite latencies', () => {
    const many = Array.from({ length: windowRequests }, () => 1)
    const p999 = (failed: number) => windowsOf([secondOf(0, many, failed)])[0]?.p999
    expect(p999(4)).toBeCloseTo(1, 2)
    expect(p999(5)).toBe(Number.POSITIVE_INFINITY)
  })
})

describe('a verdict', () => {
  const finding = {
    ...{ compared: [], plots: [], settings: {}, holds: true },
    verdict: 'Writes are slower.',
  }
  const fine = { operations: 5_000, failed: 0, unsent: 0, check: undefined }

  test('is unchanged if no request failed', () => {
    expect(judged(finding, [fine])).toEqual(finding)
  })

  test('mentions isolated failures', () => {
    const { holds, verdict } = judged(finding, [fine, { ...fine, failed: 2 }])
    expect(holds).toBe(true)
    expect(verdict).toBe('Writes are slower. Failed requests: 2 of 10,000.')
  })

  test('is inconclusive if many requests failed', () => {
    const { holds, verdict } = judged(finding, [{ ...fine, failed: 4_093, unsent: 100 }])
    expect(holds).toBe(false)
    expect(verdict).toBe(
      'Too few requests succeeded to compare latencies. Failed requests: 4,093 of 5,100. Requests that were due but never sent: 100.',
    )
  })

  test('does not hold when writes are lost', () => {
    const { holds, verdict } = judged(finding, [{ ...fine, check: { lost: 3 } }])
    expect(holds).toBe(false)
    expect(verdict).toContain('Keys missing an acknowledged write: 3.')
  })
})

describe('a claim about p99.9', () => {
  const calm: number[] = Array(1_000).fill(1)
  const paused = [...calm.slice(50), ...Array(50).fill(50)]
  const runWith = (pauses: readonly number[]) =>
    measurementOf(Array.from({ length: 10 }, (_, at) => secondOf(at, pauses.includes(at) ? paused : calm)))

  test.each([
    [[], [], true, undefined],
    [[], [9], false, true],
    [[], [3, 4], false, true],
    [[], [1, 7], false, undefined],
    [[0], [1, 7], false, true],
  ])(
    'with pauses %j before and %j during a fault holds: %s, is undecided: %s',
    (one, other, holds, isUndecided) => {
      const [before, during] = [runWith(one), runWith(other)]
      const found = decided([before, during], (of) => of(during).p999 <= 1.5 * of(before).p999, 'It is slow.')
      expect([found.holds, found.isUndecided]).toEqual([holds, isUndecided])
      expect(found.verdict.includes('undecided')).toBe(isUndecided === true)
    },
  )
})

test('a baseline waits until the CPU time per request stops falling, but not for ever', () => {
  const secondsToSettle = (cpuMsIn: (second: number) => number) => {
    let [second, used] = [0, 0]
    const settling = new Settling(() => used)
    do used += cpuMsIn(second++)
    while (!settling.isSettledAfter(1_000))
    return second
  }
  expect(secondsToSettle(() => 500)).toBe(10)
  expect(secondsToSettle((second) => (second < 8 ? 1_500 : 500))).toBe(18)
  expect(secondsToSettle((second) => 2_000 * 0.9 ** second)).toBe(29)
})
