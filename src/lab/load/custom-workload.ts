// The interface and the validation of a custom workload, whose operations are the user's own async functions.

import type { Random } from '../../base/random.js'
import type { AnyCluster } from '../../client/api/api.js'
import { describe } from '../../client/arguments/keys.js'
import {
  callable,
  checkOptions,
  onUse,
  type Shape,
  satisfying,
} from '../../client/arguments/option-checks.js'
import { optionError } from './option-error.js'
import type { WorkloadSettings } from './workload.js'

/** The first argument of every function of a custom workload. */
export interface WorkloadContext
  extends Pick<WorkloadSettings, 'keys' | 'client' | 'clients' | 'parameters'> {
  /** The target's cluster, as opened by this client. Using it in a run without a cluster ends the run. */
  readonly cluster: AnyCluster
  /** Returns seeded random numbers in [0, 1). Each call has its own stream, so timing does not affect it. */
  readonly random: Random
}

/** How the calls of one operation ended, in all clients and including the warm-up. */
export interface CallCounts {
  /** The calls that returned. */
  acknowledged: number
  /** The calls that threw an error whose `outcome` is 'refused', as a refused request of ringspun does. */
  refused: number
  /** The calls that threw any other error, or never ended. They may have taken effect. */
  indeterminate: number
}

export type Calls<Name extends string = string> = Readonly<Record<Name, Readonly<CallCounts>>>

/** The first argument of a check. */
export interface CheckContext<Name extends string = string> extends WorkloadContext {
  readonly calls: Calls<Name>
}

/**
 * An operation succeeds if it returns, and fails if it throws. A failed assertion also fails the run. The
 * results 'hit' and 'miss' count toward the hit ratio.
 */
export type OperationFunction<State = undefined> = (context: WorkloadContext, state: State) => unknown

/** An operation with a weight, which is its relative frequency. The default weight is 1. */
export interface WeightedOperation<State = undefined> {
  readonly weight?: number
  readonly run: OperationFunction<State>
}

/** A workload of your own functions. `State` is the result of `open`, and `Name` an operation's name. */
export interface CustomWorkload<State = undefined, Name extends string = string> {
  /** A one-line description. */
  readonly about?: string
  /** Maps each parameter name to a description of its meaning and default. Other parameters are rejected. */
  readonly parameters?: Readonly<Record<string, string>>
  /** Runs first in every client thread or process. The other functions receive its result. */
  open?(context: WorkloadContext): State | Promise<State>
  /** Runs once per run, in the first client, before any client starts an operation. */
  setup?(context: WorkloadContext, state: State): unknown
  /** Each name has its own row in the report, its own histogram, and can have its own SLA. */
  readonly operations: Readonly<Record<Name, OperationFunction<State> | WeightedOperation<State>>>
  /**
   * The invariants, each under a statement such as 'the total is unchanged'. They run in the first client,
   * after all operations and events have ended. A check holds if it returns `true` or nothing.
   */
  readonly checks?: Readonly<Record<string, (context: CheckContext<Name>, state: State) => unknown>>
}

// biome-ignore lint/suspicious/noExplicitAny: the state and the names appear in parameters and in results
export type AnyCustomWorkload = CustomWorkload<any, any>

export function isCustom(workload: unknown): workload is AnyCustomWorkload {
  if (typeof workload !== 'object' || workload === null) return false
  return 'operations' in workload && !('draw' in workload || 'make' in workload)
}

const record = satisfying(
  'an object that maps names to functions',
  (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
)

const workloadShape: Shape<CustomWorkload> = {
  about: onUse,
  parameters: onUse,
  open: callable(),
  setup: callable(),
  operations: record,
  checks: record,
}

const operationShape: Shape<WeightedOperation> = { weight: onUse, run: onUse }
const checkWeight = satisfying('a number from 0', (value) => Number.isFinite(value) && (value as number) >= 0)

export interface NamedOperation extends Required<WeightedOperation<unknown>> {
  readonly name: string
}

/** Validates the whole workload, and returns its operations. */
export function operationsOf(workload: AnyCustomWorkload): NamedOperation[] {
  checkOptions(workload, workloadShape, 'the workload')
  for (const [name, check] of Object.entries(workload.checks ?? {})) callable()(`the check "${name}"`, check)
  // Reports use the names as keys of plain objects, and an SLA ignores their case.
  const taken = new Set(['all'])
  const operations = Object.entries(workload.operations ?? {}).map(([name, given]) => {
    const subject = `the operation ${describe(name)}`
    if (!/^[a-z][\w.-]{0,63}$/i.test(name))
      throw optionError(
        'workload',
        `${subject} needs a name of up to 64 letters, digits, "_", "." and "-" that starts with a letter`,
      )
    if (name in {} || taken.has(name.toLowerCase()))
      throw optionError(
        'workload',
        `${subject} needs another name, because this one is reserved or differs from another only in case`,
      )
    taken.add(name.toLowerCase())
    const operation = typeof given === 'object' && given !== null ? given : { run: given }
    checkOptions(operation, operationShape, subject)
    callable('a function, or an object with the function run')(subject, operation.run)
    const { weight = 1 } = operation
    checkWeight(`the weight of ${subject}`, weight)
    return { name, weight, run: operation.run }
  })
  if (operations.some(({ weight }) => weight > 0)) return operations
  throw optionError('workload', 'the workload needs at least one operation with a weight above 0')
}
