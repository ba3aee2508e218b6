// Runs the functions of a custom workload in one client. To the loop, it is a workload that draws calls.
//
// Invariant: every call that has started is counted exactly once, as acknowledged, refused or indeterminate.

import { type Random, randomBelow, seededRandom } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import type { AnyCluster, AttachedCluster } from '../../client/api/api.js'
import { describe } from '../../client/arguments/keys.js'
import type { Receiver } from '../../redis-client/pipe.js'
import { clearTimeout, setTimeout } from '../../runtime/threads/clock.js'
import {
  type AnyCustomWorkload,
  type CallCounts,
  type Calls,
  type NamedOperation,
  operationsOf,
  type WorkloadContext,
} from './custom-workload.js'
import { discrete } from './draws.js'
import { noteWrong } from './measured.js'
import type { Invariant } from './report.js'
import { failureOf } from './targets/connection.js'
import { type AnyWorkload, type Call, placeOf, type WorkloadSettings, workloadError } from './workload.js'

/** The results of a client's calls so far. `wrong` counts the failed assertions. */
export interface Tally {
  readonly calls: Record<string, CallCounts>
  wrong: number
  readonly wrongExamples: string[]
}

export function sumOfTallies(tallies: readonly Tally[]): Tally {
  const sum = (count: (tally: Tally) => number | undefined) =>
    tallies.reduce((total, tally) => total + (count(tally) ?? 0), 0)
  const countsOf = (name: string): CallCounts => ({
    acknowledged: sum(({ calls }) => calls[name]?.acknowledged),
    refused: sum(({ calls }) => calls[name]?.refused),
    indeterminate: sum(({ calls }) => calls[name]?.indeterminate),
  })
  return {
    calls: Object.fromEntries(Object.keys(tallies[0]?.calls ?? {}).map((name) => [name, countsOf(name)])),
    wrong: sum(({ wrong }) => wrong),
    wrongExamples: tallies.flatMap(({ wrongExamples }) => wrongExamples),
  }
}

class Context implements WorkloadContext {
  readonly keys: number
  readonly client: number
  readonly clients: number
  readonly parameters: WorkloadSettings['parameters']
  readonly #cluster: AttachedCluster | undefined

  constructor(
    settings: WorkloadSettings,
    cluster: AttachedCluster | undefined,
    readonly random: Random,
  ) {
    this.keys = settings.keys
    this.client = settings.client
    this.clients = settings.clients
    this.parameters = settings.parameters
    this.#cluster = cluster
  }

  get cluster(): AnyCluster {
    if (this.#cluster !== undefined) return this.#cluster as AnyCluster
    throw workloadError('it uses the cluster, but the run has none: pass a target such as --target cluster:')
  }
}

/** A run that was stopped earlier still runs its checks. No signal is left to end them, so this does. */
const checksAfterStopMs: Millis = 5_000
const interrupted = Symbol('interrupted')

export class CustomRun implements AnyWorkload {
  readonly operationTypes: readonly string[]
  readonly tally: Tally
  readonly draw: () => Call
  /** Draws from streams of its own, so that the length of the warm-up does not affect the measured calls. */
  readonly warmUp: AnyWorkload
  private readonly operations: readonly NamedOperation[]
  private cluster: AttachedCluster | undefined
  private state: unknown
  private isOpen = false
  private isStopped = false
  /** Ends the current wait for the workload's code, which itself cannot be canceled. */
  private interrupt = (): void => {}

  constructor(
    private readonly workload: AnyCustomWorkload,
    private readonly settings: WorkloadSettings,
  ) {
    this.operations = operationsOf(workload)
    this.operationTypes = this.operations.map(({ name }) => name)
    const calls = this.operations.map(({ name }) => [name, { acknowledged: 0, refused: 0, indeterminate: 0 }])
    this.tally = { calls: Object.fromEntries(calls), wrong: 0, wrongExamples: [] }
    this.draw = this.newDraw()
    this.warmUp = { draw: this.newDraw() }
  }

  async open(cluster: AttachedCluster | undefined): Promise<void> {
    this.cluster = cluster
    if (this.isStopped) return
    const interruption = this.nextInterruption()
    this.state = await Promise.race([this.workload.open?.(this.context()), interruption])
    if (this.settings.client === 0 && !this.isStopped)
      await Promise.race([this.workload.setup?.(this.context(), this.state), interruption])
    this.isOpen = !this.isStopped
  }

  /** Stops waiting for `open`, `setup` or the checks. */
  end(): void {
    this.isStopped = true
    this.interrupt()
  }

  private nextInterruption(): Promise<typeof interrupted> {
    return new Promise((resolve) => {
      this.interrupt = () => resolve(interrupted)
    })
  }

  /** Runs every check, even after one has failed. Runs none if the run was stopped before its setup ended. */
  async runChecks(calls: Calls): Promise<Invariant[]> {
    const invariants: Invariant[] = []
    const interruption = this.nextInterruption()
    const timer = this.isStopped ? setTimeout(this.interrupt, checksAfterStopMs) : undefined
    let result: unknown = this.isOpen ? undefined : interrupted
    for (const [name, check] of Object.entries(this.workload.checks ?? {})) {
      try {
        const context = Object.assign(this.context(), { calls })
        if (result !== interrupted) result = await Promise.race([check(context, this.state), interruption])
        const holds = result === undefined || result === true
        if (result === interrupted) invariants.push({ name, problem: undefined, isUndecided: true })
        else invariants.push({ name, problem: holds ? undefined : `it returned ${describe(result)}` })
      } catch (error) {
        invariants.push({ name, problem: messageOf(error) })
      }
    }
    if (timer !== undefined) clearTimeout(timer)
    return invariants
  }

  private context(random = this.settings.random): Context {
    return new Context(this.settings, this.cluster, random)
  }

  private newDraw(): () => Call {
    const seed = randomBelow(this.settings.random, 2 ** 32)
    const weights = this.operations.map(({ weight }) => weight)
    const pick = discrete(seededRandom(seed), weights)
    let drawn = 0
    return () => {
      const operation = this.operations[pick()] as NamedOperation
      return new FunctionCall(operation, this.context(seededRandom(seed, ++drawn)), this.state, this.tally)
    }
  }
}

class FunctionCall implements Call {
  readonly type = 'call'
  readonly name: string
  /** Undefined unless the call is in flight. */
  private receiver: Receiver<unknown> | undefined

  constructor(
    private readonly operation: NamedOperation,
    private readonly context: Context,
    private readonly state: unknown,
    private readonly tally: Tally,
  ) {
    this.name = operation.name
  }

  async start(receiver: Receiver<unknown>): Promise<void> {
    this.receiver = receiver
    let result: unknown
    try {
      result = await this.operation.run(this.context, this.state)
    } catch (error) {
      return this.fail(error)
    }
    this.end('acknowledged')?.resolve(result)
  }

  fail(error: unknown): void {
    if (this.receiver === undefined) return
    const { name, cause } = (error ?? {}) as Partial<Error>
    if (name === 'AssertionError') noteWrong(this.tally, `${this.name}: ${messageOf(error)}`)
    // `fetch` has the code of a network error in its cause.
    const codes = [failureOf(error).code, failureOf(cause).code, name]
    const code = codes.find((each) => typeof each === 'string' && each !== 'unknown') ?? 'Error'
    const failure = code === 'load-failed' ? error : { code, message: `${this.name}: ${messageOf(error)}` }
    this.end(failureOf(error).outcome)?.reject(failure)
  }

  private end(outcome: keyof CallCounts): Receiver<unknown> | undefined {
    const { receiver } = this
    this.receiver = undefined
    if (receiver !== undefined) (this.tally.calls[this.name] as CallCounts)[outcome]++
    return receiver
  }
}

/** Returns one line. It names the line of code for the errors that a mistake in the function causes. */
function messageOf(error: unknown): string {
  const { message } = (error ?? {}) as Partial<Error>
  if (typeof message !== 'string') return `it threw ${describe(error)}`
  const isMistake = error instanceof ReferenceError || (error instanceof TypeError && !error.cause)
  return `${message.replace(/\s+/g, ' ').trim().slice(0, 500)}${isMistake ? placeOf(error) : ''}`
}
