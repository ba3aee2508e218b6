// One client of the load generator, which runs in its own thread or process, or in the calling thread. It
// writes its share of the initial keys, runs the workload, and verifies its share of the ledger. Functions
// cannot be sent to another thread, so a client's task is plain data.

import type { Random } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import type { BucketProperties } from '../../client/api/api.js'
import type { Schedule } from './arrivals.js'
import {
  ClientLoop,
  type LoopSettings,
  type PartResult,
  type Quota,
  type ReportSecond,
} from './client-loop.js'
import {
  type ClientSettings,
  type Part,
  randomOf,
  scheduleOf,
  shareRandomOf,
  warmUpScheduleOf,
} from './client-settings.js'
import { CustomRun, type Tally } from './custom-run.js'
import type { Calls } from './custom-workload.js'
import { EventPhases, type Recovery } from './event-phases.js'
import { overrideProperties } from './explicit-settings.js'
import type { IntervalRecorder } from './histogram-log.js'
import { InitialKeys, initialInFlight } from './initial-keys.js'
import type { KeptKeys } from './kept-keys.js'
import { confirmKeys, type Findings, readBack } from './ledger/check.js'
import { createLedgerMemory, KeyTable, type LedgerMemory } from './ledger/key-table.js'
import { Ledger } from './ledger/ledger.js'
import { Marker } from './ledger/marks.js'
import { WriteSample } from './ledger/write-sample.js'
import { type Measured, newHistogram, type Samples } from './measured.js'
import { WakeUps } from './metronome.js'
import { optionError } from './option-error.js'
import { OutageMeter } from './outages.js'
import type { Session } from './perform.js'
import type { Invariant } from './report.js'
import { Steps } from './steps.js'
import type { Connection } from './targets/connection.js'
import { ThrowawayKeys, throwawayKeysMax } from './throwaway-keys.js'
import { makeWarmUpWorkload, type WarmUpWorkload } from './warm-up-workload.js'
import { type AnyWorkload, asWorkloadError, type WorkloadSettings, workloadError } from './workload.js'

/** The properties of the target that the client found during preparation. */
export interface Prepared extends Pick<Connection, 'stores' | 'guarantees'> {
  readonly isCache: boolean
  readonly hasInitialKeys: boolean
  /** The actual properties of the bucket, if the target reports them. */
  readonly properties: Connection['properties']
  /** The requested properties of the bucket that holds the run's keys. */
  readonly bucket: Partial<BucketProperties>
  /** The workload's note to the user. */
  readonly note: string | undefined
  /** The types of the operations that the client will draw, if the workload declares them. */
  readonly types: readonly string[] | undefined
  /** The mean size of a key with its value. Undefined if the run adds an unknown number of keys. */
  readonly entryBytes: number | undefined
}

/** Which keys a client deletes on closing: all the run's keys, only those no other client knows, or none. */
export type CleanupScope = 'all' | 'own' | 'none'

/** Drives a client through the phases of a run, in the order listed. Calls may come from another thread. */
export interface ClientControl {
  /** Creates the workload and connects to the target, but writes no key. */
  prepare(): Promise<Prepared>
  /** Writes the initial entries, reads those of an earlier run, or opens and sets up a custom workload. */
  preload(): Promise<KeptKeys>
  /** Reads the written keys once. Call it only for a verified run. */
  confirm(): Promise<void>
  /** Prepares the default warm-up. `source` is the name or path of the run's workload, if it has one. */
  startWarmUp(source: string | undefined): Promise<void>
  /** Deletes the keys of the default warm-up. Call it after all clients have run their parts of it. */
  endWarmUp(): Promise<void>
  run(part: Part, reportSecond: ReportSecond): Promise<PartResult>
  /** Ends the phase of an event while `run` is in progress. */
  recover(recovery: Recovery): void
  /** Stops the preparation or the run early. */
  end(): void
  /** Reads back a share of the keys. Call it only for a verified run, and after all clients have stopped. */
  check(hasEvicted: boolean, isTargetGone: boolean): Promise<Findings>
  /** Returns the results of a custom workload's calls. Call it, like `runChecks`, after `run` has ended. */
  tally(): Promise<Tally>
  runChecks(calls: Calls): Promise<Invariant[]>
  close(cleaning: CleanupScope): Promise<void>
}

export interface ClientParts {
  readonly client: number
  readonly settings: ClientSettings
  readonly makeWorkload: (settings: WorkloadSettings) => AnyWorkload | Promise<AnyWorkload>
  /** Undefined if values need neither verification nor marks. */
  readonly memory: LedgerMemory | undefined
  readonly connect: (bucket: Partial<BucketProperties>) => Promise<Connection>
  /** Creates the recorders of latencies, which are histograms by default. */
  readonly newSamples?: () => Samples
}

/** A substitute workload may be heavier than the run's, and must not overload the target in an open loop. */
const warmUpInFlightMax = 64

export class Client implements ClientControl {
  private workload!: AnyWorkload
  private connection!: Connection
  private session!: Session
  private quota!: Quota
  private initial!: InitialKeys
  private recorder: IntervalRecorder | undefined
  private schedule: Schedule | undefined
  private shareRandom!: Random
  private wakeUps: WakeUps | undefined
  private loop: ClientLoop | undefined
  private phases: EventPhases<Samples> | undefined
  private readonly spares: Measured<Samples>[] = []
  private warmUp: (WarmUpWorkload & { readonly session: Session }) | undefined
  private isEnding = false

  constructor(private readonly parts: ClientParts) {}

  prepare(): Promise<Prepared> {
    return withWorkloadErrors(() => this.open())
  }

  private async open(): Promise<Prepared> {
    const { client, settings, makeWorkload, connect } = this.parts
    const { keys, clients, parameters, requests } = settings
    const random = randomOf(settings, client)
    this.workload = await makeWorkload({ random, keys, client, clients, parameters, requests })
    if (typeof this.workload?.draw !== 'function') {
      throw workloadError('make must return an object with a draw function')
    }
    this.quota = { total: this.operationsMax(), used: 0 }
    const bucket = overrideProperties(this.workload.bucket, settings.bucket)
    this.connection = await connect(bucket)
    if (settings.templates.length > 0 && this.connection.command === undefined) {
      throw optionError('commands', 'commands need a server with the Redis protocol: use a redis:// target')
    }
    this.session = this.newSession(this.connection, this.workload, this.parts.memory)
    if (settings.logsHistograms) this.recorder = new (await import('./histogram-log.js')).IntervalRecorder()
    this.schedule = scheduleOf(settings, client)
    if (settings.latenciesFrom === 'release') this.wakeUps = new WakeUps()
    this.shareRandom = shareRandomOf(settings, client)
    this.initial = new InitialKeys(this.workload, settings, client, this.session)
    // A custom workload chooses its own buckets, of which the generator knows nothing.
    const isCustom = this.workload instanceof CustomRun
    const { guarantees } = this.connection
    const stores = this.connection.stores && !isCustom
    const properties = isCustom ? undefined : this.connection.properties
    const { note, operationTypes: types, grows, isCache = false } = this.workload
    this.phases = EventPhases.of(settings.eventTimes, this.parts.newSamples ?? newHistogram, types)
    const entryBytes = grows ? undefined : this.initial.entryBytes
    const hasInitialKeys = this.workload.initial !== undefined
    return { stores, guarantees, properties, isCache, hasInitialKeys, bucket, note, types, entryBytes }
  }

  async preload(): Promise<KeptKeys> {
    const { workload, connection } = this
    if (workload instanceof CustomRun) await withWorkloadErrors(() => workload.open(connection.cluster))
    const loads = Array.from({ length: initialInFlight }, () => this.initial.load(() => this.isEnding))
    await withWorkloadErrors(() => allOrStop(loads, () => this.end()))
    return this.initial.kept
  }

  confirm(): Promise<void> {
    return confirmKeys(this.connection, this.session.ledger as Ledger)
  }

  async startWarmUp(source: string | undefined): Promise<void> {
    const { client, settings, memory } = this.parts
    const { connection } = this
    if (this.workload instanceof CustomRun) {
      const { warmUp: workload } = this.workload
      this.warmUp = {
        workload,
        keys: 0,
        writes: false,
        session: this.newSession(connection, workload, undefined),
      }
      return
    }
    const warmUp = await makeWarmUpWorkload({ source, workload: this.workload, connection, settings, client })
    const { workload, keys, writes } = warmUp
    // This ledger only gets its code compiled. Its findings are meaningless, because keys share their names.
    const ownMemory = memory && createLedgerMemory(keys, throwawayKeysMax)
    const session = this.newSession(new ThrowawayKeys(connection), workload, ownMemory)
    this.warmUp = { ...warmUp, session }
    if (!writes) return
    const initial = new InitialKeys(workload, { ...settings, keys, reuse: false }, client, session)
    // If the target refuses writes, the measured run reports it.
    await Promise.allSettled(Array.from({ length: initialInFlight }, () => initial.load(() => this.isEnding)))
  }

  async endWarmUp(): Promise<void> {
    if (this.warmUp?.writes) await this.warmUp.session.connection.cleanUp(false)
    this.warmUp = undefined
  }

  private newSession(
    connection: Connection,
    workload: AnyWorkload,
    memory: LedgerMemory | undefined,
  ): Session {
    const { client, settings } = this.parts
    const meter = new OutageMeter(connection)
    if (memory === undefined || !connection.stores)
      return { connection, meter, ledger: undefined, sample: undefined }
    const isMerging = workload.contains !== undefined
    const marker = new Marker(
      settings.firstMark + client,
      settings.clients,
      workload.marks === true && !isMerging,
    )
    const table = new KeyTable(memory, settings.clients > 1)
    const ledger = new Ledger(table, marker, connection.guarantees, settings.hasOwnPrefix)
    return { connection, meter, ledger, sample: isMerging ? new WriteSample() : undefined }
  }

  /** Returns this client's share of the requests. A trace may be too short to give every client one. */
  private operationsMax(): number {
    const { requests = Number.POSITIVE_INFINITY, isOnePass, clients } = this.parts.settings
    const { length } = this.workload
    const share =
      this.workload.requestShare ?? Math.max(0, Math.ceil((requests - this.parts.client) / clients))
    if (!isOnePass) return length === 0 ? 0 : share
    if (length !== undefined) return Math.min(length, share)
    throw optionError('onePass', 'one pass needs a workload with a trace, such as cache:trace=requests.csv')
  }

  async run(part: Part, reportSecond: ReportSecond): Promise<PartResult> {
    const { inFlight, durationMs, hasDuration, arrivals, plannedFaults } = this.parts.settings
    const { workload, session, quota, recorder, schedule } = this
    const { newSamples = newHistogram } = this.parts
    this.loop = new ClientLoop({
      workload,
      session,
      quota,
      recorder,
      steps: Steps.of(arrivals, durationMs, newSamples),
      phases: this.warmUp === undefined ? this.phases : undefined,
      newSamples,
      spares: this.spares,
      hasDuration,
      // Otherwise, the warm-up could leave more operations in flight than the run may have in all.
      inFlight: Math.min(inFlight, Math.max(1, quota.total)),
      schedule,
      wakeUps: this.wakeUps,
      random: this.shareRandom,
      durationMs,
      plannedFaults,
      part,
      reportSecond,
      ...this.warmUpOverrides(),
    })
    const { loop } = this
    const { outages } = session.meter
    if (!this.isEnding) return withWorkloadErrors(() => loop.run())
    const counts = { micros: 0, unsent: 0, queued: 0, suspendedMs: 0, steps: [], phases: [] }
    return { ...counts, outages, lastSecond: -1, isFinished: true, isTargetGone: false }
  }

  /** During the default warm-up, replaces all the state that a loop would otherwise advance. */
  private warmUpOverrides(): Partial<LoopSettings> {
    if (this.warmUp === undefined) return {}
    const { settings, client } = this.parts
    const { inFlight, arrivals } = settings
    return {
      workload: this.warmUp.workload,
      session: this.warmUp.session,
      quota: { total: Number.POSITIVE_INFINITY, used: 0 },
      inFlight: arrivals === undefined ? inFlight : Math.min(inFlight, warmUpInFlightMax),
      schedule: warmUpScheduleOf(settings, client),
      random: shareRandomOf(settings, client),
    }
  }

  /** Sends the open-loop operations that are due. `sentAt` is when the metronome sent the wake-up. */
  tick(sentAt: Millis): void {
    this.wakeUps?.note(sentAt)
    this.loop?.tick()
  }

  recover(recovery: Recovery): void {
    this.phases?.recover(recovery)
  }

  end(): void {
    this.isEnding = true
    this.loop?.end()
    if (this.workload instanceof CustomRun) this.workload.end()
  }

  check(hasEvicted: boolean, isTargetGone: boolean): Promise<Findings> {
    const { connection, ledger, sample } = this.session
    const { workload } = this
    return readBack({
      connection,
      ledger: ledger as Ledger,
      workload,
      sample: sample?.writes ?? [],
      hasEvicted,
      isTargetGone,
    })
  }

  async tally(): Promise<Tally> {
    return (this.workload as CustomRun).tally
  }

  runChecks(calls: Calls): Promise<Invariant[]> {
    return (this.workload as CustomRun).runChecks(calls)
  }

  async close(cleaning: CleanupScope): Promise<void> {
    try {
      if (cleaning !== 'none') await this.connection?.cleanUp(cleaning === 'all')
    } finally {
      await this.connection?.close()
    }
  }
}

/** Runs `work`, and attributes any error that is not a RingspunError to the workload's code. */
async function withWorkloadErrors<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw asWorkloadError(error)
  }
}

// Waits for all concurrent tasks. If one fails, this calls `end` to stop the others and still waits for them,
// so none of them writes afterwards.

export async function allOrStop<T>(parts: readonly Promise<T>[], end: () => void): Promise<T[]> {
  for (const part of parts) part.catch(end)
  await Promise.allSettled(parts)
  return Promise.all(parts)
}
