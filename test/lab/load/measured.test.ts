// Tests latency histograms. Their percentiles must match the sorted values, also after the histograms of
// several clients are merged.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import {
  addMeasured,
  histogramOfAll,
  latenciesOf,
  newHistogram,
  newMeasured,
  recordMillis,
  resetMeasured,
} from '../../../dist/lab/load/measured.js'

/** Draws latencies from a microsecond to ten seconds, with a long tail. */
function drawn(count, seed) {
  const random = seededRandom(seed)
  return Array.from({ length: count }, () => 10 ** (random() * 7 - 3))
}

function expectPercentiles(latencies, values) {
  const sorted = [...values].sort((a, b) => a - b)
  const points = { p50: 0.5, p99: 0.99, p999: 0.999, p9999: 0.9999, max: 1 }
  expect(latencies.count).toBe(values.length)
  for (const [name, quantile] of Object.entries(points)) {
    const exact = sorted[Math.ceil(sorted.length * quantile) - 1]
    expect(Math.abs(latencies[name] / exact - 1), name).toBeLessThan(0.002)
  }
  const mean = values.reduce((sum, value) => sum + value, 0) / values.length
  expect(Math.abs(latencies.mean / mean - 1)).toBeLessThan(0.002)
}

describe('latencies', () => {
  it('agree with percentiles of the sorted values', () => {
    for (const seed of [1, 2, 3]) {
      const values = drawn(50_000, seed)
      const histogram = newHistogram()
      for (const value of values) recordMillis(histogram, value)
      expectPercentiles(latenciesOf(histogram), values)
    }
  })

  it('of several clients merge without loss', () => {
    const sum = newMeasured()
    const all = []
    for (const [at, kind] of ['get', 'put', 'get'].entries()) {
      const measured = newMeasured()
      measured.latencies[kind] = newHistogram()
      const values = drawn(10_000, at)
      for (const value of values) recordMillis(measured.latencies[kind], value)
      measured.errors = { overloaded: 2 }
      measured.versions.two = 3
      all.push(...values)
      addMeasured(sum, measured)
      resetMeasured(measured)
    }
    expectPercentiles(latenciesOf(histogramOfAll(sum)), all)
    expect(sum.latencies.get.count).toBe(20_000)
    expect(sum).toMatchObject({ errors: { overloaded: 6 }, versions: { two: 9 } })
  })

  it('of zero and of more than an hour are counted', () => {
    const histogram = newHistogram()
    for (const ms of [0, 1e9]) recordMillis(histogram, ms)
    expect(latenciesOf(histogram).count).toBe(2)
    expect(latenciesOf(newHistogram())).toEqual({
      count: 0,
      mean: 0,
      p50: 0,
      p99: 0,
      p999: 0,
      p9999: 0,
      max: 0,
    })
  })
})
