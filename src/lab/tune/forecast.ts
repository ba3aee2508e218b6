// Compares the staleness forecast on which the recommendation rests with the reads that were measured later.
//
// Invariant: the forecast comes from the matrix alone, so it shares no write with the measurement.

import type { StalenessCheck, StaleShare } from './check.js'
import type { QuorumMatrix } from './matrix.js'
import { isSameSetting } from './settings.js'

export interface ForecastShare extends StaleShare {
  /** The fraction of stale reads that `choose` assumes, from 0 to 1. */
  readonly forecast: number
  /** Set if the measurement contradicts the forecast. */
  readonly miss: 'too low' | 'too high' | undefined
}

export interface ForecastCheck extends StalenessCheck {
  readonly shares: readonly ForecastShare[]
}

/** Stale reads come in bursts, so runs differ by more than the confidence interval of one run suggests. */
const toleratedFactor = 1.25

/** The matrix's `staleAfterMs` must include the times of the check. */
export function withForecast(check: StalenessCheck, { rows, staleAfterMs }: QuorumMatrix): ForecastCheck {
  const row = rows.find((each) => isSameSetting(each, check))
  const shares = check.shares.map((share) => {
    const forecast = row?.stale[staleAfterMs.indexOf(share.afterMs)] as number
    return { ...share, forecast, miss: missOf(forecast, share) }
  })
  return { ...check, shares }
}

function missOf(forecast: number, { interval: [low, high] }: StaleShare): ForecastShare['miss'] {
  if (forecast * toleratedFactor < low) return 'too low'
  return forecast > high * toleratedFactor ? 'too high' : undefined
}
