// Finds the n, r, w and dw that suit an application. It measures a temporary cluster, predicts the behavior
// of every setting, chooses one, and then measures staleness to check the forecast.

import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import { StealMeter } from '../load/stolen-time.js'
import { checkOf, type StalenessCheck } from './check.js'
import { type Choice, choose, type Targets } from './choose.js'
import { type ForecastCheck, withForecast } from './forecast.js'
import { type MatrixOptions, MatrixSamples, type QuorumMatrix, rounds } from './matrix.js'
import { type Measured, MeasuredCluster, readAfterMs } from './measured-cluster.js'
import { isSameSetting, isStrict, type Setting } from './settings.js'

interface TuneOptions extends MatrixOptions {
  /** The targets. `ringspun tune --json` prints them under the same name. */
  readonly wishes: Targets
  /** How much longer to measure while the choice is undecided. */
  readonly extraMsMax?: Millis | undefined
  /** Called before each further measurement of an undecided setting. */
  readonly onUndecided?: ((setting: Setting, msLeft: Millis) => void) | undefined
}

export interface TuneReport {
  readonly matrix: QuorumMatrix
  readonly choice: Choice
  /** The staleness checks for the chosen setting, and for those with n = 3 whose quorums do not overlap. */
  readonly checks: readonly ForecastCheck[]
  /** The fraction of this machine's CPU time that the hypervisor withheld, or 0 if that is unknown. */
  readonly stolenShare: number
}

/** The fraction of the time that is spent on the matrix. The checks get the rest. */
const matrixShare = 0.6
/** The choice is reconsidered after each further measurement of this length. */
const extraStepMs: Millis = 3_000

/** A setting is not measured further once it has this many puts. */
const putsMax = 30_000

const partialQuorums: readonly Setting[] = [
  { n: 3, r: 1, w: 1, dw: 0 },
  { n: 3, r: 1, w: 2, dw: 0 },
  { n: 3, r: 2, w: 1, dw: 0 },
]

export async function tune(options: TuneOptions): Promise<TuneReport> {
  const { dir, nodes, conflicts = 'last-write-wins', durationMs, warmUpMsMax, progress } = options
  const cluster = await MeasuredCluster.open(dir, nodes, conflicts)
  try {
    const steal = new StealMeter().start()
    const samples = new MatrixSamples(cluster)
    await samples.measureAll({
      durationMs: durationMs * matrixShare,
      warmUpMsMax,
      progress: (done) => progress?.(done * matrixShare),
    })
    const { matrix, choice } = await decide(samples, options)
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
    return { matrix, choice, checks, stolenShare: steal.stop().share }
  } finally {
    await cluster.close()
  }
}

/** Spends the extra time on the settings that can still change the choice, the most preferable first. */
export async function decide(
  samples: Pick<MatrixSamples, 'measure' | 'matrix'>,
  {
    wishes: targets,
    extraMsMax = 0,
    onUndecided,
  }: Pick<TuneOptions, 'wishes' | 'extraMsMax' | 'onUndecided'>,
): Promise<Pick<TuneReport, 'matrix' | 'choice'>> {
  const staleAfterMs = withTime(readAfterMs, targets.stale?.afterMs)
  for (const until = now() + extraMsMax; ;) {
    const matrix = samples.matrix(staleAfterMs)
    const choice = choose(matrix, targets)
    // A setting whose latency equals the target stays undecided, and must not use up the time of the others.
    const next = choice.undecided.find(({ writes }) => writes.count < putsMax)
    if (next === undefined || now() >= until) return { matrix, choice }
    onUndecided?.(next, until - now())
    await samples.measure(next, extraStepMs)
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
