// What a load generator's client does: a workload draws one operation after the other, and checks their results.

import { RingspunError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import type { BucketProperties } from '../../client/api.js'

/**
 * One request, or a short sequence of requests that a user waits for as one. Values of several operations may share memory: the
 * generator sends or copies a value at once, and marks only copies.
 */
export type Operation =
  | { readonly type: 'get'; readonly key: string }
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array; readonly ttl?: Millis }
  | { readonly type: 'delete'; readonly key: string }
  /** Reads a page of about so many entries. */
  | { readonly type: 'scan'; readonly entries: number }
  /** Reads the key, and writes what `change` makes of its values, with the context of the read. */
  | {
      readonly type: 'update'
      readonly key: string
      readonly change: (values: readonly Uint8Array[]) => Uint8Array
    }
  /** Reads a cached key. When it is missing, the value takes `originMs` to come from the origin, and is put. */
  | {
      readonly type: 'fill'
      readonly key: string
      readonly value: Uint8Array
      readonly originMs: Millis
      readonly ttl?: Millis
    }

/** Where a run is when an operation is drawn. */
export interface Moment {
  /** Since the run began. */
  readonly elapsedMs: Millis
  /** Of the whole run. */
  readonly durationMs: Millis
}

/** What a workload is made with, once in each client thread. */
export interface WorkloadSettings {
  /** Seeded, with a stream of its own for each client thread. */
  readonly random: Random
  /** Keys that exist before the run begins. */
  readonly keys: number
  /** This client thread, from 0, and how many there are. */
  readonly client: number
  readonly clients: number
  /** What the user has set of this workload: `--workload cart:robots=0.1`, or `parameters` of `runLoad`. */
  readonly parameters: Readonly<Record<string, string | number>>
}

/**
 * A workload that can be made in each client thread. The module `workloads/table` exports the built-in ones by name, as
 * `workloads`; a user's module exports one, as `workload`.
 */
export interface WorkloadKind {
  /** One line for `ringspun load --list`. */
  readonly about: string
  /** Names of the parameters, each with its meaning and default. Others are refused. */
  readonly parameters?: Readonly<Record<string, string>>
  /** A workload that reads a file first returns a promise. */
  make(settings: WorkloadSettings): Workload | Promise<Workload>
}

export interface Workload {
  /** What the user should know about the run, such as the part of a trace file that it uses. */
  readonly note?: string
  /**
   * True: the workload does not read its values, and the generator may replace the last 8 bytes of each of 16 bytes or more by a mark that names the
   * write. So the check after the run tells writes of equal values apart, and needs no checksums. Ignored with `contains`.
   */
  readonly marks?: boolean
  /** Properties of the bucket in a cluster. Other targets ignore them. */
  readonly bucket?: Partial<BucketProperties>
  /** The entry that exists under index `0 <= index < keys` before the run begins. Without it, the run begins with no keys. */
  initial?(index: number): { readonly key: string; readonly value: Uint8Array }
  draw(moment: Moment): Operation
  /** The share of an open loop's rate that comes at this moment: 0 < share <= 1. Without it, the loop keeps its own pace. */
  load?(moment: Moment): number
  /** The generator calls it when an operation has its last answer, or has failed: the user who waited for it may go on. */
  ended?(operation: Operation): void
  /** What is wrong with the values that an operation has read; undefined: nothing. */
  check?(operation: Operation, values: readonly Uint8Array[]): string | undefined
  /**
   * Whether the values that a key has after the run contain this acknowledged write. A workload whose values are merged has to
   * say. Without it, the generator finds out by itself.
   */
  contains?(values: readonly Uint8Array[], write: Operation): boolean
}

// Errors of a workload's code. They end the run, and are no answers of the target.

const code = 'load-failed'

export function workloadError(reason: string, cause?: unknown): RingspunError {
  return new RingspunError(code, `the workload has failed: ${reason}`, {}, cause)
}

/** Names the line of the workload that has thrown. An error of ringspun stays as it is. */
export function namedError(error: unknown): RingspunError {
  if (error instanceof RingspunError) return error
  const { message, stack = '' } = error instanceof Error ? error : new Error(String(error))
  const place = /\n\s+at (?!.*(?:node:|\(<anonymous>\)))(.*)/.exec(stack)?.[1]
  return workloadError(`${message}${place === undefined ? '' : `, at ${place}`}`, error)
}

/** Errors without a code are thrown by code, and not answered by a target. */
export function isOfWorkload(failureCode: string): boolean {
  return failureCode === code || failureCode === 'unknown'
}
