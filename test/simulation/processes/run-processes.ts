// Runs one seed of the simulation of processes: the unchanged library in a holder and several application
// processes, which call its public API while faults strike. The processes open the cluster, work under
// faults, and read everything once the cluster has recovered. They then work without faults, read it
// again, and close the cluster.
//
// To add a fault, name it in plan.ts and inject it in nemesis.ts. To add a call or a check, extend a file in
// workloads/. If the library needs more of Node.js, add it to system/environment.ts.

import { createHash } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { seededRandom } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import type { Violation } from '../../../dist/lab/sim/checks.js'
import { countCallConditions } from './call-conditions.js'
import { checkCalls, type Fail } from './check-calls.js'
import { Clients, type Programs } from './clients.js'
import { type Figures, figuresOf } from './compare.js'
import { conditionsOf } from './conditions.js'
import { type Client, describe, History, recoveryMs } from './history.js'
import { knownFaultsOf } from './known-faults.js'
import { idleMs, watchLeftovers } from './leftovers.js'
import { Nemesis } from './nemesis.js'
import { perform } from './perform.js'
import { type Operation, type Phase, type Plan, planOf, type Selection, type WorkloadName } from './plan.js'
import { loadProgram } from './system/load-program.js'
import { System } from './system/system.js'
import { Violations } from './violations.js'
import type { Workload } from './workloads/workload.js'
import { createWorkload } from './workloads/workloads.js'

export interface ProcessesOptions extends Selection {
  /** The real path of the `dist` folder to test. The default is this build. */
  readonly build?: string | undefined
  /** The same for another release, which some of the processes run. */
  readonly previous?: string | undefined
  readonly trace?: boolean | undefined
  /** Another number than 0 runs the same plan with other latencies, and so in another order. */
  readonly schedule?: number | undefined
}

export interface ProcessesOutcome {
  /** The first violation of each check. */
  readonly violations: readonly Violation<string>[]
  /** The names of the known faults that have occurred. Their violations are left out of `violations`. */
  readonly excused: readonly string[]
  /** How often each named condition has occurred. */
  readonly conditions: ReadonlyMap<string, number>
  /** What a comparison of two builds looks at. A run that has stopped early has no figures. */
  readonly figures: Figures
  readonly virtualMs: Millis
  readonly faults: ReadonlyMap<string, number>
  /** The number of calls by outcome. */
  readonly outcomes: Readonly<Record<string, number>>
  /** Covers the time and the thread of every event, and the result of every call, up to the last audit. */
  readonly digest: string
  readonly lines: readonly string[]
}

const ownBuild = fileURLToPath(new URL('../../../dist/', import.meta.url))
/** Longer than any call may take. */
const phaseMsMax: Millis = 140_000
/** `close()` waits this long for calls that make no progress, such as those of a silent tier. */
const closeSilenceMs: Millis = 10_000
/** After `close()`, a process gets this long to release its last handles. */
const exitMs: Millis = 50
const scheduleStride = 1_000_003

/** Only one run at a time can be in progress in a thread. */
export async function runProcesses(seed: number, options: ProcessesOptions = {}): Promise<ProcessesOutcome> {
  const current = await loadProgram(options.build ?? ownBuild, 'current')
  const previous =
    options.previous === undefined ? undefined : await loadProgram(options.previous, 'previous')
  const run = new Run(planOf(seed, options), { current, previous }, options)
  try {
    return await run.complete()
  } finally {
    run.system.close()
  }
}

class Run {
  readonly system: System
  private readonly history: History
  private readonly clients: Clients
  private readonly nemesis: Nemesis
  private readonly workloads: ReadonlyMap<WorkloadName, Workload>
  private readonly lines: string[] = []
  private readonly violations: Violations
  private readonly fail: Fail
  /** The number of operations that are running in live threads. */
  private running = 0

  constructor(
    private readonly plan: Plan,
    private readonly programs: Programs,
    options: ProcessesOptions,
  ) {
    const { trace: isTraced = false, schedule = 0 } = options
    const note = (text: string) => {
      if (isTraced) this.lines.push(`${this.system.now.toFixed(1)} ${text.replaceAll(this.system.dir, '')}`)
    }
    this.system = new System(plan.seed + schedule * scheduleStride, plan.diskMs, note)
    this.history = new History((call) => isTraced && note(describe(call)))
    this.violations = new Violations(knownFaultsOf(options.build), this.history, plan, () => this.system.now)
    this.fail = this.violations.fail
    const context = { plan, history: this.history, fail: this.fail }
    this.workloads = new Map(plan.workloads.map((name) => [name, createWorkload(name, context)]))
    this.clients = new Clients(this.system, plan, programs, this.history, (client) => {
      watchLeftovers(client, this.history, this.fail)
      for (const workload of this.workloads.values()) workload.open?.(client)
    })
    this.nemesis = new Nemesis(this.system, plan, this.history, this.clients)
    note(`cluster ${JSON.stringify(plan.options)}, with disks that take ${plan.diskMs} ms`)
    if (plan.habits.length > 0) note(`habits: ${plan.habits.join(', ')}`)
    for (const [name, { settings }] of this.workloads) note(`${name} ${JSON.stringify(settings)}`)
  }

  async complete(): Promise<ProcessesOutcome> {
    const { system, history, plan, fail } = this
    const isComplete = await this.runPhases()
    const digest = this.digest()
    if (isComplete) await this.closeAll()
    for (const crash of system.crashes) fail('an error is uncaught', crash)
    if (system.crashes.length === 0) checkCalls(history, plan, fail)
    for (const { from, until, text } of this.clients.failedOpens)
      if (history.during(from, until).every(({ isMild }) => isMild)) fail('the cluster does not open', text)
    if (isComplete) for (const workload of this.workloads.values()) workload.check()
    const outcomes: Record<string, number> = { ok: 0, refused: 0, indeterminate: 0, open: 0 }
    for (const { outcome } of history.calls) outcomes[outcome] = (outcomes[outcome] ?? 0) + 1
    const { lines, nemesis } = this
    for (const [name, { check, text }] of this.violations.excused)
      system.note(`KNOWN ${name} ${check}: ${text}`)
    const [violations, excused] = [this.violations.unexplained, [...this.violations.excused.keys()]]
    system.note(`digest ${digest}`)
    countCallConditions(history)
    const conditions = conditionsOf(history)
    const figures = isComplete ? figuresOf(history) : new Map()
    return {
      violations,
      excused,
      conditions,
      figures,
      lines,
      outcomes,
      digest,
      faults: nemesis.counts,
      virtualMs: system.now,
    }
  }

  private digest(): string {
    const hash = createHash('sha256').update(String(this.system.eventHash))
    for (const { outcome, end, found } of this.history.calls) hash.update(`${outcome} ${end} ${found}`)
    return hash.digest('hex').slice(0, 16)
  }

  /** Lets every process idle, close the cluster and exit, which triggers the checks of leftovers.ts. */
  private async closeAll(): Promise<void> {
    const { system, history } = this
    const clients = this.clients.slots.filter((client) => client !== undefined)
    await system.runUntil(() => false, idleMs)
    // The first client may own the nodes to which the others are attached.
    for (const client of clients.reverse()) {
      client.leftAt = system.now
      const isInTier = history.tierCalls.some((call) => call.client === client && call.until > system.now)
      const request = {
        space: 'cluster',
        name: 'close',
        key: '',
        extraMs: isInTier ? closeSilenceMs : undefined,
      }
      this.launch(client, async () => {
        await history.record(client, request, () => client.cluster.close())
        await client.thread.sleep(exitMs)
        client.thread.exit()
      })
      if (!(await this.until('a call never settles', () => this.running === 0))) return
    }
  }

  /** Returns whether the run has reached its end. */
  private async runPhases(): Promise<boolean> {
    const { plan, clients, nemesis } = this
    for (const slot of plan.clients.keys()) clients.start(slot)
    await this.until('the cluster does not open', () => clients.areAllOpen || clients.failedOpens.length > 0)
    if (!clients.areAllOpen) return false
    nemesis.start()
    if (this.programs.previous !== undefined) nemesis.watchUpgrades()
    if (!(await this.work('storm')) || !(await this.audit())) return false
    return (await this.work('aftermath')) && this.audit()
  }

  /** Waits for the cluster to recover, and lets every process read its state. */
  private async audit(): Promise<boolean> {
    const hasRecovered = () => this.system.now > this.nemesis.endsAt + recoveryMs
    if (!(await this.until('the cluster does not recover', hasRecovered))) return false
    for (const [slot, client] of this.clients.slots.entries())
      for (const workload of this.workloads.values())
        this.launch(client, (open) => workload.audit(open, slot === 0))
    return this.until('a call never settles', () => this.running === 0)
  }

  private async until(check: string, isDone: () => boolean): Promise<boolean> {
    const { system, history } = this
    await system.runUntil(isDone, phaseMsMax)
    if (system.crashes.length > 0) return false
    if (isDone()) return true
    const open = history.calls.find(({ outcome, client }) => outcome === 'open' && !client.thread.isDead)
    const fault = history.disturbances.find(({ until }) => until > system.now)
    this.fail(check, open ?? `${fault?.kind ?? 'the phase'} has not ended after ${phaseMsMax} ms`)
    return false
  }

  /** Performs the operations of one phase of the plan, and waits for them. */
  private work(phase: Phase): Promise<boolean> {
    const { system, plan, history } = this
    const operations = plan.operations.filter((operation) => operation.phase === phase)
    let waiting = operations.length
    const start = (operation: Operation) => {
      waiting--
      const workload = this.workloads.get(operation.workload) as Workload
      const random = seededRandom(plan.seed, 1_000 + operation.index)
      const context = { plan, history, workload, random }
      this.launch(this.clients.slots[operation.client], (client) => perform(operation, client, context))
    }
    for (const operation of operations) system.timeline.schedule(operation.at, () => start(operation))
    return this.until('a call never settles', () => waiting === 0 && this.running === 0)
  }

  private launch(client: Client | undefined, work: (client: Client) => Promise<void>): void {
    if (client === undefined) return
    const { thread } = client
    const end = () => thread.atExit.delete(end) && this.running--
    this.running++
    thread.atExit.add(end)
    thread.post(0, () => void work(client).then(end))
  }
}
