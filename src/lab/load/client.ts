// One client of the load generator, which runs in its own thread or in the calling thread. It writes its
// share of the initial keys, runs the workload, and verifies its share of the ledger. Functions cannot be
// sent to another thread, so a client's task is plain data.

import { RingspunError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import { retry } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import type { BucketProperties } from '../../client/api.js'
import { now, threadClock } from '../../runtime/threads/clock.js'
import type { Schedule } from './arrivals.js'
import { ClientLoop, type PartResult, type ReportSecond } from './client-loop.js'
import { type Fault, findFaults, findUncontained } from './ledger/check.js'
import { Ledger, type LedgerReport, Marker } from './ledger/ledger.js'
import { WakeUps } from './metronome.js'
import { type ClientSettings, type Part, randomOf, scheduleOf, shareRandomOf } from './options.js'
import { Performer, type Slot } from './perform.js'
import type { Connection } from './targets/connection.js'
import { asWorkloadError, type Workload, type WorkloadSettings, workloadError } from './workload.js'

/** The properties of the target that the client found during preparation. */
export interface Prepared {
  readonly stores: boolean
  readonly evicts: boolean
  /** The properties of the bucket that holds the run's keys. */
  readonly bucket: Partial<BucketProperties>
  /** The workload's note to the user. */
  readonly note: string | undefined
}

/**
 * Which keys a client deletes when it closes: all keys of the run, only the keys that no other client knows,
 * or none.
 */
type CleanupScope = 'all' | 'own' | 'none'

/**
 * Controls a client through the phases of a run, in the order listed. The calls may come from another thread.
 */
export interface ClientControl {
  /** Connects to the target and writes the initial entries. */
  prepare(): Promise<Prepared>
  run(part: Part, reportSecond: ReportSecond): Promise<PartResult>
  /** Stops the preparation or the run early. */
  end(): void
  ledger(): Promise<LedgerReport>
  /**
   * Reads back a share of the keys. With `settles`, a write may be hidden temporarily, so failed checks are
   * retried.
   */
  check(share: LedgerReport, settles: boolean): Promise<readonly Fault[]>
  close(cleaning: CleanupScope): Promise<void>
}

interface ClientParts {
  readonly client: number
  readonly settings: ClientSettings
  readonly makeWorkload: (settings: WorkloadSettings) => Workload | Promise<Workload>
  readonly connect: (bucket: Partial<BucketProperties>) => Promise<Connection>
}

const initialWritesInFlight = 64

export class Client implements ClientControl {
  private readonly parts: ClientParts
  private workload!: Workload
  private connection!: Connection
  private performer!: Performer
  private ledger_!: Ledger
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
    const bucket = { ...this.workload.bucket, ...settings.bucket }
    this.connection = await connect(bucket)
    const isMerging = this.workload.contains !== undefined
    this.ledger_ = new Ledger(isMerging, this.connection.keepsSiblings)
    this.performer = new Performer(this.connection, new Marker(client, this.isMarked), this.ledger_)
    this.schedule = scheduleOf(settings, client)
    if (settings.latenciesFrom === 'release') this.wakeUps = new WakeUps()
    this.shareRandom = shareRandomOf(settings, client)
    if (this.workload.initial !== undefined) {
      await allOrStop(
        Array.from({ length: initialWritesInFlight }, (_, at) => this.writeInitial(at)),
        () => this.end(),
      )
    }
    const { stores, evicts } = this.connection
    return { stores, evicts, bucket, note: this.workload.note }
  }

  /** Writes every 64th entry of this client's share, starting with entry `first`. */
  private async writeInitial(first: number): Promise<void> {
    const { client, settings } = this.parts
    const step = settings.clients * initialWritesInFlight
    const slot: Slot = {
      operation: { type: 'scan', entries: 0 },
      began: 0,
      hasWritten: false,
      mark: 0,
      ttl: undefined,
    }
    for (let index = first * settings.clients + client; index < settings.keys; index += step) {
      if (this.isEnding) return
      const entry = this.workload.initial?.(index)
      if (entry === undefined) return
      slot.operation = { type: 'put', ...entry }
      await this.put(slot)
    }
  }

  /**
   * Writes one initial entry. It retries, because a busy target may refuse some writes of a large initial
   * load.
   */
  private async put(slot: Slot): Promise<void> {
    let tries = 0
    // The target may be any store, so its errors do not say whether they are temporary.
    const isRetryable = () => !this.isEnding && ++tries < triesMax
    const attempt = async () => {
      slot.began = now()
      try {
        await this.performer.perform(slot)
        this.performer.succeeded(slot, now())
      } catch (error) {
        this.performer.failed(slot, error)
        throw error
      }
    }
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
    const { inFlight, durationMs } = this.parts.settings
    const { workload, performer, schedule } = this
    this.loop = new ClientLoop({
      workload,
      isChecked: this.connection.stores,
      performer,
      inFlight,
      schedule,
      wakeUps: this.wakeUps,
      random: this.shareRandom,
      durationMs,
      part,
      reportSecond,
    })
    const { loop } = this
    return this.isEnding ? { micros: 0, unsent: 0 } : withWorkloadErrors(() => loop.run())
  }

  /**
   * Sends the operations of an open loop that are due. `sentAt` is the time at which the metronome sent the
   * wake-up.
   */
  tick(sentAt: Millis): void {
    this.wakeUps?.note(sentAt)
    this.loop?.tick()
  }

  end(): void {
    this.isEnding = true
    this.loop?.end()
  }

  async ledger(): Promise<LedgerReport> {
    return this.ledger_.report()
  }

  async check(share: LedgerReport, settles: boolean): Promise<readonly Fault[]> {
    if (!this.connection.stores) return []
    const { connection, workload } = this
    const isMerging = workload.contains !== undefined
    const faults =
      isMerging && connection.keepsSiblings ? [] : await findFaults(connection, share, this.isMarked, settles)
    if (!isMerging) return faults
    const { kept } = this.ledger_
    const uncontained = await findUncontained(
      connection,
      workload,
      kept,
      share.deletes,
      settles && connection.keepsSiblings,
    )
    if (connection.keepsSiblings) return uncontained
    // A last-write-wins target is allowed to drop concurrent writes. The unreadable keys are already in
    // `faults`.
    const read = uncontained.filter(({ kind }) => kind !== 'unreadable')
    return [...faults, ...read.map((fault) => ({ ...fault, kind: 'overwritten' as const }))]
  }

  private get isMarked(): boolean {
    const { marks, contains } = this.workload
    return marks === true && contains === undefined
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
