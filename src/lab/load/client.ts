// One client of the load generator, which runs in its own thread or in the calling thread. It writes its
// share of the initial keys, runs the workload, and verifies its share of the ledger. Functions cannot be
// sent to another thread, so a client's task is plain data.

import { RingspunError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import { retry } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import type { BucketProperties } from '../../client/api.js'
import { threadClock } from '../../runtime/threads/clock.js'
import type { Schedule } from './arrivals.js'
import { ClientLoop, type PartResult, type Quota, type ReportSecond } from './client-loop.js'
import type { IntervalRecorder } from './histogram-log.js'
import { type Findings, readBack } from './ledger/check.js'
import { KeyTable, type LedgerMemory } from './ledger/key-table.js'
import { Ledger } from './ledger/ledger.js'
import { Marker } from './ledger/marks.js'
import { WriteSample } from './ledger/write-sample.js'
import { WakeUps } from './metronome.js'
import { type ClientSettings, type Part, randomOf, scheduleOf, shareRandomOf } from './options.js'
import { performOnce, type Session } from './perform.js'
import { Steps } from './steps.js'
import { type Connection, failureOf, type Guarantees } from './targets/connection.js'
import {
  type AnyWorkload,
  asWorkloadError,
  isWorkloadFailure,
  type Operation,
  type WorkloadSettings,
  workloadError,
} from './workload.js'

/** The properties of the target that the client found during preparation. */
export interface Prepared {
  readonly stores: boolean
  readonly guarantees: Guarantees
  readonly isCache: boolean
  /** The actual properties of the bucket, if the target reports them. */
  readonly properties: BucketProperties | undefined
  /** The requested properties of the bucket that holds the run's keys. */
  readonly bucket: Partial<BucketProperties>
  /** The workload's note to the user. */
  readonly note: string | undefined
}

/** Which keys a client deletes on closing: all the run's keys, only those no other client knows, or none. */
type CleanupScope = 'all' | 'own' | 'none'

/** Drives a client through the phases of a run, in the order listed. Calls may come from another thread. */
export interface ClientControl {
  /** Connects to the target and writes the initial entries. */
  prepare(): Promise<Prepared>
  run(part: Part, reportSecond: ReportSecond): Promise<PartResult>
  /** Stops the preparation or the run early. */
  end(): void
  /** Reads back a share of the keys. Call it only for a verified run, and after all clients have stopped. */
  check(hasEvicted: boolean): Promise<Findings>
  close(cleaning: CleanupScope): Promise<void>
}

interface ClientParts {
  readonly client: number
  readonly settings: ClientSettings
  readonly makeWorkload: (settings: WorkloadSettings) => AnyWorkload | Promise<AnyWorkload>
  /** Undefined if the run is not verified. */
  readonly memory: LedgerMemory | undefined
  readonly connect: (bucket: Partial<BucketProperties>) => Promise<Connection>
}

const initialWritesInFlight = 64

export class Client implements ClientControl {
  private readonly parts: ClientParts
  private workload!: AnyWorkload
  private connection!: Connection
  private session!: Session
  private quota!: Quota
  private recorder: IntervalRecorder | undefined
  private schedule: Schedule | undefined
  private shareRandom!: Random
  private wakeUps: WakeUps | undefined
  private loop: ClientLoop | undefined
  private isEnding = false

  constructor(parts: ClientParts) {
    this.parts = parts
  }

  prepare(): Promise<Prepared> {
    return withWorkloadErrors(() => this.prepareKeys())
  }

  private async prepareKeys(): Promise<Prepared> {
    const { client, settings, makeWorkload, connect } = this.parts
    const { keys, clients, parameters } = settings
    const random = randomOf(settings, client)
    this.workload = await makeWorkload({ random, keys, client, clients, parameters })
    if (typeof this.workload?.draw !== 'function') {
      throw workloadError('make must return an object with a draw function')
    }
    this.quota = { total: this.operationsMax(), used: 0 }
    const bucket = { ...this.workload.bucket, ...settings.bucket }
    this.connection = await connect(bucket)
    if (settings.templates.length > 0 && this.connection.command === undefined) {
      const reason = 'commands need a server with the Redis protocol: use a redis:// target'
      throw new RingspunError('option-invalid', reason, { option: 'commands' })
    }
    this.session = this.newSession()
    if (settings.logsHistograms) this.recorder = new (await import('./histogram-log.js')).IntervalRecorder()
    this.schedule = scheduleOf(settings, client)
    if (settings.latenciesFrom === 'release') this.wakeUps = new WakeUps()
    this.shareRandom = shareRandomOf(settings, client)
    if (this.workload.initial !== undefined) {
      await allOrStop(
        Array.from({ length: initialWritesInFlight }, (_, at) => this.writeInitial(at)),
        () => this.end(),
      )
    }
    const { stores, guarantees, properties } = this.connection
    const { note, isCache = false } = this.workload
    return { stores, guarantees, properties, isCache, bucket, note }
  }

  private newSession(): Session {
    const { connection } = this
    const { client, settings, memory } = this.parts
    if (memory === undefined || !connection.stores)
      return { connection, ledger: undefined, sample: undefined }
    const isMerging = this.workload.contains !== undefined
    const marker = new Marker(client, settings.clients, this.workload.marks === true && !isMerging)
    const ledger = new Ledger(new KeyTable(memory, settings.clients > 1), marker, connection.guarantees)
    return { connection, ledger, sample: isMerging ? new WriteSample() : undefined }
  }

  /** Returns this client's share of the requests. A trace may be too short to give every client one. */
  private operationsMax(): number {
    const { requests = Number.POSITIVE_INFINITY, isOnePass, clients } = this.parts.settings
    const { length } = this.workload
    const share = Math.max(0, Math.ceil((requests - this.parts.client) / clients))
    if (!isOnePass) return length === 0 ? 0 : share
    if (length !== undefined) return Math.min(length, share)
    const reason = 'one pass needs a workload with a trace, such as cache:trace=requests.csv'
    throw new RingspunError('option-invalid', reason, { option: 'onePass' })
  }

  /** Writes every 64th entry of this client's share, starting with entry `first`. */
  private async writeInitial(first: number): Promise<void> {
    const { client, settings } = this.parts
    const step = settings.clients * initialWritesInFlight
    for (let index = first * settings.clients + client; index < settings.keys; index += step) {
      if (this.isEnding) return
      const entry = this.workload.initial?.(index)
      if (entry === undefined) return
      await this.put({ type: 'put', ...entry })
    }
  }

  /** Writes one initial entry, with retries: a busy target may refuse some writes of a large initial load. */
  private async put(operation: Operation): Promise<void> {
    let tries = 0
    // The target may be any store, so its errors do not say whether they are temporary.
    const isRetryable = (error: unknown) =>
      !this.isEnding && !isWorkloadFailure(failureOf(error).code) && ++tries < triesMax
    const attempt = () => performOnce(this.session, operation)
    try {
      await retry(threadClock, { deadline: Number.POSITIVE_INFINITY, pauseMsMax: 125, isRetryable }, attempt)
    } catch (error) {
      if (this.isEnding) return
      if (error instanceof RingspunError) throw error
      const reason = `cannot write the initial keys to the target: ${(error as Error).message}`
      throw new RingspunError('load-failed', reason, {}, error)
    }
  }

  async run(part: Part, reportSecond: ReportSecond): Promise<PartResult> {
    const { inFlight, durationMs, hasDuration, arrivals } = this.parts.settings
    const { workload, session, quota, recorder, schedule } = this
    this.loop = new ClientLoop({
      workload,
      session,
      quota,
      recorder,
      steps: Steps.of(arrivals, durationMs),
      hasDuration,
      // Otherwise, the warm-up could leave more operations in flight than the run may have in all.
      inFlight: Math.min(inFlight, Math.max(1, quota.total)),
      schedule,
      wakeUps: this.wakeUps,
      random: this.shareRandom,
      durationMs,
      part,
      reportSecond,
    })
    const { loop } = this
    if (this.isEnding) return { micros: 0, unsent: 0, queued: 0, steps: [], lastSecond: -1, isFinished: true }
    return withWorkloadErrors(() => loop.run())
  }

  /** Sends the open-loop operations that are due. `sentAt` is when the metronome sent the wake-up. */
  tick(sentAt: Millis): void {
    this.wakeUps?.note(sentAt)
    this.loop?.tick()
  }

  end(): void {
    this.isEnding = true
    this.loop?.end()
  }

  check(hasEvicted: boolean): Promise<Findings> {
    const { connection, ledger, sample } = this.session
    const { workload } = this
    return readBack({
      connection,
      ledger: ledger as Ledger,
      workload,
      sample: sample?.writes ?? [],
      hasEvicted,
    })
  }

  async close(cleaning: CleanupScope): Promise<void> {
    try {
      if (cleaning !== 'none') await this.connection?.cleanUp(cleaning === 'all')
    } finally {
      await this.connection?.close()
    }
  }
}

const triesMax = 20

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
