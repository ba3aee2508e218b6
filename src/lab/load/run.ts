// One run of the load generator, divided into phases. Runs that are compared take turns, so that other load
// on the machine affects all of them alike.
//
//     open:    opens the target and starts the clients
//     prepare: each client connects and writes its share of the keys
//     measure: the clients report every second, in one or more parts
//     finish:  merges the ledgers, and each client reads back a share of the keys
//     close:   deletes the run's keys

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import { allOrStop, Client, type ClientControl, type Prepared } from './client.js'
import { startClientThreads } from './client-pool.js'
import { EventTimers } from './event-timers.js'
import { checkLedgers } from './ledger/check-all.js'
import { wallOffset } from './measured.js'
import { type Metronome, startMetronome } from './metronome.js'
import { checkLoadOptions, type LoadOptions, type RunSettings } from './options.js'
import { type LoadReport, problemsOf } from './report.js'
import type { Target } from './targets/connection.js'
import { openTarget } from './targets/open.js'
import { Totals } from './totals.js'
import { findWorkload, workloadNameOf } from './workload-source.js'

/** A part starts after this delay, so that all clients can start at the same moment. */
const leadMs: Millis = 20

export class LoadRun {
  readonly settings: RunSettings
  readonly target: Target
  private readonly metronome: Metronome | undefined
  private readonly clients: readonly ClientControl[]
  private readonly endClients: () => Promise<void>
  private readonly totals: Totals
  private readonly events: EventTimers
  private prepared: readonly Prepared[] = []
  private evictedBefore = 0
  private evictions = 0
  private offsetBefore = 0
  private isEnded = false

  private constructor(settings: RunSettings, target: Target, metronome: Metronome | undefined) {
    this.settings = settings
    this.target = target
    this.metronome = metronome
    const { clients, end } = startClients(settings, target, metronome)
    this.clients = clients
    this.endClients = end
    this.events = new EventTimers(settings.events, (action) => target.act(action))
    this.totals = new Totals(clients.length, (row, latencies) => {
      target.evictions().then(
        (count) => {
          this.evictions = count
        },
        () => {},
      )
      settings.onRow(row, latencies)
    })
  }

  static async open(options: LoadOptions): Promise<LoadRun> {
    const settings = checkLoadOptions(options)
    // An unknown workload fails before anything is opened.
    if (typeof settings.workload === 'string')
      await findWorkload(settings.workload, settings.client.parameters)
    const target = await openTarget(options.target)
    let metronome: Metronome | undefined
    try {
      await target.checkEvents(settings.events)
      metronome = settings.client.arrivals && (await startMetronome(settings.client))
      return new LoadRun(settings, target, metronome)
    } catch (error) {
      await metronome?.end()
      await target.close()
      throw error
    }
  }

  async prepare(): Promise<void> {
    this.settings.onPhase('write')
    this.prepared = await allOrStop(
      this.clients.map((client) => client.prepare()),
      () => this.end(),
    )
    this.evictedBefore = await this.target.evictions()
    this.offsetBefore = wallOffset()
  }

  /**
   * Measures one part. `fromMs` and `untilMs` are in this run's own time, which excludes the turns of other
   * runs. Does nothing after `end`.
   */
  async measure(fromMs: Millis, untilMs: Millis, warmUpMs: Millis): Promise<void> {
    if (this.isEnded) return
    if (fromMs === 0) this.settings.onPhase('measure')
    const startAt = now() + leadMs + warmUpMs - fromMs
    const part = { startAt, fromMs, untilMs, warmUpMs }
    this.totals.begin(part)
    this.metronome?.start(part)
    this.events.start(part)
    try {
      const results = await allOrStop(
        this.clients.map((client) =>
          client.run(part, async (second, ms, measured) => this.totals.add(second, ms, measured)),
        ),
        () => this.end(),
      )
      for (const result of results) this.totals.addResult(result)
    } finally {
      this.totals.closeAll()
      await this.events.stop()
    }
  }

  /** Stops the preparation or the run early. The report covers the measurements up to that point. */
  end(): void {
    this.isEnded = true
    for (const client of this.clients) client.end()
  }

  async finish(): Promise<LoadReport> {
    this.settings.onPhase('read-back')
    const events = await this.events.finish()
    this.evictions = Math.max(this.evictions, await this.target.evictions().catch(() => 0))
    const evicts = this.prepared.some((each) => each.evicts)
    const check = this.prepared.some(({ stores }) => stores)
      ? await checkLedgers(this.clients, {
          evictions: evicts ? this.evictions - this.evictedBefore : 0,
          wallShiftMs: Math.abs(wallOffset() - this.offsetBefore),
        })
      : undefined
    const { client, workload, sla } = this.settings
    const { seed, clients, inFlight, arrivals, keys } = client
    const report = {
      target: this.target.name,
      workload: workloadNameOf(workload),
      note: this.prepared[0]?.note,
      seed,
      threads: clients,
      inFlight,
      arrivals,
      keys,
      ...this.totals.report(sla),
      events,
      check,
    }
    return { ...report, problems: problemsOf(report) }
  }

  /** Closes the clients and the target. Returns a description of any cleanup problem, or undefined. */
  async close(): Promise<string | undefined> {
    try {
      return this.target.isTemporary ? await this.closeClients() : await this.cleanUp()
    } finally {
      await this.endClients()
      await this.metronome?.end()
      await this.target.close()
    }
  }

  private async closeClients(): Promise<undefined> {
    await Promise.allSettled(this.clients.map((client) => client.close('none')))
  }

  /**
   * One client deletes all keys of the run, and each other client deletes the keys that only it knows. If
   * that client has died, the next one takes over. If all have died, the calling thread does.
   */
  private async cleanUp(): Promise<string | undefined> {
    let isClean = false
    let failure: Error | undefined
    for (const client of this.clients) {
      try {
        await client.close(isClean ? 'own' : 'all')
        isClean = true
      } catch (error) {
        failure = error as Error
      }
    }
    if (failure === undefined) return undefined
    if (!isClean) await this.cleanUpHere().catch(() => {})
    return `keys that start with ${this.target.prefix} may be left on the target: ${failure.message}`
  }

  private async cleanUpHere(): Promise<void> {
    const connection = await this.target.connect(this.prepared[0]?.bucket ?? this.settings.client.bucket)
    try {
      await connection.cleanUp(true)
    } finally {
      await connection.close()
    }
  }
}

function startClients(
  { client: settings, workload }: RunSettings,
  target: Target,
  metronome: Metronome | undefined,
): { clients: readonly ClientControl[]; end(): Promise<void> } {
  const ports = metronome?.ports ?? []
  if (typeof workload === 'string' && target.address !== undefined) {
    return startClientThreads(settings, workload, target.address, ports)
  }
  if (settings.clients > 1) {
    const reason =
      typeof workload === 'string'
        ? 'only the thread that opened a cluster can share it with client threads'
        : 'a workload object runs in the calling thread: give the path of its module to use more threads'
    throw new RingspunError('option-invalid', `threads must be 1: ${reason}`, { option: 'threads' })
  }
  const client = new Client({
    client: 0,
    settings,
    makeWorkload: async (made) => {
      if (typeof workload === 'string') return (await findWorkload(workload, made.parameters)).make(made)
      return 'make' in workload ? workload.make(made) : workload
    },
    connect: (bucket) => target.connect(bucket),
  })
  ports[0]?.on('message', (sentAt: Millis) => client.tick(sentAt))
  return { clients: [client], end: async () => ports[0]?.close() }
}
