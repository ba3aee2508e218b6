// The loop of one client thread: draws operations, sends them, and measures their latencies. In a closed loop so many are open at
// any time. In an open loop they are sent when they are due, and a latency counts from then, so that it includes the wait behind a
// slow target (no coordinated omission).
//
// Invariant: the order of the operations depends on the seed alone, unless the workload goes by answers or by the time.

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
import { type Answer, foundBy, type Performer, type Slot } from './perform.js'
import type { Moment, Operation, Workload } from './workload.js'

/** So many operations are sent before the event loop has a turn: the target may answer all of them at once. */
const turnOperationsMax = 512

/** How long after the end of the run an open loop sends what was due before. */
const lateMsMax: Millis = 1_000

/** Takes what was measured in the second that begins so many seconds after the run. Resolves when it may be used again. */
export type ReportSecond = (second: number, ms: Millis, measured: Measured) => Promise<void>

interface LoopSettings {
  readonly workload: Workload
  /** False: the target stores nothing, and what it answers is not checked. */
  readonly isChecked: boolean
  readonly performer: Performer
  /** Operations that may be open at the same time. */
  readonly inFlight: number
  /** Of an open loop. */
  readonly schedule: Schedule | undefined
  /** Where latencies count from the moment when the metronome released a request. */
  readonly wakeUps: WakeUps | undefined
  /** Decides which arrivals are sent, where the workload wants a share of them. */
  readonly random: Random
  /** Of the whole run. */
  readonly durationMs: Millis
  readonly part: Part
  readonly reportSecond: ReportSecond
}

export interface PartResult {
  /** Processor time of this thread; NaN where the system does not tell. */
  readonly micros: number
  /** Operations that were due and were never sent, because too many others had no answer. */
  readonly unsent: number
}

interface OpenSlot extends Slot {
  intended: Millis
  readonly answered: (answer: Answer) => void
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
  /** Operations since the event loop had its last turn. */
  private sent = 0
  private isPaused = false
  private onDone: () => void = () => {}
  /** What the workload has thrown. */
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

  /** Ends when the last operation has ended, also after an error of the workload: no write comes later. */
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

  /** A timer that was set after long work is early. Without a pump at the end, a run with no open operations would never end. */
  private armEnd(): void {
    this.endTimer = setTimeout(
      () => {
        if (now() < this.endAt) this.armEnd()
        else this.pump(now())
      },
      Math.max(1, this.endAt - now() + 1),
    )
  }

  /** Ends the run before its time. */
  end(): void {
    this.endAt = Math.min(this.endAt, now())
    this.lateEndAt = this.endAt
    this.pump(now())
  }

  /** In an open loop: sends what is due. */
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
      answered: (answer) => {
        const ended = now()
        try {
          this.succeeded(slot, answer, ended)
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

  /** Nothing more is drawn. */
  private fail(error: unknown): void {
    this.failure ??= { error }
    this.endAt = Number.NEGATIVE_INFINITY
    this.lateEndAt = this.endAt
  }

  /** Sends operations as long as one may be sent now. */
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

  /** After the end: an open loop still sends what was due before, for a while. */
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

  /** The slot is free again when the answer is there at once. Returns the time. */
  private send(slot: OpenSlot, time: Millis): Millis {
    slot.operation = this.settings.workload.draw(this.moment as Moment)
    slot.began = time
    let answer: Answer | Promise<Answer>
    try {
      answer = this.settings.performer.perform(slot)
    } catch (error) {
      const ended = now()
      this.failed(slot, error, ended)
      return ended
    }
    if (answer instanceof Promise) {
      this.free.pop()
      answer.then(slot.answered, slot.failed)
      return time
    }
    const ended = now()
    this.succeeded(slot, answer, ended)
    return ended
  }

  private succeeded(slot: OpenSlot, answer: Answer, ended: Millis): void {
    const { operation } = slot
    recordMillis(this.histogramOf(operation.type), ended - slot.intended)
    if (this.settings.schedule !== undefined) this.noteLateness(slot)
    this.settings.performer.succeeded(slot, ended)
    const found = foundBy(operation, answer)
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
