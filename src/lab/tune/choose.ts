// Chooses the setting that meets an application's targets. If none does, it reports how close one can get to
// each target.

import type { Millis } from '../../base/units.js'
import { marginOf, straddles } from '../load/sampling-error.js'
import type { MatrixRow, QuorumMatrix } from './matrix.js'
import { isStrict } from './settings.js'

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
  /**
   * The settings that were measured too briefly to trust this choice, in order of preference. Each may be on
   * either side of a target and is at least as preferable as `row`, or is named in `nearest` for a latency
   * that has no upper bound.
   */
  readonly undecided: readonly MatrixRow[]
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

/** Returns the confidence interval of `slowest`. */
export function slowestInterval({ reads, writes }: MatrixRow): readonly [Millis, Millis] {
  const end = (at: 0 | 1) => Math.max(reads.p999Interval[at], writes.p999Interval[at])
  return [end(0), end(1)]
}

/** Whether a longer measurement could put the setting on the other side of a target. */
function isWithinError(
  target: TargetName,
  row: MatrixRow,
  { p999Ms, stale }: Targets,
  staleAfterMs: readonly Millis[],
): boolean {
  if (target === 'p999Ms') return p999Ms !== undefined && straddles(slowestInterval(row), p999Ms)
  // Overlapping quorums are never stale, and every setting meets a target of 100%.
  if (target === 'survive' || stale === undefined || isStrict(row) || stale.share === 1) return false
  const share = row.stale[staleAfterMs.indexOf(stale.afterMs)] as number
  // No sample can prove a share of 0, but one stale read disproves it.
  return stale.share > 0 && Math.abs(share - stale.share) <= marginOf(stale.share, row.writes.count)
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
  const isOpen = (each: MatrixRow, target: TargetName) => isWithinError(target, each, targets, staleAfterMs)
  const undecided = ranked
    .slice(0, row && ranked.indexOf(row) + 1)
    .filter((each) => given.some((target) => isOpen(each, target)))
    .filter((each) => given.every((target) => isOpen(each, target) || meets(each, [target])))
  if (row !== undefined) return { row, nearest: [], keepsOthers: true, undecided }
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
  const keepsOthers = withOthers.length > 0
  const nearest = keepsOthers ? withOthers : given.flatMap((target) => nearestTo(target, ranked))
  const unbounded = nearest.flatMap(({ wish, row: each }) =>
    wish === 'p999Ms' && !Number.isFinite(slowestInterval(each)[1]) ? each : [],
  )
  return { row: undefined, nearest, keepsOthers, undecided: [...new Set([...undecided, ...unbounded])] }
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
