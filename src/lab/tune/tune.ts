// Finds the n, r, w and dw that suit an application. It measures a temporary cluster, predicts the behavior
// of every setting, chooses one, and then measures staleness to check the forecast.

import type { Millis } from '../../base/units.js'
import { checkOf, type StalenessCheck } from './check.js'
import { type Choice, choose, type Targets } from './choose.js'
import { type ForecastCheck, withForecast } from './forecast.js'
import { type MatrixOptions, measureMatrix, type QuorumMatrix, rounds } from './matrix.js'
import { type Measured, MeasuredCluster, readAfterMs } from './measured-cluster.js'
import { isSameSetting, isStrict, type Setting } from './settings.js'

interface TuneOptions extends MatrixOptions {
  /** The targets. `ringspun tune --json` prints them under the same name. */
  readonly wishes: Targets
}

export interface TuneReport {
  readonly matrix: QuorumMatrix
  readonly choice: Choice
  /** The staleness checks for the chosen setting, and for those with n = 3 whose quorums do not overlap. */
  readonly checks: readonly ForecastCheck[]
}

/** The fraction of the time that is spent on the matrix. The checks get the rest. */
const matrixShare = 0.6

const partialQuorums: readonly Setting[] = [
  { n: 3, r: 1, w: 1, dw: 0 },
  { n: 3, r: 1, w: 2, dw: 0 },
  { n: 3, r: 2, w: 1, dw: 0 },
]

export async function tune(options: TuneOptions): Promise<TuneReport> {
  const { dir, nodes, conflicts = 'last-write-wins', wishes: targets, durationMs, progress } = options
  const staleAfterMs = withTime(readAfterMs, targets.stale?.afterMs)
  const cluster = await MeasuredCluster.open(dir, nodes, conflicts)
  try {
    const matrix = await measureMatrix(
      cluster,
      { durationMs: durationMs * matrixShare, progress: (done) => progress?.(done * matrixShare) },
      staleAfterMs,
    )
    const choice = choose(matrix, targets)
    const settings = settingsToCheck(matrix.nodes, choice)
    const runs = settings.map((): Measured[] => [])
    const ms = (durationMs * (1 - matrixShare)) / settings.length / rounds
    for (let run = 0; run < rounds * settings.length; run++) {
      const at = run % settings.length
      runs[at]?.push(await cluster.measure(settings[at] as Setting, ms))
      progress?.(matrixShare + ((1 - matrixShare) * (run + 1)) / rounds / settings.length)
    }
    const checks = settings.map((setting, at) =>
      withForecast(checkOf(setting, runs[at] as Measured[]), matrix),
    )
    return { matrix, choice, checks }
  } finally {
    await cluster.close()
  }
}

function settingsToCheck(nodes: number, { row }: Choice): readonly Setting[] {
  const settings = partialQuorums.filter(({ n }) => n <= nodes)
  if (row === undefined || settings.some((setting) => isSameSetting(setting, row))) return settings
  const { n, r, w, dw } = row
  return [{ n, r, w, dw }, ...settings]
}

/** Returns the checks that saw stale reads although r + w > n, which violates a guarantee. */
export function brokenIn(checks: readonly StalenessCheck[]): readonly StalenessCheck[] {
  return checks.filter((check) => isStrict(check) && check.shares.some(({ stale }) => stale > 0))
}

function withTime(times: readonly Millis[], time: Millis | undefined): readonly Millis[] {
  return time === undefined || times.includes(time) ? times : [...times, time].sort((a, b) => a - b)
}
