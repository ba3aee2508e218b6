// Checks the predicted staleness against real threads. One thread writes, and another reads right after each
// acknowledgement and again some time later.

import { expect, test } from 'vitest'
import { checkOf } from '../../../dist/lab/tune/check.js'
import { MeasuredCluster } from '../../../dist/lab/tune/measured-cluster.js'
import type { Setting } from '../../../dist/lab/tune/settings.js'
import { temporary } from '../../cli/helpers.js'

const settings: readonly Setting[] = [
  { n: 3, r: 1, w: 1, dw: 0 },
  { n: 3, r: 1, w: 2, dw: 0 },
  { n: 3, r: 2, w: 1, dw: 0 },
  { n: 3, r: 2, w: 2, dw: 0 },
  { n: 5, r: 1, w: 3, dw: 0 },
  { n: 5, r: 2, w: 3, dw: 0 },
]

type Runs = Awaited<ReturnType<MeasuredCluster['measure']>>[]

function staleIn(runs: readonly Runs[]): number {
  const shares = settings.flatMap((setting, at) => checkOf(setting, runs[at] ?? []).shares)
  return shares.reduce((sum, { stale }) => sum + stale, 0)
}

test('the predicted share of stale reads is within 5 percentage points of the observed share', async () => {
  const cluster = await MeasuredCluster.open(temporary(), 5, 'last-write-wins')
  for (const n of [3, 5]) await cluster.prepare(n)
  const runs = settings.map((): Runs => [])
  // The number of stale reads depends on the machine, so run more rounds if there are few.
  for (let round = 0; round < 4 || (staleIn(runs) < 50 && round < 12); round++)
    for (const [at, setting] of settings.entries()) runs[at]?.push(await cluster.measure(setting, 1_000))
  await cluster.close()
  for (const [at, setting] of settings.entries()) {
    const { shares } = checkOf(setting, runs[at] ?? [])
    for (const { afterMs, predicted, interval, reads, stale } of shares) {
      const [low, high] = interval
      const name = `${JSON.stringify(setting)} after ${afterMs} ms: ${stale} of ${reads}, predicted ${predicted}`
      // The interval is wide if a busy machine let only a few reads start on time.
      expect(predicted, name).toBeGreaterThan(low - 0.05)
      expect(predicted, name).toBeLessThan(high + 0.05)
      if (setting.r + setting.w > setting.n) expect(stale, name).toBe(0)
    }
  }
  expect(staleIn(runs)).toBeGreaterThan(0)
}, 300_000)
