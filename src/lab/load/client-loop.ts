// The main loop of one client thread. It draws operations from the workload, sends them, and measures their
// latencies.
//
// A closed loop keeps a fixed number of operations in flight. An open loop sends each operation when it is
// due and measures its latency from that time, so the latency includes any wait behind a slow target (no
// coordinated omission).
//
// Invariant: the order of the operations depends only on the seed, unless the workload reacts to responses or
// to the time.

import type { RecordableHistogram } from 'node:perf_hooks'
import type { Random } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import { clearTimeout, now, setImmediate, setTimeout } from '../../runtime/threads/clock.js'
import type { Schedule } from './arrivals.js'
import {
  type Kind,
  type Measured,
  newHistogram,
  newMeasured,
  noteWrong,
  recordMillis,
  resetMeasured,
  threadMicros,
} from './measured.js'
import type { WakeUps } from './metronome.js'
import type { Part } from './options.js'
import { foundBy, type OperationResult, type Performer, type Slot } from './perform.js'
import type { Moment, Operation, Workload } from './workload.js'

/**
 * The loop yields to the event loop after this many operations, because the target may complete all of them
 * synchronously.
 */
const turnOperationsMax = 512

/** How long after the end of the run an open loop keeps sending overdue operations. */
const lateMsMax: Millis = 1_000

/**
 * Receives the measurements of the second that starts `second` seconds into the run. Resolves when `measured`
 * may be reused.
 */
export type ReportSecond = (second: number, ms: Millis, measured: Measured) => Promise<void>

interface LoopSettings {
  readonly workload: Workload
  /** False if the target stores nothing, in which case its responses are not checked. */
  readonly isChecked: boolean
  readonly performer: Performer
  /** The maximum number of operations in flight. */
  readonly inFlight: number
  /** The arrival times of an open loop. Undefined for a closed loop. */
  readonly schedule: Schedule | undefined
  /** Set if latencies are measured from the time at which the metronome released a request. */
  readonly wakeUps: WakeUps | undefined
  /** Decides which arrivals are sent, if the workload asks for only a fraction of the rate. */
  readonly random: Random
  /** The duration of the whole run. */
  readonly durationMs: Millis
  readonly part: Part
  readonly reportSecond: ReportSecond
}

export interface PartResult {
  /** The CPU time of this thread in microseconds, or NaN if the system does not report it. */
  readonly micros: number
  /** The number of operations that were due but never sent, because too many others were still in flight. */
  readonly unsent: number
}

interface OpenSlot extends Slot {
  intended: Millis
  readonly answered: (result: OperationResult) => void
  readonly failed: (error: unknown) => void
}

export class ClientLoop {
  private readonly settings: LoopSettings
  private readonly free: OpenSlot[] = []
  private readonly moment: { elapsedMs: Millis; durationMs: Millis }
  private measured = newMeasured()
  private readonly spares: Measured[] = []
  private reported: Promise<unknown> = Promise.resolve()
  private second: number
  private secondBegan: Millis
  private readonly firstSecond: number
  private microsBefore = 0
  private timer: NodeJS.Timeout | undefined
  private endTimer: NodeJS.Timeout | undefined
  private readonly startAt: Millis
  private endAt: Millis
  private lateEndAt: Millis
  /** The number of operations sent since the loop last yielded to the event loop. */
  private sent = 0
  private isPaused = false
  private onDone: () => void = () => {}
  /** The first error that the workload threw. */
  private failure: { readonly error: unknown } | undefined

  constructor(settings: LoopSettings) {
    const { startAt, fromMs, untilMs, warmUpMs } = settings.part
    this.settings = settings
    this.moment = { elapsedMs: fromMs, durationMs: settings.durationMs }
    this.startAt = startAt
    this.endAt = startAt + untilMs
    this.lateEndAt = this.endAt + lateMsMax
    this.firstSecond = Math.floor(fromMs / 1000)
    this.second = this.firstSecond - Math.ceil(warmUpMs / 1000)
    this.secondBegan = startAt + fromMs - warmUpMs
    for (let i = 0; i < settings.inFlight; i++) this.free.push(this.newSlot())
  }

  /**
   * Settles only after the last operation has completed, even if the workload throws, so no write happens
   * later.
   */
  async run(): Promise<PartResult> {
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, this.secondBegan - now())))
    this.microsBefore = threadMicros()
    await new Promise<void>((resolve) => {
      this.onDone = resolve
      this.armSecond()
      this.armEnd()
      this.pump(now())
    })
    clearTimeout(this.timer)
    clearTimeout(this.endTimer)
    if (this.failure !== undefined) throw this.failure.error
    this.endSecond(now())
    const micros = threadMicros() - this.microsBefore
    await this.reported
    return { micros, unsent: this.unsent }
  }

  /**
   * Arms the timer for the end of the run. Without this final pump, a run with nothing in flight would never
   * end. The timer is rearmed if it fires early, which happens when it was set after a long stretch of work.
   */
  private armEnd(): void {
    this.endTimer = setTimeout(
      () => {
        if (now() < this.endAt) this.armEnd()
        else this.pump(now())
      },
      Math.max(1, this.endAt - now() + 1),
    )
  }

  /** Stops the run early. */
  end(): void {
    this.endAt = Math.min(this.endAt, now())
    this.lateEndAt = this.endAt
    this.pump(now())
  }

  /** Sends the operations of an open loop that are due. */
  tick(): void {
    this.pump(now())
  }

  private get unsent(): number {
    const { schedule } = this.settings
    let count = 0
    for (; schedule !== undefined && this.startAt + schedule.next < this.endAt; schedule.advance()) count++
    return count
  }

  private newSlot(): OpenSlot {
    const slot: OpenSlot = {
      operation: { type: 'get', key: '' },
      intended: 0,
      began: 0,
      hasWritten: false,
      mark: 0,
      ttl: undefined,
      answered: (result) => {
        const ended = now()
        try {
          this.succeeded(slot, result, ended)
        } catch (error) {
          this.fail(error)
        }
        this.free.push(slot)
        this.pump(ended)
      },
      failed: (error) => {
        const ended = now()
        try {
          this.failed(slot, error, ended)
        } catch (thrown) {
          this.fail(thrown)
        }
        this.free.push(slot)
        this.pump(ended)
      },
    }
    return slot
  }

  private pump(time: Millis): void {
    if (this.isPaused) return
    try {
      this.sendAll(time)
    } catch (error) {
      this.fail(error)
      if (this.free.length === this.settings.inFlight) this.onDone()
    }
  }

  /** Records the error and stops drawing operations. */
  private fail(error: unknown): void {
    this.failure ??= { error }
    this.endAt = Number.NEGATIVE_INFINITY
    this.lateEndAt = this.endAt
  }

  /** Sends operations until no slot is free or no operation is due. */
  private sendAll(from: Millis): void {
    const { free } = this
    const { schedule, inFlight, wakeUps } = this.settings
    let time = from
    while (free.length > 0) {
      if (time >= this.endAt && this.isOver(time)) {
        if (free.length === inFlight) this.onDone()
        return
      }
      let intended = time
      if (schedule !== undefined) {
        intended = this.startAt + schedule.next
        if (intended > time) return
        if (wakeUps !== undefined) intended = Math.min(time, wakeUps.releaseOf(intended))
      }
      if (++this.sent > turnOperationsMax) return this.pause()
      schedule?.advance()
      this.moment.elapsedMs = intended - this.startAt
      if (schedule !== undefined && !this.isWanted()) continue
      const slot = free[free.length - 1] as OpenSlot
      slot.intended = intended
      time = this.send(slot, time)
    }
  }

  /**
   * Whether to stop sending, once the end time has passed. An open loop first gets a grace period to send its
   * overdue operations.
   */
  private isOver(time: Millis): boolean {
    const { schedule } = this.settings
    return schedule === undefined || this.startAt + schedule.next >= this.endAt || time >= this.lateEndAt
  }

  private isWanted(): boolean {
    const { workload, random } = this.settings
    return workload.load === undefined || random() < workload.load(this.moment as Moment)
  }

  private pause(): void {
    this.isPaused = true
    setImmediate(() => {
      this.isPaused = false
      this.sent = 0
      this.pump(now())
    })
  }

  /**
   * Sends one operation and returns the current time. The slot stays free if the operation completes
   * synchronously.
   */
  private send(slot: OpenSlot, time: Millis): Millis {
    slot.operation = this.settings.workload.draw(this.moment as Moment)
    slot.began = time
    let result: OperationResult | Promise<OperationResult>
    try {
      result = this.settings.performer.perform(slot)
    } catch (error) {
      const ended = now()
      this.failed(slot, error, ended)
      return ended
    }
    if (result instanceof Promise) {
      this.free.pop()
      result.then(slot.answered, slot.failed)
      return time
    }
    const ended = now()
    this.succeeded(slot, result, ended)
    return ended
  }

  private succeeded(slot: OpenSlot, result: OperationResult, ended: Millis): void {
    const { operation } = slot
    recordMillis(this.histogramOf(operation.type), ended - slot.intended)
    if (this.settings.schedule !== undefined) this.noteLateness(slot)
    this.settings.performer.succeeded(slot, ended)
    const found = foundBy(operation, result)
    if (found !== undefined) this.noteRead(operation, found.values)
    this.settings.workload.ended?.(operation)
  }

  private failed(slot: OpenSlot, error: unknown, ended: Millis): void {
    const { measured } = this
    const { code } = this.settings.performer.failed(slot, error)
    const { type } = slot.operation
    measured.failed[type] = (measured.failed[type] ?? 0) + 1
    measured.errors[code] = (measured.errors[code] ?? 0) + 1
    measured.failures ??= newHistogram()
    recordMillis(measured.failures, ended - slot.intended)
    this.settings.workload.ended?.(slot.operation)
  }

  private histogramOf(kind: Kind): RecordableHistogram {
    const { latencies } = this.measured
    let histogram = latencies[kind]
    if (histogram === undefined) {
      histogram = newHistogram()
      latencies[kind] = histogram
    }
    return histogram
  }

  private noteLateness({ began, intended }: OpenSlot): void {
    this.measured.lateness ??= newHistogram()
    recordMillis(this.measured.lateness, began - intended)
  }

  private noteRead(operation: Operation, values: readonly Uint8Array[]): void {
    const { measured } = this
    const { versions } = measured
    const { length } = values
    if (length === 1) versions.one++
    else if (length === 0) versions.none++
    else if (length === 2) versions.two++
    else versions.more++
    const { workload, isChecked } = this.settings
    const wrong = isChecked ? workload.check?.(operation, values) : undefined
    if (wrong !== undefined) noteWrong(measured, wrong)
  }

  private armSecond(): void {
    this.timer = setTimeout(
      () => {
        this.endSecond(now())
        this.armSecond()
      },
      Math.max(0, this.startAt + (this.second + 1) * 1000 - now()),
    )
  }

  private endSecond(time: Millis): void {
    const { measured, second } = this
    this.measured = this.spares.pop() ?? newMeasured()
    const reported = this.settings.reportSecond(second, time - this.secondBegan, measured).then(() => {
      resetMeasured(measured)
      this.spares.push(measured)
    })
    this.reported = Promise.all([this.reported, reported])
    this.second++
    this.secondBegan = time
    if (second < this.firstSecond) this.microsBefore = threadMicros()
  }
}
