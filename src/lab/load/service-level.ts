// A service level limits one metric of a run: "p99.9=20ms@5000rps", "transfer:errors<=1% during kill holder"
// or "p99<=1.2x". This file parses and describes service levels, and gates.ts applies them to a run.
//
// Invariant: a percentile is never met on fewer requests than its confidence interval needs.

import type { RecordableHistogram } from 'node:perf_hooks'
import type { Millis } from '../../base/units.js'
import { isDisruptive, type LoadEvent, parseDuration } from './events.js'
import { millisAt } from './measured.js'
import { optionError } from './option-error.js'
import { percentileInterval, requestsMinFor, straddles } from './sampling-error.js'

export type LevelMetric = 'latency' | 'errors' | 'hits' | 'throughput'

export interface ServiceLevel {
  /** The operation type. Undefined means all types together. */
  readonly kind: string | undefined
  readonly metric: LevelMetric
  /** The percentile of a latency, with 0 < percentile <= 100. */
  readonly percentile: number
  /** In milliseconds, as a fraction, or per second. With `isRelative`, it is a factor of `baseline`. */
  readonly limit: number
  readonly isRelative: boolean
  /** The saved run's value, or the reason why it cannot be trusted (baseline.ts). */
  readonly baseline?: number | string
  readonly perSecondMin: number | undefined
  /** The type of the phases that must each meet the level. Undefined means the whole run. */
  readonly phase: 'before' | 'event' | 'after' | undefined
  /** Words that the event of a phase must contain. */
  readonly event: string
  /** The service level as the user wrote it. */
  readonly text: string
}

const forms =
  'p99.9=20ms, p99.9=20ms@5000rps, get:p99=5ms, errors<=1%, hits>=90%, max=2s during kill holder, or p99<=1.2x with --compare'

export function levelError(text: string, reason: string): Error {
  return optionError('sla', `service level ${JSON.stringify(text)}: ${reason}`)
}

/** Returns the type by which a service level selects a row of results: `hget` for `HGET __key__ name`. */
export function levelTypeOf(row: string): string {
  return row.replace(/\s.*/s, '').toLowerCase()
}

/** Whether the limit of a metric is a minimum. */
export function isMinimum(metric: LevelMetric): boolean {
  return metric === 'hits' || metric === 'throughput'
}

export function namesEvent({ event }: ServiceLevel, text: string): boolean {
  return event === '' || ` ${text.toLowerCase().replace(/\s+/g, ' ')} `.includes(` ${event} `)
}

const shape =
  /^(?:([a-zA-Z][\w.-]*):)?(p\d+(?:\.\d+)?|max|errors|hits|throughput)([<>]=?|=)([\d.]+[\w%/]*)(?:@(\d+(?:\.\d+)?)(?:rps|\/s)?)?$/

/** `events` are those of the run, which a level for a phase needs. */
export function parseServiceLevel(text: string, events: readonly LoadEvent[] = []): ServiceLevel {
  const refuse = (reason: string): never => {
    throw levelError(text, `${reason}; write it like ${forms}`)
  }
  const [, head = text, when, event = ''] =
    /^(.*?[=<>].*?)\s+(before|during|after)(?:(?<=during)\s+(.*?))?\s*$/.exec(text) ?? []
  const [, type, name = '', relation = '', given = '', rate] =
    shape.exec(head.replaceAll(' ', '')) ?? refuse('the format is invalid')
  const metric = /^(p\d|max)/.test(name) ? 'latency' : (name as LevelMetric)
  const percentile = name.startsWith('p') ? Number(name.slice(1)) : 100
  if (!(percentile > 0 && percentile <= 100)) refuse('a percentile must be above 0 and at most 100')
  if (relation.startsWith(isMinimum(metric) ? '<' : '>'))
    refuse(`the limit of ${name} is a ${isMinimum(metric) ? 'minimum, so use >=' : 'maximum, so use <='}`)
  const factor = /^(\d+(?:\.\d+)?)x$/.exec(given)?.[1]
  const level: ServiceLevel = {
    kind: type?.toLowerCase(),
    metric,
    percentile,
    limit: Number(factor ?? limitOf(metric, given) ?? refuse(`${given} is not a valid ${nouns[metric]}`)),
    isRelative: factor !== undefined,
    perSecondMin: rate === undefined ? undefined : Number(rate),
    phase: when === 'during' ? 'event' : (when as ServiceLevel['phase']),
    event: event.toLowerCase().replace(/\s+/g, ' '),
    text,
  }
  if (when === undefined || events.some((each) => isDisruptive(each) && namesEvent(level, each.text)))
    return level
  throw levelError(
    text,
    `the run has no ${event === '' ? '' : 'such '}event, and so no such phase: add an --event`,
  )
}

function limitOf(metric: LevelMetric, text: string): number | undefined {
  if (metric === 'latency') return parseDuration(text)
  const [, number, unit] = /^(\d+(?:\.\d+)?)(.*)$/.exec(text) ?? []
  if (metric === 'throughput')
    return ['', 'rps', '/s'].some((each) => each === unit) ? Number(number) : undefined
  // Shifting the decimal point in the text is exact, unlike a division.
  return (unit === '%' && Number(number) <= 100) || text === '0' ? Number(`${number}e-2`) : undefined
}

export interface ServiceLevelResult {
  readonly text: string
  readonly holds: boolean
  /** Why the level is neither met nor missed, if so. `holds` is then false. */
  readonly undecided?: string
  /** What the level limits. Undefined for a latency. */
  readonly metric?: Exclude<LevelMetric, 'latency'>
  /** The measured latency at the percentile, or Infinity if too many requests failed. NaN with `metric`. */
  readonly ms: Millis
  readonly perSecond: number
  /** The measured value of `metric`: a fraction, or operations per second. */
  readonly value?: number
  /** The saved run's value, if the limit is relative to it. */
  readonly baseline?: number
  /** Set if the latency is within the sampling error of its limit, so that another run may disagree. */
  readonly isWithinError?: true
}

const nouns: Readonly<Record<LevelMetric, string>> = {
  latency: 'latency',
  errors: 'error rate',
  hits: 'hit ratio',
  throughput: 'throughput',
}

/** Says what was measured, as in "the error rate was 2.500 %, against 1.000 % in the saved run". */
export function describeResult({ metric, ms, value = ms, baseline }: ServiceLevelResult): string {
  const format = (each: number): string => {
    if (metric === undefined) return `${each.toFixed(3)} ms`
    return metric === 'throughput' ? `${Math.round(each)} per second` : `${(100 * each).toFixed(3)} %`
  }
  // JSON has null in place of infinity.
  if (!Number.isFinite(value)) return 'too many requests failed'
  const saved = baseline === undefined ? '' : `, against ${format(baseline)} in the saved run`
  return `the ${nouns[metric ?? 'latency']} was ${format(value)}${saved}`
}

/** Returns the reason why `count` requests cannot place a percentile, if so. A maximum needs only one. */
export function tooFewSamples(percentile: number, count: number): string | undefined {
  const needed = percentile === 100 ? 1 : requestsMinFor(percentile)
  if (count >= needed) return undefined
  return `too few samples: ${count.toLocaleString('en-US')} of the ${needed.toLocaleString('en-US')} that p${percentile} needs`
}

/** Random arrivals rarely match the requested rate exactly. */
const rateTolerance = 0.02

export function meetsRate({ perSecondMin = 0 }: ServiceLevel, perSecond: number, seconds: number): boolean {
  const tolerance = Math.max(rateTolerance, 4 / Math.sqrt(Math.max(1, perSecondMin * seconds)))
  return perSecond >= perSecondMin * (1 - tolerance)
}

/**
 * Checks an absolute limit on a latency. For the level's operation type, `histogram` has the successful
 * requests, `failed` counts the others, which are infinitely slow, and `perSecond` is the throughput.
 */
export function judgeServiceLevel(
  level: ServiceLevel,
  histogram: RecordableHistogram | undefined,
  failed: number,
  perSecond: number,
  seconds: number,
): ServiceLevelResult {
  const { text, percentile, limit } = level
  const at = (point: number) => (histogram ? millisAt(histogram, failed, point) : Number.POSITIVE_INFINITY)
  const ms = at(percentile)
  const count = (histogram?.count ?? 0) + failed
  const hasRate = meetsRate(level, perSecond, seconds)
  // A limit on the maximum is about single requests by definition.
  const isWithinError = percentile < 100 && straddles(percentileInterval(percentile, count, at), limit)
  const result = {
    text,
    holds: ms <= limit && hasRate,
    ms,
    perSecond,
    ...(isWithinError && { isWithinError }),
  }
  // Even a few requests can prove that the limit is missed.
  const doubt = hasRate && (result.holds || isWithinError) && tooFewSamples(percentile, count)
  return doubt ? { ...result, holds: false, undecided: `it had ${doubt}` } : result
}
