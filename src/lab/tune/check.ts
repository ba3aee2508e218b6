// Compares the predicted staleness with the staleness that a second thread observed.

import type { Millis } from '../../base/units.js'
import { type Latencies, latenciesOf } from './latencies.js'
import type { Measured } from './measured-cluster.js'
import { missedTimes, shareAbove } from './predict.js'
import type { Setting } from './settings.js'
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
