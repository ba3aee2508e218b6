// Tests what experiments conclude from runs in which requests failed.

import { describe, expect, test } from 'vitest'
import { latenciesOf, newHistogram, recordMillis } from '../../../dist/lab/load/measured.js'
import {
  p999Of,
  type Second,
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
