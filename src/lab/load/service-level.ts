// A service level, such as "p99.9=20ms@5000rps", is a maximum latency at a percentile, and the throughput at
// which it must be met. A request that failed or was never sent counts as infinitely slow.

import type { RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import { parseDuration } from './events.js'
import { millisAt } from './measured.js'
import { optionError } from './option-error.js'
import { percentileInterval, straddles } from './sampling-error.js'

export interface ServiceLevel {
  /** The operation type. Undefined means all types together. */
  readonly kind: string | undefined
  /** The percentile, with 0 < percentile <= 100. */
  readonly percentile: number
  readonly msMax: Millis
  readonly perSecondMin: number | undefined
  /** The service level as the user wrote it. */
  readonly text: string
}

const form = 'p99.9=20ms, p99.9=20ms@5000rps or get:p99=5ms'

/** Returns the type by which a service level selects a row of results: `hget` for `HGET __key__ name`. */
export function levelTypeOf(row: string): string {
  return row.replace(/\s.*/s, '').toLowerCase()
}

export function parseServiceLevel(text: string): ServiceLevel {
  const refuse = (reason: string): never => {
    throw optionError('sla', `service level ${JSON.stringify(text)}: ${reason}; write it like ${form}`)
  }
  const shape =
    /^(?:([a-zA-Z][\w.-]*):)?(p\d+(?:\.\d+)?|max)(?:=|<=|<)([\d.]+\w*)(?:@(\d+(?:\.\d+)?)(?:rps|\/s)?)?$/
  const [, type, point = '', most = '', rate] =
    shape.exec(text.replaceAll(' ', '')) ?? refuse('the format is invalid')
  const kind = type?.toLowerCase()
  const percentile = point === 'max' ? 100 : Number(point.slice(1))
  if (!(percentile > 0 && percentile <= 100)) refuse('a percentile must be above 0 and at most 100')
  const msMax = parseDuration(most) ?? refuse(`${most} is not a valid latency`)
  const perSecondMin = rate === undefined ? undefined : Number(rate)
  return { kind, percentile, msMax, perSecondMin, text }
}

export interface ServiceLevelResult {
  readonly text: string
  readonly holds: boolean
  /** Why the level is neither met nor missed, if so. `holds` is then false. */
  readonly undecided?: string
  /** The measured latency at the percentile, or Infinity if too many requests failed. */
  readonly ms: Millis
  readonly perSecond: number
  /** Set if the latency is within the sampling error of its limit, so that another run may disagree. */
  readonly isWithinError?: true
}

/** Random arrivals rarely match the requested rate exactly. */
const rateTolerance = 0.02

/**
 * Checks one service level. For the level's operation type, `histogram` has the successful requests, `failed`
 * counts the other requests, and `perSecond` is the throughput.
 */
export function judgeServiceLevel(
  level: ServiceLevel,
  histogram: RecordableHistogram | undefined,
  failed: number,
  perSecond: number,
  seconds: number,
): ServiceLevelResult {
  const { text, percentile, msMax, perSecondMin = 0 } = level
  const at = (point: number) => (histogram ? millisAt(histogram, failed, point) : Number.POSITIVE_INFINITY)
  const ms = at(percentile)
  const tolerance = Math.max(rateTolerance, 4 / Math.sqrt(Math.max(1, perSecondMin * seconds)))
  const holds = ms <= msMax && perSecond >= perSecondMin * (1 - tolerance)
  const interval = percentileInterval(percentile, (histogram?.count ?? 0) + failed, at)
  // A limit on the maximum is about single requests by definition.
  const isWithinError = percentile < 100 && straddles(interval, msMax)
  return { text, holds, ms, perSecond, ...(isWithinError && { isWithinError }) }
}
