// Applies service levels to the measurements of a run, or of some of its phases.
//
// Invariants: a level holds only if every period that it covers meets it. Unsent operations never got a type,
// so each type is charged a proportional share of them.

import type { RecordableHistogram } from 'node:perf_hooks'
import { latenciesOf, latenciesWithFailures, type Measured, mergeInto, newHistogram } from './measured.js'
import type { Breakdown, EventPhase } from './report.js'
import {
  isMinimum,
  judgeServiceLevel,
  levelTypeOf,
  meetsRate,
  namesEvent,
  type ServiceLevel,
  type ServiceLevelResult,
} from './service-level.js'

/** The measurements of a whole run, or of one phase. */
export interface Period extends Pick<Measured, 'latencies' | 'failed' | 'payloads'> {
  readonly unsent: number
  readonly perSecond: number
  readonly seconds: number
}

type Covers = (row: string) => boolean

export function rowsOf({ kind }: ServiceLevel): Covers {
  return (row) => kind === undefined || levelTypeOf(row) === kind
}

export function coversPhase(level: ServiceLevel, { type, events }: EventPhase): boolean {
  return type === level.phase && (level.event === '' || events.some((text) => namesEvent(level, text)))
}

function valuesOf<T>(byRow: Readonly<Record<string, T>>, covers: Covers = () => true): T[] {
  return Object.entries(byRow).flatMap(([row, value]) => (covers(row) ? [value] : []))
}

const sumOf = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0)

/** Returns NaN if no operation was a hit or a miss. */
export function hitRatioOf(payloads: Breakdown['payloads'], covers?: Covers): number {
  const own = valuesOf(payloads, covers)
  return sumOf(own.map(({ hits }) => hits)) / sumOf(own.map(({ hits, misses }) => hits + misses))
}

function select(
  { latencies, failed, unsent, perSecond }: Period,
  covers: Covers,
): { histogram: RecordableHistogram; failed: number; perSecond: number } {
  const histogram = mergeInto(newHistogram(), valuesOf(latencies, covers))
  const own = sumOf(valuesOf(failed, covers))
  const succeeded = sumOf(valuesOf(latencies).map(({ count }) => count))
  const sent = succeeded + sumOf(valuesOf(failed))
  return {
    histogram,
    failed: own + Math.round(sent === 0 ? unsent : (unsent * (histogram.count + own)) / sent),
    perSecond: (perSecond * histogram.count) / Math.max(1, succeeded),
  }
}

/** Returns the latencies of each operation type, and under `all` of all types together. */
export function breakdownOf(period: Period): Breakdown {
  const types = Object.keys({ ...period.latencies, ...period.failed })
  const rows = [...types, 'all'].map((type) => ({
    type,
    ...select(period, (row) => type === 'all' || row === type),
  }))
  const succeeded = rows.filter(({ type, histogram }) => type === 'all' || histogram.count > 0)
  const ranked = rows.map(({ type, histogram, failed }) => [type, latenciesWithFailures(histogram, failed)])
  return {
    latencies: Object.fromEntries(
      succeeded.map(({ type, histogram }) => [type, latenciesOf(histogram)]),
    ) as Breakdown['latencies'],
    latenciesWithFailures: rows.some(({ failed }) => failed > 0) ? Object.fromEntries(ranked) : undefined,
    payloads: period.payloads,
  }
}

/** Returns the level with its limit in the unit of its metric. */
export function absolute(level: ServiceLevel): ServiceLevel {
  const { baseline, limit } = level
  return typeof baseline === 'number' ? { ...level, limit: limit * baseline } : level
}

function judgePeriod(level: ServiceLevel, period: Period): ServiceLevelResult {
  const { text, metric, limit } = level
  const { histogram, failed, perSecond } = select(period, rowsOf(level))
  const due = histogram.count + failed
  const unjudged = { text, holds: false, ms: Number.NaN, perSecond }
  const scope = level.phase === undefined ? 'the run' : 'the phase'
  if (due === 0) return { ...unjudged, undecided: `${scope} had no such operation` }
  if (metric === 'latency') return judgeServiceLevel(level, histogram, failed, perSecond, period.seconds)
  const hits = hitRatioOf(period.payloads, rowsOf(level))
  const value = { errors: failed / due, hits, throughput: perSecond }[metric]
  if (Number.isNaN(value)) return { ...unjudged, undecided: `${scope} had no hit and no miss` }
  const isWithin = isMinimum(metric) ? value >= limit : value <= limit
  return { ...unjudged, holds: isWithin && meetsRate(level, perSecond, period.seconds), metric, value }
}

/** Returns the result of the worst period. */
export function judgeLevel(level: ServiceLevel, periods: readonly Period[]): ServiceLevelResult {
  const { text, baseline } = level
  const rank = ({ holds, undecided }: ServiceLevelResult): number => (holds ? 2 : Number(Boolean(undecided)))
  const size = ({ ms, value = ms }: ServiceLevelResult): number => (isMinimum(level.metric) ? value : -value)
  const [worst] = periods
    .map((period) => judgePeriod(absolute(level), period))
    .sort((a, b) => rank(a) - rank(b) || size(a) - size(b))
  if (worst === undefined)
    return { text, holds: false, ms: Number.NaN, perSecond: 0, undecided: 'the run had no such phase' }
  if (typeof baseline === 'string') return { ...worst, holds: false, undecided: baseline }
  return baseline === undefined ? worst : { ...worst, baseline }
}
