// The results of a run, as plain data.

import type { Millis } from '../../base/units.js'
import type { Arrivals } from './arrivals.js'
import type { Kind, Latencies, Versions } from './measured.js'
import type { ServiceLevelResult } from './service-level.js'

/** The measurements of one second of the run. */
export interface Row {
  /**
   * The number of the second, from 0. Negative seconds are the warm-up, which is excluded from all totals.
   */
  readonly second: number
  /** The actual length of this second, in milliseconds. */
  readonly ms: Millis
  readonly operations: number
  readonly failed: number
  readonly perSecond: number
  /** The latencies of all operation types together. */
  readonly latencies: Latencies
  readonly versions: Versions
}

/** The result of the verification after the run, which looks for missing acknowledged writes. */
export interface Check {
  /** The number of acknowledged writes, including the initial keys and the warm-up. */
  readonly writes: number
  /**
   * The number of keys that were read back, excluding `crowded`. Beyond 100,000 keys, a random sample is
   * read.
   */
  readonly keys: number
  /**
   * The number of keys whose last writes overlapped so much that any value could be correct. Only their
   * existence is checked.
   */
  readonly crowded: number
  /** The number of keys that are certainly missing an acknowledged write. */
  readonly lost: number
  /**
   * The number of keys that may be missing a write through no fault of the target: the key could not be read,
   * values were evicted, or the machine's clock was adjusted.
   */
  readonly uncertain: number
  /**
   * The number of keys that lost a merged change because a concurrent writer replaced it without reading it.
   * This happens only if the workload merges values and the target is last-write-wins. Siblings prevent it.
   */
  readonly overwritten: number
  /** How many of the `uncertain` keys could not be read. */
  readonly unreadable: number
  /** Descriptions of the first few lost or uncertain keys. */
  readonly examples: readonly string[]
  /** The number of values that the target evicted during the run. */
  readonly evictions: number
}

export interface EventReport {
  /** When the event was due, in seconds since the start of the run. */
  readonly second: number
  readonly text: string
  /** How long the event took, in milliseconds. */
  readonly ms: Millis
  readonly error: string | undefined
}

/** The CPU time per operation, in microseconds. */
export interface ProcessorTime {
  /** The CPU time in the client threads, or undefined if the system does not report it. */
  readonly clients: number | undefined
  /** The CPU time in all threads of this process, including the nodes of an in-process cluster. */
  readonly process: number
}

export interface LoadReport {
  readonly target: string
  readonly workload: string
  /** The workload's note about the run. */
  readonly note: string | undefined
  readonly seed: number
  readonly threads: number
  readonly inFlight: number
  /** The request schedule of an open loop. Undefined for a closed loop. */
  readonly arrivals: Arrivals | undefined
  readonly keys: number
  /** The measured duration, in seconds. */
  readonly seconds: number
  readonly operations: number
  readonly failed: number
  /** The number of successful operations per second. */
  readonly perSecond: number
  /** The number of failed operations per error code. */
  readonly errors: Readonly<Record<string, number>>
  /**
   * The latencies in milliseconds, measured from when an operation was sent, or in an open loop from when it
   * was due.
   */
  readonly latencies: Readonly<Partial<Record<Kind, Latencies>>> & { readonly all: Latencies }
  /** The latencies of the failed operations. */
  readonly failures: Latencies | undefined
  /** How late the generator sent the operations of an open loop. The latencies include this delay. */
  readonly lateness: Latencies | undefined
  /**
   * The number of open-loop operations that were due but never sent, because too many others were still in
   * flight.
   */
  readonly unsent: number
  /** The number of reads that found no version, one, two, or more. */
  readonly versions: Versions
  /** The number of results that failed the workload's check. `wrongExamples` has the first few reasons. */
  readonly wrong: number
  readonly wrongExamples: readonly string[]
  readonly processor: ProcessorTime
  readonly rows: readonly Row[]
  readonly events: readonly EventReport[]
  readonly sla: readonly ServiceLevelResult[]
  /** The result of the verification. Undefined for a target that stores nothing. */
  readonly check: Check | undefined
  /**
   * One sentence per reason why the run failed: lost writes, wrong results, missed service levels or failed
   * events. Empty if the run passed.
   */
  readonly problems: readonly string[]
}

export function problemsOf(report: Omit<LoadReport, 'problems'>): string[] {
  const { check, wrong, wrongExamples, events, sla, operations, failed } = report
  const problems: string[] = []
  if (check !== undefined && check.lost > 0) {
    problems.push(`${check.lost} keys are missing an acknowledged write: ${check.examples[0]}`)
  }
  if (check !== undefined && check.unreadable > 0) {
    problems.push(`${check.unreadable} keys could not be read back: ${check.examples[0]}`)
  }
  if (wrong > 0) problems.push(`${wrong} results were wrong: ${wrongExamples[0]}`)
  for (const { text, error } of events) if (error !== undefined) problems.push(`event "${text}": ${error}`)
  for (const { text, holds, ms, perSecond } of sla) {
    if (holds) continue
    const latency =
      ms === Number.POSITIVE_INFINITY ? 'too many requests failed' : `the latency was ${ms.toFixed(3)} ms`
    problems.push(`${text} is not met: ${latency} at ${Math.round(perSecond)} operations per second`)
  }
  if (operations === failed) problems.push('no operation succeeded')
  return problems
}
