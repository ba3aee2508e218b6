// Tests the staleness forecast from end to end: the measured puts, the recommendation, and the warning.

import { expect, it } from 'vitest'
import { renderReport } from '../../../dist/cli/lab/tune-report.js'
import { choose } from '../../../dist/lab/tune/choose.js'
import { withForecast } from '../../../dist/lab/tune/forecast.js'
import { MatrixSamples } from '../../../dist/lab/tune/matrix.js'

/** Replicas store a put after 1 ms, but the first replica needs 3 ms and 9 ms for two of ten puts. */
const cluster = {
  nodes: 3,
  conflicts: 'last-write-wins',
  warnings: [],
  prepare: async () => {},
  async measure({ n, w }) {
    const puts = [3, 9, 1, 1, 1, 1, 1, 1, 1, 1].map((first) => {
      const stored = [first, 1, 1].slice(0, n)
      return { stored, acknowledged: stored.toSorted((a, b) => a - b)[w - 1] }
    })
    return { puts: new Map(puts.entries()), gets: [[1], [50], [50]], failures: 0 }
  },
}
const disk = { dir: '/data', isInMemory: false }
const samples = new MatrixSamples(cluster)
await samples.measureAll({ durationMs: 1_000 })
const matrix = samples.matrix([0, 5, 10])

it.each([
  [1, 2, [0.2, 0.1, 0]],
  [2, 2, [0, 0, 0]],
  [1, 3, [0, 0, 0]],
])('forecasts the stale reads of r = %i and w = %i from the measured puts', (r, w, stale) => {
  expect(matrix.rows.find((row) => row.n === 3 && row.r === r && row.w === w)?.stale).toEqual(stale)
})

it('recommends a setting only if its forecast meets the target', () => {
  const chosen = (share: number) =>
    choose(matrix, { p999Ms: 2, survive: 1, stale: { share, afterMs: 5 } }).row
  expect(chosen(0.1)).toMatchObject({ n: 3, r: 1 })
  expect(chosen(0.09)).toBeUndefined()
})

it.each([
  [0.11, undefined],
  [
    0.22,
    'The forecast is too low for n 3, r 1, w 2, dw 0: 10 % against a measured 22 %, 5 ms after a write.',
  ],
  [
    0.02,
    'The forecast is too high for n 3, r 1, w 2, dw 0: 10 % against a measured 2 %, 5 ms after a write.',
  ],
])('shows the forecast beside a measured share of %f, and warns if it misses', (measured, warning) => {
  const interval = [measured - 0.005, measured + 0.005]
  const share = { afterMs: 5, reads: 1000, stale: 1000 * measured, predicted: measured, measured, interval }
  const checks = [withForecast({ n: 3, r: 1, w: 2, dw: 0, shares: [share] }, matrix)]
  const targets = { survive: 1 }
  const lines = renderReport({ matrix, choice: choose(matrix, targets), checks }, targets, disk)
  expect(lines.join('\n')).toMatch(new RegExp(`5 ms +10 % +${100 * measured} %`))
  expect(lines.find((line) => line.startsWith('The forecast is too'))).toBe(warning)
})
