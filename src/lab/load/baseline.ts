// Finds the value in a saved run to which a service level such as "p99<=1.2x" refers.
//
// Invariant: a level that the saved run cannot answer is refused before the new run starts.

import { attempt } from '../../base/system/attempt.js'
import { coversPhase, hitRatioOf, rowsOf } from './gates.js'
import type { Breakdown, LoadReport } from './report.js'
import { isMinimum, levelError, type ServiceLevel, tooFewSamples } from './service-level.js'

const savedPercentiles = { 50: 'p50', 99: 'p99', 99.9: 'p999', 99.99: 'p9999', 100: 'max' } as const

/** Of several phases, the worst one counts, as it does in the new run. */
export function withBaseline(level: ServiceLevel, saved: LoadReport | undefined): ServiceLevel {
  const { text, isRelative, percentile, metric } = level
  if (!isRelative) return level
  if (saved === undefined) throw levelError(text, 'a factor needs a saved run: pass --compare FILE')
  if (!(percentile in savedPercentiles))
    throw levelError(text, 'a saved run has only p50, p99, p99.9, p99.99 and max')
  const values = attempt(() => valuesIn(level, saved)) ?? []
  if (values.length === 0) throw levelError(text, 'the saved run has not measured it: save a new run')
  const doubt = saved.unfinished ? 'was stopped early' : values.find((value) => typeof value === 'string')
  if (doubt !== undefined) return { ...level, baseline: `the saved run ${doubt}` }
  return { ...level, baseline: (isMinimum(metric) ? Math.min : Math.max)(...(values as number[])) }
}

function valuesIn(level: ServiceLevel, saved: LoadReport): (number | string)[] {
  if (level.phase === undefined) return valuesOf(level, saved, saved.perSecond)
  const phases = saved.phases?.filter((phase) => coversPhase(level, phase)) ?? []
  return phases.flatMap(({ byType, perSecond }) => valuesOf(level, byType, perSecond))
}

function valuesOf(level: ServiceLevel, saved: Breakdown, perSecond: number): (number | string)[] {
  const { kind, metric, percentile } = level
  if (metric === 'hits') return [hitRatioOf(saved.payloads, rowsOf(level))].filter((ratio) => ratio >= 0)
  const rows = Object.entries(saved.latenciesWithFailures ?? saved.latencies).filter(
    ([row, { count }]) => count > 0 && (kind === undefined ? row === 'all' : rowsOf(level)(row)),
  )
  if (rows.length === 0) return []
  const due = rows.reduce((sum, [, { count }]) => sum + count, 0)
  const succeeded = rows.reduce((sum, [row]) => sum + (saved.latencies[row]?.count ?? 0), 0)
  if (metric === 'errors') return [(due - succeeded) / due]
  if (metric === 'throughput') return [(perSecond * succeeded) / Math.max(1, saved.latencies.all.count)]
  return rows.map(([, latencies]) => {
    const ms = latencies[savedPercentiles[percentile as keyof typeof savedPercentiles]]
    const doubt = tooFewSamples(percentile, latencies.count)
    // JSON has null in place of infinity.
    return doubt ? `had ${doubt}` : Number.isFinite(ms) ? ms : 'had too many failed requests'
  })
}
