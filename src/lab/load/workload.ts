// The interface of a workload, which generates the operations of a load client one at a time and checks their
// results.

import { RingspunError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import type { BucketProperties } from '../../client/api/api.js'
import type { Receiver } from '../../redis-client/pipe.js'

/**
 * One request, or a short sequence of requests that a user waits for as a unit. Several operations may share
 * the memory of a value, because the generator sends or copies a value immediately and modifies only copies.
 */
export type Operation =
  | { readonly type: 'get'; readonly key: string }
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array; readonly ttl?: Millis }
  | { readonly type: 'delete'; readonly key: string }
  /** Reads a page of approximately `entries` entries. */
  | { readonly type: 'scan'; readonly entries: number }
  /**
   * Passes the key's values to `change`, and writes the result. An 'update' is `bucket.update`, or on a
   * server a conditional write, so `change` runs again if another write intervenes. A 'get-put' is a get and
   * an unconditional put with the context of that get, so it may overwrite a concurrent write.
   */
  | {
      readonly type: 'update' | 'get-put'
      readonly key: string
      readonly change: (values: readonly Uint8Array[]) => Uint8Array
    }
  /** Reads a cached key. On a miss, waits `originMs` to simulate an origin fetch, and then puts the value. */
  | {
      readonly type: 'fill'
      readonly key: string
      readonly value: Uint8Array
      readonly originMs: Millis
      readonly ttl?: Millis
    }

/** An arbitrary Redis command, which only the workload for command templates draws. */
export class Command {
  readonly type = 'command'

  constructor(
    /** The name of the command's row in the results. */
    readonly name: string,
    readonly words: readonly (string | Uint8Array)[],
    /** The positions of the words that are keys of the run, and get its prefix. */
    readonly keysAt: readonly number[],
  ) {}
}

/** One call of a custom workload's function. It ends only once. */
export interface Call {
  readonly type: 'call'
  /** The name of the call's row in the results. */
  readonly name: string
  start(receiver: Receiver<unknown>): void
  /** Ends the call, if it is still in flight. */
  fail(error: unknown): void
}

export type AnyOperation = Operation | Command | Call

/** A workload as the client sees it, which may also draw commands and calls. */
export interface AnyWorkload extends Omit<Workload, 'draw' | 'operationTypes'> {
  readonly operationTypes?: readonly string[]
  draw(moment: Moment): AnyOperation
}

/** The position in the run at which an operation is drawn. */
export interface Moment {
  /** The time since the start of the run, in milliseconds. */
  readonly elapsedMs: Millis
  /** The duration of the whole run in milliseconds, or an estimate if a number of requests ends the run. */
  readonly durationMs: Millis
}

/** The settings with which a workload is created, once in each client thread. */
export interface WorkloadSettings {
  /** A seeded random number generator. Each client thread has its own stream. */
  readonly random: Random
  /** The number of keys that exist before the run starts. */
  readonly keys: number
  /** The number of this client thread, from 0. `clients` is the number of client threads. */
  readonly client: number
  readonly clients: number
  /** The number of operations after which the run ends, summed over all threads, if there is such a limit. */
  readonly requests?: number | undefined
  /** The workload parameters set with `--workload cart:robots=0.1` or `runLoad`'s `parameters` option. */
  readonly parameters: Readonly<Record<string, string | number>>
}

/**
 * A factory that creates a workload in each client thread. The built-in workloads have this form, and a
 * user's module exports one as `workload`.
 */
export interface WorkloadKind {
  /** A one-line description for `ringspun load --list`. */
  readonly about: string
  /** Maps each parameter name to a description of its meaning and default. Other parameters are rejected. */
  readonly parameters?: Readonly<Record<string, string>>
  /** Creates the workload. It may return a promise, for example if it has to read a file first. */
  make(settings: WorkloadSettings): Workload | Promise<Workload>
}

export interface Workload {
  /** A note for the user about the run, such as which part of a trace file it uses. */
  readonly note?: string
  /**
   * Set this if the workload does not read its values. The generator may then replace the last 8 bytes of any
   * value of at least 16 bytes with a mark that identifies the write. This lets the verification distinguish
   * writes of equal values, and old values from corrupt ones. Ignored if `contains` is defined.
   */
  readonly marks?: boolean
  /** Set this if the workload uses the target as a cache, so that the report tells hits from misses. */
  readonly isCache?: boolean
  /** The number of operations in this client's share of a trace, after which `onePass` ends the run. */
  readonly length?: number
  /** This client's part of the run's `requests`. By default, the clients have equal parts. */
  readonly requestShare?: number | undefined
  /**
   * Makes an operation wait for the thread's earlier ones on its key. Its value must not change meanwhile.
   */
  readonly isOrdered?: boolean
  /** Set this if the workload adds keys beyond the initial ones, so that its size is not known in advance. */
  readonly grows?: boolean
  /** The types that `draw` can return. A service level for any other type is then refused before the run. */
  readonly operationTypes?: readonly Operation['type'][]
  /** The bucket properties for a cluster target. Other targets ignore them. */
  readonly bucket?: Partial<BucketProperties>
  /**
   * Returns the initial entry for `0 <= index < keys`, which is written before the run. Without this method,
   * the run starts with no keys.
   */
  initial?(index: number): { readonly key: string; readonly value: Uint8Array }
  draw(moment: Moment): Operation
  /**
   * Returns the fraction of an open loop's rate to send at this moment, with 0 < fraction <= 1. Without this
   * method, the full rate is sent.
   */
  load?(moment: Moment): number
  /** Called when an operation completes or fails, so that the simulated user waiting for it can continue. */
  ended?(operation: Operation): void
  /** Describes what is wrong with the values an operation read, or returns undefined if they are correct. */
  check?(operation: Operation, values: readonly Uint8Array[]): string | undefined
  /**
   * Returns whether a key's values after the run contain this acknowledged write. A workload that merges
   * values must define this method. For other workloads, the generator checks the writes by itself.
   */
  contains?(values: readonly Uint8Array[], write: Operation): boolean
}

// An error in a workload's code ends the run. It is not counted as a failure of the target.

const code = 'load-failed'

export function workloadError(reason: string, cause?: unknown): RingspunError {
  return new RingspunError(code, `the workload failed: ${reason}`, {}, cause)
}

/** Wraps an error from the workload, naming the line that threw it. A RingspunError is returned unchanged. */
export function asWorkloadError(error: unknown): RingspunError {
  if (error instanceof RingspunError) return error
  const thrown = error instanceof Error ? error : new Error(String(error))
  return workloadError(`${thrown.message}${placeOf(thrown)}`, error)
}

/** Returns ", at" and the first line of the stack outside Node.js, or an empty string if there is none. */
export function placeOf({ stack = '' }: Error): string {
  const place = /\n\s+at (?!.*(?:node:|\(<anonymous>\)))(.*)/.exec(stack)?.[1]
  return place === undefined ? '' : `, at ${place}`
}

/** Whether a failure came from the workload. An error without a code was thrown, not returned by a target. */
export function isWorkloadFailure(failureCode: string): boolean {
  return failureCode === code || failureCode === 'unknown'
}
