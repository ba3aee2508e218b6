// The main loop of one client thread. It draws operations from the workload, sends them, and measures their
// latencies.
//
// A closed loop keeps a fixed number of operations in flight. An open loop sends each operation when it is
// due and measures its latency from that time, so the latency includes any wait behind a slow target (no
// coordinated omission). Both loops also measure the service time, from when the operation was sent.
//
// Invariant: the order of the operations depends only on the seed, unless the workload reacts to responses or
// to the time.

import type { Random } from '../../base/random.js'
import { sleep } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import {
  clearInterval,
  clearTimeout,
  now,
  setImmediate,
  setInterval,
  setTimeout,
  threadClock,
} from '../../runtime/threads/clock.js'
import type { Schedule } from './arrivals.js'
import { isWarmUp, type Part } from './client-settings.js'
import { threadMicros, utilizationMeter } from './cpu-time.js'
import type { EventPhases, PhaseCounts } from './event-phases.js'
import type { IntervalRecorder } from './histogram-log.js'
import { KeyOrder } from './key-order.js'
import {
  type Measured,
  newMeasured,
  noteWrong,
  recordMillis,
  resetMeasured,
  type Samples,
} from './measured.js'
import type { WakeUps } from './metronome.js'
import { isOutageTooLong, outageMsMax, outageSampleMs, suspensionMsMin } from './outages.js'
import { addPayload } from './payload.js'
import { type Session, Slot, type SlotOwner } from './perform.js'
import type { Outages } from './report.js'
import type { StepCounts, Steps } from './steps.js'
import { failureOf, type Period } from './targets/connection.js'
import { type AnyWorkload, isWorkloadFailure, type Moment, type Operation } from './workload.js'

/** The number of operations between event loop yields, as the target may complete them all synchronously. */
const turnOperationsMax = 512

/** How long after the end of the run an open loop keeps sending overdue operations. */
const lateMsMax: Millis = 1_000

/** Receives the measurements of the run's second at offset `second`. Resolves when `measured` is reusable. */
export type ReportSecond = (second: number, ms: Millis, measured: Measured<Samples>) => Promise<void>

/** The number of operations that a client may send in the whole run, and that it has sent so far. */
export interface Quota {
  readonly total: number
  used: number
}

export interface LoopSettings {
  readonly workload: AnyWorkload
  readonly session: Session
  readonly quota: Quota
  readonly steps: Steps<Samples> | undefined
  readonly phases: EventPhases<Samples> | undefined
  readonly newSamples: () => Samples
  /** Empty measurements, which outlive the loop so that a later part need not create its histograms. */
  readonly spares: Measured<Samples>[]
  readonly recorder: IntervalRecorder | undefined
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
  /** False if the quota alone ends the run, so that its duration has to be estimated. */
  readonly hasDuration: boolean
  readonly plannedFaults: readonly Period[]
  readonly part: Part
  readonly reportSecond: ReportSecond
}

export interface PartResult {
  /** The CPU time of this thread in microseconds, or NaN if the system does not report it. */
  readonly micros: number
  /** The number of operations that were due but never sent, because too many others were still in flight. */
  readonly unsent: number
  /** The number of operations that were sent late for the same reason. */
  readonly queued: number
  /** The measured time in which this client did not run at all. */
  readonly suspendedMs: Millis
  readonly steps: readonly StepCounts[]
  readonly phases: readonly PhaseCounts[]
  readonly lastSecond: number
  /** The outages that the client has seen in all parts so far. */
  readonly outages: Outages
  /** Whether the client has used up its quota. */
  readonly isFinished: boolean
  /** Whether the client gave up, because an outage of the target lasted too long. */
  readonly isTargetGone: boolean
}

function typeOf({ operation }: Slot): string {
  return operation.type === 'command' || operation.type === 'call' ? operation.name : operation.type
}

export class ClientLoop implements SlotOwner {
  private readonly slots: readonly Slot[]
  private readonly free: Slot[]
  private readonly order: KeyOrder | undefined
  private readonly moment: { elapsedMs: Millis; durationMs: Millis }
  private measured: Measured<Samples>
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
  /** Set while operations are being sent, because some complete synchronously. */
  private isSending = false
  /** The time at which the last operation completed. */
  private time: Millis = 0
  /** The last time at which all slots were in use. */
  private fullUntil: Millis = 0
  private queued = 0
  private suspendedMs: Millis = 0
  /** The last measured time at which this client is known to have run. */
  private ranAt: Millis
  private isTargetGone = false
  /** The time at which the loop stops waiting for its last calls. */
  private abandonAt: Millis | undefined
  private takeUtilization: () => number = () => 0
  private onDone: () => void = () => {}
  /** The first error that the workload threw. */
  private failure: { readonly error: unknown } | undefined

  constructor(private readonly settings: LoopSettings) {
    const { startAt, fromMs, untilMs, warmUpMs } = settings.part
    this.measured = settings.spares.pop() ?? newMeasured()
    this.order = settings.workload.isOrdered ? new KeyOrder() : undefined
    this.moment = { elapsedMs: fromMs, durationMs: settings.durationMs }
    this.startAt = startAt
    this.ranAt = startAt + fromMs
    this.endAt = startAt + untilMs
    this.lateEndAt = this.endAt + lateMsMax
    this.firstSecond = Math.floor(fromMs / 1000)
    this.second = this.firstSecond - Math.ceil(warmUpMs / 1000)
    this.secondBegan = startAt + fromMs - warmUpMs
    this.slots = Array.from({ length: settings.inFlight }, () => new Slot(settings.session, this))
    this.free = [...this.slots]
  }

  /** Settles only after the last operation completes, even if the workload throws, so no write follows. */
  async run(): Promise<PartResult> {
    // A timer can fire early, which would make a very short run appear to end before it started.
    while (now() < this.secondBegan) await sleep(threadClock, this.secondBegan - now())
    this.takeUtilization = utilizationMeter()
    this.microsBefore = threadMicros()
    const { meter } = this.settings.session
    const sampler = setInterval(() => this.sampleOutage(now()), outageSampleMs)
    await new Promise<void>((resolve) => {
      this.onDone = resolve
      // Late responses must not carry a part of the warm-up into the measured seconds.
      if (!isWarmUp(this.settings.part)) this.armSecond()
      this.armEnd()
      this.pump(now())
    })
    clearInterval(sampler)
    this.noteRunning(now())
    clearTimeout(this.timer)
    clearTimeout(this.endTimer)
    if (this.failure !== undefined) throw this.failure.error
    this.endSecond(now())
    const micros = threadMicros() - this.microsBefore
    await this.reported
    this.settings.spares.push(this.measured)
    const { queued, isFinished, isTargetGone } = this
    const unsent = isFinished ? 0 : this.skipUnsent()
    return {
      micros,
      unsent,
      queued,
      suspendedMs: this.suspendedMs,
      steps: this.settings.steps?.counts ?? [],
      phases: this.settings.phases?.counts ?? [],
      lastSecond: this.second - 1,
      outages: meter.outages,
      isFinished,
      isTargetGone,
    }
  }

  private noteRunning(time: Millis): void {
    if (time - this.ranAt >= suspensionMsMin) this.suspendedMs += time - this.ranAt
    this.ranAt = Math.max(this.ranAt, time)
  }

  /** Failures use up a quota very slowly, so a counted run must not wait for a target that is gone. */
  private sampleOutage(time: Millis): void {
    this.noteRunning(time)
    if (this.isFinished || time >= this.endAt) this.abandonCalls(time)
    if (this.second < 0) return
    const { session, quota, plannedFaults } = this.settings
    session.meter.sample(time, time < this.endAt)
    if (!Number.isFinite(quota.total) || this.isFinished) return
    if (!isOutageTooLong(session.meter.currentMs, time - this.startAt, plannedFaults)) return
    this.isTargetGone = true
    this.end()
  }

  /** Every request has a timeout, but a function of the user may never end. */
  private abandonCalls(time: Millis): void {
    this.abandonAt ??= time + outageMsMax
    if (time < this.abandonAt) return
    const message = `it had not ended ${outageMsMax / 1000} s after the run`
    for (const { operation } of this.slots)
      if (operation?.type === 'call') operation.fail?.({ code: 'abandoned', message })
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

  succeeded(slot: Slot): void {
    const { operation, found, intended, sent, ended } = slot
    const { measured } = this
    const { schedule, recorder, workload } = this.settings
    const type = typeOf(slot)
    this.record(measured.latencies, type, ended - intended)
    this.record(measured.serviceTimes, type, ended - sent)
    if (operation.type === 'fill' || (operation.type === 'get' && workload.isCache)) {
      const outcome = slot.payload.hits > 0 ? 'hit' : 'miss'
      this.record(measured.lookups, outcome, ended - intended)
      this.record(measured.lookupServiceTimes, outcome, ended - sent)
      if (outcome === 'miss' && slot.originWaitMs !== undefined)
        this.record(measured.lookupServiceTimes, 'missWithoutOrigin', ended - sent - slot.originWaitMs)
    }
    recorder?.record(type, ended - intended)
    if (operation.type !== 'call' || slot.payload.hits + slot.payload.misses > 0)
      addPayload(measured.payloads, type, slot.payload)
    if (schedule !== undefined) this.noteArrival(slot)
    this.notePhase(slot, type, true)
    try {
      if (found !== undefined) this.noteRead(operation as Operation, found.values)
      workload.ended?.(operation as Operation)
    } catch (error) {
      this.fail(error)
    }
    this.order?.leave(slot, ended >= this.lateEndAt)
    this.release(slot)
  }

  loading(): void {
    this.measured.originLoads++
  }

  failed(slot: Slot, error: unknown): void {
    const { code } = failureOf(error)
    try {
      if (isWorkloadFailure(code)) throw error
      this.noteFailure(slot, code, (error as Error).message)
      this.settings.workload.ended?.(slot.operation as Operation)
    } catch (thrown) {
      this.fail(thrown)
    }
    // Against a target that is down, the waiting operations would otherwise time out one after another.
    this.order?.leave(slot, true)
    this.release(slot)
  }

  /** Operations of the warm-up do not count toward the quota. */
  private get isFinished(): boolean {
    const { used, total } = this.settings.quota
    return used >= total && (this.second >= 0 || total === 0)
  }

  /** Skips this part's overdue operations, and counts those that the run would have measured. */
  private skipUnsent(): number {
    const { schedule, steps, phases, quota } = this.settings
    let count = 0
    for (; schedule !== undefined && this.startAt + schedule.next < this.endAt; schedule.advance()) {
      this.moment.elapsedMs = schedule.next
      if (schedule.next < 0 || quota.used + count >= quota.total || !this.isWanted()) continue
      const step = steps?.at(schedule.next)
      if (step !== undefined) step.unsent++
      if (phases !== undefined) phases.ofOperation(schedule.next, this.endAt - this.startAt).unsent++
      count++
    }
    return count
  }

  private release(slot: Slot): void {
    if (this.free.push(slot) === 1 && !this.isSending) this.fullUntil = slot.ended
    this.pump(slot.ended)
  }

  private pump(time: Millis): void {
    this.time = time
    if (this.isPaused || this.isSending) return
    this.isSending = true
    try {
      this.sendAll()
    } catch (error) {
      this.fail(error)
      if (this.free.length === this.settings.inFlight) this.onDone()
    }
    this.isSending = false
  }

  /** Records the error and stops drawing operations. */
  private fail(error: unknown): void {
    this.failure ??= { error }
    this.endAt = Number.NEGATIVE_INFINITY
    this.lateEndAt = this.endAt
  }

  /** Sends operations until no slot is free or no operation is due. */
  private sendAll(): void {
    const { free } = this
    const { schedule, inFlight, wakeUps, workload, quota, hasDuration } = this.settings
    this.sendReady()
    while (free.length > 0) {
      const { time } = this
      if (this.isFinished || (time >= this.endAt && this.isOver(time))) {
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
      if (!hasDuration && this.second >= 0 && this.moment.elapsedMs > 0)
        this.moment.durationMs = (this.moment.elapsedMs * quota.total) / (quota.used + 1)
      if (schedule !== undefined && !this.isWanted()) continue
      const operation = workload.draw(this.moment as Moment)
      const slot = free.pop() as Slot
      slot.intended = intended
      slot.began = time
      quota.used++
      if (intended < this.fullUntil && this.second >= 0) this.queued++
      slot.operation = operation
      if (this.order?.enter(slot) !== false) slot.perform(operation)
    }
  }

  /** Sends the operations that have waited for their key. Only an open loop counts that wait as latency. */
  private sendReady(): void {
    for (let slot = this.order?.ready.shift(); slot !== undefined; slot = this.order?.ready.shift()) {
      if (this.settings.schedule === undefined) slot.intended = this.time
      slot.perform(slot.operation)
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

  private noteFailure(slot: Slot, code: string, message: string): void {
    const { measured } = this
    const type = typeOf(slot)
    measured.failed[type] = (measured.failed[type] ?? 0) + 1
    measured.errors[code] = (measured.errors[code] ?? 0) + 1
    measured.errorExamples[code] ??= message
    measured.failures ??= this.settings.newSamples()
    recordMillis(measured.failures, slot.ended - slot.intended)
    const step = this.settings.steps?.at(slot.intended - this.startAt)
    if (step !== undefined) step.failed++
    this.notePhase(slot, type, false)
  }

  private notePhase({ intended, ended, payload }: Slot, type: string, hasSucceeded: boolean): void {
    const { phases } = this.settings
    if (phases === undefined || this.second < 0) return
    const { startAt, endAt } = this
    const phase = phases.ofOperation(intended - startAt, Math.min(ended, endAt) - startAt)
    if (!hasSucceeded) phase.failed[type] = (phase.failed[type] ?? 0) + 1
    else {
      this.record(phase.latencies, type, ended - intended)
      addPayload(phase.payloads, type, payload)
      if (ended <= endAt) phases.at(ended - startAt).completed++
    }
  }

  private record(histograms: Record<string, Samples>, name: string, ms: Millis): void {
    let histogram = histograms[name]
    if (histogram === undefined) {
      histogram = this.settings.newSamples()
      histograms[name] = histogram
    }
    recordMillis(histogram, ms)
  }

  private noteArrival({ intended, began, ended }: Slot): void {
    this.measured.lateness ??= this.settings.newSamples()
    recordMillis(this.measured.lateness, began - intended)
    const due = this.settings.steps?.at(intended - this.startAt)
    if (due !== undefined) recordMillis(due.latencies, ended - intended)
    const current = this.settings.steps?.at(ended - this.startAt)
    if (current !== undefined) current.completed++
  }

  private noteRead(operation: Operation, values: readonly Uint8Array[]): void {
    const { measured } = this
    const { versions } = measured
    const { length } = values
    if (length === 1) versions.one++
    else if (length === 0) versions.none++
    else if (length === 2) versions.two++
    else versions.more++
    const { workload, session } = this.settings
    const wrong = session.connection.stores ? workload.check?.(operation, values) : undefined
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
    const { recorder, quota, inFlight, spares } = this.settings
    measured.busy = this.takeUtilization()
    measured.encoded = recorder?.take() ?? []
    // The operations in flight at the end of the warm-up are measured, so they count toward the quota.
    if (second === -1) quota.used = inFlight - this.free.length
    this.measured = spares.pop() ?? newMeasured()
    const reported = this.settings.reportSecond(second, time - this.secondBegan, measured).then(() => {
      resetMeasured(measured)
      spares.push(measured)
    })
    this.reported = Promise.all([this.reported, reported])
    this.second++
    this.secondBegan = time
    if (second < this.firstSecond) this.microsBefore = threadMicros()
  }
}
