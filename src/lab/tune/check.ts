// Compares the predicted staleness with the staleness that a second thread observed.

import type { Millis } from '../../base/units.js'
import type { MatrixRow, QuorumMatrix } from './matrix.js'
import type { Measured } from './measured-cluster.js'
import { missedTimes, shareAbove } from './predict.js'
import { isStrict, type Latencies, latenciesOf, type Setting } from './settings.js'
import type { ReadResults } from './stale-reads.js'

export interface StaleShare {
  /** The time since the acknowledgement. */
  readonly afterMs: Millis
  readonly reads: number
  readonly stale: number
  /** The stale fraction that the model gives for the very writes that were read. It is not a forecast. */
  readonly predicted: number
  /** The fraction of reads that were stale, from 0 to 1. */
  readonly measured: number
  /** The 95% confidence interval of the measured fraction. */
  readonly interval: readonly [number, number]
}

export interface StalenessCheck extends Setting {
  readonly writes: Latencies
  readonly shares: readonly StaleShare[]
}

export function checkOf(setting: Setting, runs: readonly Measured[]): StalenessCheck {
  const puts = runs.flatMap((run) => [...run.puts.values()])
  const missed = missedTimes(puts, setting.r)
  const shares = (runs[0]?.reads ?? []).map(({ dueMs }, at) => shareOf(dueMs, at, runs, setting.r, missed))
  return { ...setting, writes: latenciesOf(puts.map(({ acknowledged }) => acknowledged)), shares }
}

/**
 * Predicts each read from its start time and the nodes' timestamps of the put that it follows. These puts are
 * not a random sample: a read starts on time only if the reader has a core, which a replica may be waiting
 * for. `missed` covers all puts, and stands in for a put without timestamps.
 */
function shareOf(
  dueMs: Millis,
  at: number,
  runs: readonly Measured[],
  r: number,
  missed: Float64Array,
): StaleShare {
  let reads = 0
  let stale = 0
  let predicted = 0
  for (const run of runs) {
    const results = run.reads[at] as ReadResults
    reads += results.samples.length
    stale += results.stale
    for (const { version, afterMs } of results.samples) {
      const put = run.puts.get(version)
      predicted += shareAbove(put === undefined ? missed : missedTimes([put], r), afterMs)
    }
  }
  return {
    afterMs: dueMs,
    reads,
    stale,
    predicted: reads === 0 ? shareAbove(missed, dueMs) : predicted / reads,
    measured: reads === 0 ? Number.NaN : stale / reads,
    interval: intervalOf(stale, reads),
  }
}

/** Returns the 95% Wilson score interval for a proportion. */
function intervalOf(hits: number, all: number): readonly [number, number] {
  if (all === 0) return [0, 1]
  const z = 1.96
  const share = hits / all
  const middle = share + (z * z) / (2 * all)
  const reach = z * Math.sqrt((share * (1 - share)) / all + (z * z) / (4 * all * all))
  const scale = 1 + (z * z) / all
  // At the extremes, the formula gives 0 and 1 only up to a rounding error.
  return [hits === 0 ? 0 : (middle - reach) / scale, hits === all ? 1 : (middle + reach) / scale]
}

// Chooses the setting that meets an application's targets. If none does, it reports how close one can get to
// each target.

export interface Targets {
  /** The maximum p99.9 latency, for both reads and writes. */
  readonly p999Ms?: Millis | undefined
  /** The maximum fraction of reads, from 0 to 1, that may miss a write acknowledged `afterMs` earlier. */
  readonly stale?: { readonly share: number; readonly afterMs: Millis } | undefined
  /** The number of nodes that may be down while reads and writes stay available. */
  readonly survive: number
}

type TargetName = keyof Targets

/** The setting that comes closest to one target. */
export interface Nearest {
  readonly wish: TargetName
  readonly row: MatrixRow
}

export interface Choice {
  /** The chosen setting, or undefined if no setting meets all targets. */
  readonly row: MatrixRow | undefined
  /**
   * The closest setting for each target that could be relaxed to meet the others. If relaxing one is never
   * enough, the closest setting for each target alone.
   */
  readonly nearest: readonly Nearest[]
  /** Whether the settings in `nearest` meet the other targets. */
  readonly keepsOthers: boolean
}

/** Measured latencies vary by more than this factor, so within it the preferred setting counts as closest. */
const nearEnough = 1.25

/** Returns how far a setting is from a target, in the target's unit. 0 means that the target is met. */
function distanceFrom(
  target: TargetName,
  row: MatrixRow,
  targets: Targets,
  staleAfterMs: readonly Millis[],
): number {
  if (target === 'p999Ms') return Math.max(0, slowest(row) - (targets.p999Ms ?? Number.POSITIVE_INFINITY))
  if (target === 'survive') return Math.max(0, targets.survive - survivedNodes(row))
  const { stale } = targets
  if (stale === undefined) return 0
  return Math.max(0, (row.stale[staleAfterMs.indexOf(stale.afterMs)] as number) - stale.share)
}

/** Returns the p99.9 latency of reads or of writes, whichever is higher. */
export function slowest({ reads, writes }: MatrixRow): Millis {
  return Math.max(reads.p999, writes.p999)
}

export function survivedNodes({ survived }: MatrixRow): number {
  return Math.min(survived.reads, survived.writes)
}

/** The matrix's `staleAfterMs` must include the time of the staleness target. */
export function choose({ rows, staleAfterMs }: QuorumMatrix, targets: Targets): Choice {
  const given: readonly TargetName[] = (['p999Ms', 'stale', 'survive'] as const).filter(
    (target) => targets[target] !== undefined,
  )
  const meets = (row: MatrixRow, some: readonly TargetName[]) =>
    some.every((target) => distanceFrom(target, row, targets, staleAfterMs) === 0)
  const ranked = [...rows].sort(byPreference)
  const row = ranked.find((each) => meets(each, given))
  if (row !== undefined) return { row, nearest: [], keepsOthers: true }
  const nearestTo = (target: TargetName, some: readonly MatrixRow[]): readonly Nearest[] => {
    const distances = some.map((each) => distanceFrom(target, each, targets, staleAfterMs))
    const enough = nearEnough * Math.min(...distances)
    const found = some.find((_, index) => (distances[index] as number) <= enough)
    return found === undefined ? [] : [{ wish: target, row: found }]
  }
  const withOthers = given.flatMap((target) => {
    const others = given.filter((other) => other !== target)
    return nearestTo(
      target,
      ranked.filter((each) => meets(each, others)),
    )
  })
  return withOthers.length > 0
    ? { row: undefined, nearest: withOthers, keepsOthers: true }
    : { row: undefined, nearest: given.flatMap((target) => nearestTo(target, ranked)), keepsOthers: false }
}

/**
 * Ranks the settings that meet the targets. In order, it prefers: no stale reads, three replicas (as most
 * Dynamo services use), a replica on disk, quorums of equal size, and small quorums.
 */
function byPreference(a: MatrixRow, b: MatrixRow): number {
  return (
    Number(isStrict(b)) - Number(isStrict(a)) ||
    Math.abs(a.n - 3) - Math.abs(b.n - 3) ||
    Math.min(1, b.dw) - Math.min(1, a.dw) ||
    Math.max(a.r, a.w) - Math.max(b.r, b.w) ||
    a.r + a.w + a.dw - (b.r + b.w + b.dw)
  )
}
