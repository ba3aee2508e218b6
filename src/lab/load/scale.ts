// What more cores would give, calculated from the processor time of an operation. It is an upper bound: memory, disk and the cost of
// sharing count as free.

import type { RecordableHistogram } from 'node:perf_hooks'
import { closest } from '../../base/closest.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import type { Arrivals } from './arrivals.js'
import { parseDuration } from './events.js'
import { type Kind, kinds, type Latencies, millisAt, type Versions } from './measured.js'

export interface Costs {
  /** Microseconds of processor time an operation, in client threads and in nodes. */
  readonly client: number
  readonly nodes: number
  /** Work of the busiest node, relative to the mean: 1 is even. */
  readonly imbalance: number
}

export interface Division {
  readonly clients: number
  readonly nodes: number
}

export interface Prediction extends Division {
  readonly perSecond: number
  /** What more cores would not help. */
  readonly limit: 'cores' | 'client threads' | 'the busiest node'
}

/** Threads of both kinds, in proportion to their work. */
export function divide(cores: number, { client, nodes }: Costs): Division {
  const share = Math.round((cores * client) / (client + nodes))
  const clients = Math.min(limits.clientsMax, Math.max(1, Math.min(cores - 1, share)))
  return { clients, nodes: Math.min(limits.nodesMax, Math.max(3, cores - clients)) }
}

export function predict(cores: number, costs: Costs): Prediction {
  const division = divide(cores, costs)
  const micros = 1e6
  const bounds = [
    { limit: 'cores', perSecond: (cores * micros) / (costs.client + costs.nodes) },
    { limit: 'client threads', perSecond: (division.clients * micros) / costs.client },
    { limit: 'the busiest node', perSecond: (division.nodes * micros) / (costs.nodes * costs.imbalance) },
  ] as const
  const least = bounds.reduce((low, each) => (each.perSecond < low.perSecond ? each : low))
  return { ...division, ...least }
}

// What a run has measured, as plain data.

/** One second of the run. */
export interface Row {
  /** From 0. A negative one belongs to the warm-up, which counts nowhere else. */
  readonly second: number
  /** How long it was. */
  readonly ms: Millis
  readonly operations: number
  readonly failed: number
  readonly perSecond: number
  /** Of all kinds of operations together. */
  readonly latencies: Latencies
  readonly versions: Versions
}

/** Whether acknowledged writes are missing after the run. */
export interface Check {
  /** Acknowledged writes of the run and its preparation. */
  readonly writes: number
  /** Keys that were read back, without the crowded ones. Of more than 100,000 a random part is. */
  readonly keys: number
  /** Keys of which so many writes overlapped at the end that any value may be right. They must only exist. */
  readonly crowded: number
  /** Keys that certainly lack an acknowledged write. */
  readonly lost: number
  /**
   * Keys that lack a write for which the target need not be blamed: they could not be read, or values were dropped to make room, or
   * the clock of the machine was set.
   */
  readonly uncertain: number
  /**
   * Keys that lack something that was merged into them, because a concurrent writer has replaced it without having read it. Only where
   * a workload merges values and the target keeps the last write: siblings prevent it.
   */
  readonly overwritten: number
  /** How many of the uncertain ones could not be read. */
  readonly unreadable: number
  /** The first few of those that are lost or uncertain. */
  readonly examples: readonly string[]
  /** Values that the target has dropped to make room during the run. */
  readonly evictions: number
}

export interface EventReport {
  /** When it was due, since the run began. */
  readonly second: number
  readonly text: string
  /** How long it took. */
  readonly ms: Millis
  readonly error: string | undefined
}

/** Processor time of an operation, in microseconds. Undefined where the system does not tell. */
export interface ProcessorTime {
  /** In client threads. */
  readonly clients: number | undefined
  /** In all threads of this process, those of an in-process cluster included. */
  readonly process: number
}

export interface LoadReport {
  readonly target: string
  readonly workload: string
  /** What the workload tells about the run. */
  readonly note: string | undefined
  readonly seed: number
  readonly threads: number
  readonly inFlight: number
  /** Undefined for a closed loop. */
  readonly arrivals: Arrivals | undefined
  readonly keys: number
  /** How long was measured. */
  readonly seconds: number
  readonly operations: number
  readonly failed: number
  /** Successful operations. */
  readonly perSecond: number
  /** Failed operations by error code. */
  readonly errors: Readonly<Record<string, number>>
  /** In milliseconds: from when the operation was sent, and in an open loop from when it was due. */
  readonly latencies: Readonly<Partial<Record<Kind, Latencies>>> & { readonly all: Latencies }
  /** How long failed operations took. */
  readonly failures: Latencies | undefined
  /** How late the generator was, in an open loop. Latencies include it. */
  readonly lateness: Latencies | undefined
  /** Operations of an open loop that were due and never sent, because too many others had no answer. */
  readonly unsent: number
  /** Reads by the number of versions that they have found. */
  readonly versions: Versions
  /** Results that the workload has found wrong, and the first few reasons. */
  readonly wrong: number
  readonly wrongExamples: readonly string[]
  readonly processor: ProcessorTime
  readonly rows: readonly Row[]
  readonly events: readonly EventReport[]
  readonly sla: readonly ServiceLevelResult[]
  /** Undefined for a target that stores nothing. */
  readonly check: Check | undefined
  /** Why the run has failed, a sentence each: lost writes, wrong results, service levels, events. Empty: all is well. */
  readonly problems: readonly string[]
}

export function problemsOf(report: Omit<LoadReport, 'problems'>): string[] {
  const { check, wrong, wrongExamples, events, sla, operations, failed } = report
  const problems: string[] = []
  if (check !== undefined && check.lost > 0) {
    problems.push(`${check.lost} keys lack an acknowledged write: ${check.examples[0]}`)
  }
  if (check !== undefined && check.unreadable > 0) {
    problems.push(`${check.unreadable} keys could not be read back: ${check.examples[0]}`)
  }
  if (wrong > 0) problems.push(`${wrong} results were wrong: ${wrongExamples[0]}`)
  for (const { text, error } of events) if (error !== undefined) problems.push(`event "${text}": ${error}`)
  for (const { text, holds, ms, perSecond } of sla) {
    if (holds) continue
    const latency =
      ms === Number.POSITIVE_INFINITY ? 'too many requests failed' : `it was ${ms.toFixed(3)} ms`
    problems.push(`${text} does not hold: ${latency} at ${Math.round(perSecond)} a second`)
  }
  if (operations === failed) problems.push('no operation succeeded')
  return problems
}

// Service levels, such as "p99.9=20ms@5000rps": a latency at a percentile, and the rate at which it must hold. A request that failed
// or was never sent counts as one that takes for ever.

export interface ServiceLevel {
  /** Undefined: all kinds of operations together. */
  readonly kind: Kind | undefined
  /** 0 < percentile <= 100. */
  readonly percentile: number
  readonly msMax: Millis
  readonly perSecondMin: number | undefined
  /** As the user wrote it. */
  readonly text: string
}

const form = 'p99.9=20ms, p99.9=20ms@5000rps or get:p99=5ms'

export function parseServiceLevel(text: string): ServiceLevel {
  const refuse = (reason: string): never => {
    const all = `service level ${JSON.stringify(text)}: ${reason}; write it like ${form}`
    throw new RingspunError('option-invalid', all, { option: 'sla' })
  }
  const shape = /^(?:([a-z]+):)?(p\d+(?:\.\d+)?|max)(?:=|<=|<)([\d.]+\w*)(?:@(\d+(?:\.\d+)?)(?:rps|\/s)?)?$/
  const [, kind, point = '', most = '', rate] =
    shape.exec(text.replaceAll(' ', '')) ?? refuse('it has another form')
  if (kind !== undefined && !kinds.includes(kind as Kind)) {
    const near = closest(kind, kinds)
    refuse(`there is no operation ${kind}${near === undefined ? '' : `, did you mean ${near}?`}`)
  }
  const percentile = point === 'max' ? 100 : Number(point.slice(1))
  if (!(percentile > 0 && percentile <= 100)) refuse('a percentile is above 0 and at most 100')
  const msMax = parseDuration(most) ?? refuse(`${most} is no latency`)
  const perSecondMin = rate === undefined ? undefined : Number(rate)
  return { kind: kind as Kind | undefined, percentile, msMax, perSecondMin, text }
}

export interface ServiceLevelResult {
  readonly text: string
  readonly holds: boolean
  /** At the percentile; Infinity where too many requests failed. */
  readonly ms: Millis
  readonly perSecond: number
}

/** Random arrivals are seldom exactly as many as asked for. */
const rateTolerance = 0.02

/** `histogram` is of the requests of the level's kind that succeeded, `failed` counts its others, and `perSecond` is its rate. */
export function judgeServiceLevel(
  level: ServiceLevel,
  histogram: RecordableHistogram | undefined,
  failed: number,
  perSecond: number,
  seconds: number,
): ServiceLevelResult {
  const { text, percentile, msMax, perSecondMin = 0 } = level
  const ms = histogram === undefined ? Number.POSITIVE_INFINITY : millisAt(histogram, failed, percentile)
  const tolerance = Math.max(rateTolerance, 4 / Math.sqrt(Math.max(1, perSecondMin * seconds)))
  const holds = ms <= msMax && perSecond >= perSecondMin * (1 - tolerance)
  return { text, holds, ms, perSecond }
}
