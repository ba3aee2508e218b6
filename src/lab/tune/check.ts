// Compares the staleness that was predicted with the one that a second thread has met.

import type { Millis } from '../../base/units.js'
import type { MatrixRow, QuorumMatrix } from './matrix.js'
import type { Measured } from './measured-cluster.js'
import { missedTimes, shareAbove } from './predict.js'
import { isStrict, type Latencies, latenciesOf, type Setting } from './settings.js'
import type { ReadsSeen } from './stale-reads.js'

interface StaleShare {
  /** Since the acknowledgement. */
  readonly afterMs: Millis
  readonly reads: number
  readonly stale: number
  /** Of all reads, from 0 to 1. */
  readonly predicted: number
  readonly measured: number
  /** The measured share lies in it with a probability of 95 %. */
  readonly interval: readonly [number, number]
}

export interface StalenessCheck extends Setting {
  readonly writes: Latencies
  readonly shares: readonly StaleShare[]
}

/** No put from which the prediction is made was read. */
export function checkOf(setting: Setting, runs: readonly Measured[]): StalenessCheck {
  const missed = missedTimes(
    runs.flatMap(({ putsNotRead }) => putsNotRead),
    setting.r,
  )
  const times = runs[0]?.reads ?? []
  const shares = times.map(({ dueMs }, at) => {
    const same = runs.map(({ reads }) => reads[at] as ReadsSeen)
    const beganMs = same.flatMap((reads) => reads.beganMs)
    const stale = same.reduce((sum, reads) => sum + reads.stale, 0)
    return shareOf({ dueMs, beganMs, stale }, missed)
  })
  const puts = runs.flatMap((run) => run.puts)
  return { ...setting, writes: latenciesOf(puts.map(({ acknowledged }) => acknowledged)), shares }
}

/** The prediction is for the instants at which the reads began, not for those at which they were due. */
function shareOf({ dueMs, beganMs, stale }: ReadsSeen, missed: Float64Array): StaleShare {
  const reads = beganMs.length
  const predicted = beganMs.reduce((sum, ms) => sum + shareAbove(missed, ms), 0)
  return {
    afterMs: dueMs,
    reads,
    stale,
    predicted: reads === 0 ? shareAbove(missed, dueMs) : predicted / reads,
    measured: reads === 0 ? Number.NaN : stale / reads,
    interval: intervalOf(stale, reads),
  }
}

/** Wilson's interval for a share, with a probability of 95 %. */
function intervalOf(hits: number, all: number): readonly [number, number] {
  if (all === 0) return [0, 1]
  const z = 1.96
  const share = hits / all
  const middle = share + (z * z) / (2 * all)
  const reach = z * Math.sqrt((share * (1 - share)) / all + (z * z) / (4 * all * all))
  const scale = 1 + (z * z) / all
  // At the ends the formula gives 0 and 1, but for the rounding.
  return [hits === 0 ? 0 : (middle - reach) / scale, hits === all ? 1 : (middle + reach) / scale]
}

// Chooses the setting that suits an application's wishes. Where none does, it says how near one can come to each wish.

export interface Wishes {
  /** 99.9 % of reads, and of writes, take no longer. */
  readonly p999Ms?: Millis | undefined
  /** At most this share of reads, from 0 to 1, misses a write that was acknowledged so long before. */
  readonly stale?: { readonly share: number; readonly afterMs: Millis } | undefined
  /** Reads and writes go on while so many nodes are down. */
  readonly survive: number
}

type Wish = keyof Wishes

/** The setting that comes nearest to one wish. */
export interface Nearest {
  readonly wish: Wish
  readonly row: MatrixRow
}

export interface Choice {
  /** Undefined: no setting meets all wishes. */
  readonly row: MatrixRow | undefined
  /** For each wish that could be given up to have the others met; if that helps for none, for each wish alone. */
  readonly nearest: readonly Nearest[]
  /** Whether the settings of `nearest` meet the other wishes. */
  readonly keepsOthers: boolean
}

/** Latencies of two measurements differ by more: within it the preferred setting counts as the nearest. */
const nearEnough = 1.25

/** How far a setting is from a wish, in the unit of the wish; 0: it meets it. */
function missing(wish: Wish, row: MatrixRow, wishes: Wishes, staleAfterMs: readonly Millis[]): number {
  if (wish === 'p999Ms') return Math.max(0, slowest(row) - (wishes.p999Ms ?? Number.POSITIVE_INFINITY))
  if (wish === 'survive') return Math.max(0, wishes.survive - survivedNodes(row))
  const { stale } = wishes
  if (stale === undefined) return 0
  return Math.max(0, (row.stale[staleAfterMs.indexOf(stale.afterMs)] as number) - stale.share)
}

/** p99.9 of reads or of writes, whichever is longer. */
export function slowest({ reads, writes }: MatrixRow): Millis {
  return Math.max(reads.p999, writes.p999)
}

export function survivedNodes({ survived }: MatrixRow): number {
  return Math.min(survived.reads, survived.writes)
}

/** `staleAfterMs` of the matrix must have the time of the wish. */
export function choose({ rows, staleAfterMs }: QuorumMatrix, wishes: Wishes): Choice {
  const given: readonly Wish[] = (['p999Ms', 'stale', 'survive'] as const).filter(
    (wish) => wishes[wish] !== undefined,
  )
  const meets = (row: MatrixRow, some: readonly Wish[]) =>
    some.every((wish) => missing(wish, row, wishes, staleAfterMs) === 0)
  const ranked = [...rows].sort(byPreference)
  const row = ranked.find((each) => meets(each, given))
  if (row !== undefined) return { row, nearest: [], keepsOthers: true }
  const nearestTo = (wish: Wish, some: readonly MatrixRow[]): readonly Nearest[] => {
    const distances = some.map((each) => missing(wish, each, wishes, staleAfterMs))
    const enough = nearEnough * Math.min(...distances)
    const found = some.find((_, index) => (distances[index] as number) <= enough)
    return found === undefined ? [] : [{ wish, row: found }]
  }
  const withOthers = given.flatMap((wish) => {
    const others = given.filter((other) => other !== wish)
    return nearestTo(
      wish,
      ranked.filter((each) => meets(each, others)),
    )
  })
  return withOthers.length > 0
    ? { row: undefined, nearest: withOthers, keepsOthers: true }
    : { row: undefined, nearest: given.flatMap((wish) => nearestTo(wish, ranked)), keepsOthers: false }
}

/**
 * What the wishes leave open is decided in this order: no stale reads; three copies, as most services of Dynamo have; a copy on disk;
 * then quorums of equal size, and small ones.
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
