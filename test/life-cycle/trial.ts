// Runs all rows at once against one event in one mode. It offers the steps from which the columns are built,
// and collects the faults.

import { type Random, randomBelow, shuffled } from '../../dist/base/random.js'
import type { Client, Deployment } from './deployment.js'
import { rows } from './rows/all.mjs'
import type { Row } from './rows/row.js'
import { type Call, judgeOutcome, judgeState, type Outcome, slownessCodes, type Wave } from './verdict.js'

/** Returns the error codes with which a call may fail. */
export type Tolerance = (call: Call, row: Row, trial: Trial) => readonly string[]

/** The calls of the waves `during` and `beside` start within this time. */
const spreadMs = 50
/** The share of the rows that the witness calls beside the caller. */
const besideShare = 0.25

const rowOf = ({ row }: Call) => rows[row] as Row

function belongsTo(row: Row, wave: Wave, random: Random): boolean {
  if (row.waves !== undefined) return row.waves.includes(wave)
  if (wave === 'suspended') return row.suspends === true
  if (wave === 'closing') return row.delaysClose === true
  if (wave === 'aborted') return row.accepts?.includes('signal') ?? true
  if (wave === 'timed') return row.accepts?.includes('timeout') ?? true
  return wave === 'beside' ? random() < besideShare : wave !== 'last'
}

export class Trial {
  readonly deployment: Deployment
  private readonly found = new Set<string>()
  /** The faults that slow nodes would explain. */
  readonly outages = new Set<string>()
  private readonly random: Random
  private readonly tolerance: Tolerance
  private readonly calls: readonly Call[]
  /** The calls that were started in a client that is still alive. */
  private readonly started = new Map<Call, Client>()
  private readonly outcomes = new Map<Call, Outcome>()

  constructor(
    deployment: Deployment,
    names: readonly string[],
    waves: readonly Wave[],
    tolerance: Tolerance,
    random: Random,
  ) {
    this.deployment = deployment
    this.tolerance = tolerance
    this.random = random
    this.calls = [...waves, 'last' as const].flatMap((wave) => {
      const isSpread = wave === 'during' || wave === 'beside'
      const calls = Object.entries(rows).flatMap(([name, row], index) => {
        const delayMs = isSpread ? randomBelow(random, spreadMs) : 0
        const call = { row: name, wave, key: `${wave}-${index}.`, delayMs }
        return belongsTo(row, wave, random) && names.includes(name) ? call : []
      })
      return wave === 'first' || wave === 'last' ? calls : shuffled(calls, random)
    })
  }

  get faults(): string[] {
    return [...this.found, ...(this.deployment.hasHadSlowNode ? [] : this.outages)]
  }

  /** Returns the calls of a wave, and records that this client makes them. */
  assign(wave: Wave, client = this.deployment.caller): Call[] {
    const calls = this.calls.filter((call) => call.wave === wave)
    for (const call of calls) this.started.set(call, client)
    return calls
  }

  private report({ row, wave }: Call, fault: string | undefined, list = this.found): void {
    if (fault !== undefined) list.add(`${row} [${wave}] ${fault}`)
  }

  async prepare(): Promise<void> {
    const { deployment } = this
    await deployment.open(deployment.witness)
    await deployment.witness('prepare', this.calls)
  }

  /** Opens the cluster in the caller, with a wave as its first calls. */
  openWith(wave: Wave): Promise<void> {
    return this.deployment.open(this.deployment.caller, this.assign(wave))
  }

  /** Prepares the data, and brings the wave `suspended` to its halfway points. */
  async suspend(): Promise<void> {
    const { caller } = this.deployment
    await this.prepare()
    await this.deployment.open(caller)
    await caller('suspend', this.assign('suspended'))
  }

  start(wave: Wave, client = this.deployment.caller): Promise<void> {
    return client('start', this.assign(wave, client))
  }

  /** Starts the wave `flying`. The caller runs the command at once, or when some calls have settled. */
  interrupt<R>(command: string, ...given: unknown[]): Promise<R> {
    const calls = this.assign('flying')
    const count = Math.floor(Math.max(0, this.random() - 0.2) * calls.length)
    return this.deployment.caller('interrupt', calls, count, command, ...given)
  }

  /** Makes more calls in both clients while the event unfolds, and waits for all calls. */
  async carryOn(): Promise<void> {
    await Promise.all([this.start('during'), this.start('beside', this.deployment.witness)])
    await this.settle(({ wave }) => wave === 'during')
    await this.deployment.caller('resume')
    await this.settle()
  }

  /** Stops the caller in the middle of its calls. It must be killed next. */
  async freezeCaller(): Promise<void> {
    const outcomes = await this.interrupt<Map<string, Outcome>>('freeze')
    for (const call of this.started.keys()) {
      const outcome = outcomes.get(call.key) as Outcome
      this.record(call, outcome.kind === 'pending' ? { kind: 'unknown' } : outcome)
    }
    this.started.clear()
  }

  private record(call: Call, outcome: Outcome): void {
    this.outcomes.set(call, outcome)
    const row = rowOf(call)
    const codes = this.tolerance(call, row, this)
    const isOutage = judgeOutcome(row, outcome, [...codes, ...slownessCodes(outcome)]) === undefined
    this.report(call, judgeOutcome(row, outcome, codes), isOutage ? this.outages : this.found)
  }

  /** Waits for the selected calls, and judges their outcomes. */
  async settle(selects: (call: Call, row: Row) => boolean = () => true, msMax?: number): Promise<void> {
    for (const client of new Set(this.started.values())) {
      const calls = this.calls.filter(
        (call) => this.started.get(call) === client && selects(call, rowOf(call)),
      )
      const outcomes = await client<Map<string, Outcome>>('settle', calls, msMax)
      for (const call of calls) {
        this.record(call, outcomes.get(call.key) as Outcome)
        this.started.delete(call)
      }
    }
  }

  /** Has the witness run `state` or `reuse` for each call. */
  async audit(step: 'state' | 'reuse', selects: (row: Row) => unknown = () => true): Promise<void> {
    const { witness, settings } = this.deployment
    await this.deployment.open(witness)
    const calls = this.calls.filter((call) => rowOf(call)[step] !== undefined && selects(rowOf(call)))
    const results = await witness<Outcome[]>('audit', step, calls)
    for (const [index, call] of calls.entries()) {
      const row = rowOf(call)
      const { kind, value, message = 'it did not settle' } = results[index] as Outcome
      const outcome = this.outcomes.get(call) ?? { kind: 'unknown' }
      if (kind !== 'done') this.report(call, `made \`${step}\` fail in the witness: ${message}`)
      else if (step === 'state') this.report(call, judgeState(row, outcome, value, settings.emptiesCaches))
    }
  }

  /** Makes the disruptive calls, unless they have been made already. */
  async disrupt(): Promise<void> {
    const { deployment } = this
    for (const call of this.calls) {
      if (call.wave !== 'last' || this.outcomes.has(call)) continue
      await deployment.open(deployment.caller)
      this.started.set(call, deployment.caller)
      await deployment.caller('start', [call])
      await this.settle()
    }
  }

  /** Checks the effects of the selected rows, and that nothing is left behind. */
  async finish(selects?: (row: Row) => unknown): Promise<void> {
    const { deployment } = this
    await this.audit('state', selects)
    await this.audit('reuse', selects)
    await this.collect(deployment.openClients, 'leftovers')
    await deployment.witness('recovered')
    await this.disrupt()
    const clients = deployment.openClients
    await deployment.close()
    await this.collect(clients, 'stray')
    await deployment.leave()
  }

  private async collect(clients: readonly Client[], command: string): Promise<void> {
    for (const client of clients) for (const fault of await client<string[]>(command)) this.found.add(fault)
  }
}
