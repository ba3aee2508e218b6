// Runs the host of a thread: it gathers messages, runs turns until all of them are decided, and publishes after each turn. Then
// it sleeps until a bell, a timer or a disk wakes it. Between two gatherings the event loop runs (setImmediate): disks answer
// there, and so does the rest of the application.

import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Dispatcher } from '../dispatcher.js'
import { clearTimeout, now, queueMicrotask, setImmediate, setTimeout } from './clock.js'
import { Bell } from './doorbell.js'
import type { Pulse } from './pulse.js'
import type { SharedState } from './shared-state.js'
import type { Transport } from './transport.js'

/** Turns in a row without the event loop: enough for one gathering. */
const turnsMax = Math.ceil(limits.gatherMessagesMax / limits.turnMessagesMax)
/** How often a full mailbox is retried at once: its reader is probably emptying it. */
const backlogTriesMax = 200
/** Pause between later retries. */
const backlogMs = 1

export class Loop {
  private readonly dispatcher: Dispatcher
  private readonly transport: Transport
  private readonly bell: Bell
  private readonly pulse: Pulse | undefined
  private readonly onError: (error: Error) => void
  private readonly receive: (envelope: Envelope) => void
  private isScheduled = false
  private timer: NodeJS.Timeout | undefined
  private timerDue: Millis = Number.POSITIVE_INFINITY
  private isStopped = false
  /** The last turn ran as a microtask, without the event loop. */
  private wasMicrotask = false
  private backlogTries = 0
  private gatheredAt: Millis = now()
  private hasSlept = false
  /** Requests of clients among the messages that were just gathered. */
  private requestsGathered = 0

  constructor(
    shared: SharedState,
    thread: NodeId,
    dispatcher: Dispatcher,
    transport: Transport,
    onError: (error: Error) => void,
    pulse?: Pulse,
  ) {
    this.pulse = pulse
    this.dispatcher = dispatcher
    this.transport = transport
    this.onError = onError
    this.receive = (envelope) => {
      if (envelope.from.kind === 'gateway') this.requestsGathered++
      dispatcher.receive(envelope)
    }
    this.bell = new Bell(shared.bells, thread, transport.generation, this.onRing, () => this.wake())
    transport.exchange?.onPort((line) => this.bell.listen(line))
  }

  /** Schedules a turn, unless one is scheduled. */
  wake(): void {
    if (this.isScheduled || this.isStopped) return
    this.isScheduled = true
    setImmediate(this.run)
  }

  /** Schedules a turn at the end of the current JavaScript task, so that requests made together travel together. */
  wakeNow(): void {
    if (this.isScheduled || this.isStopped) return
    this.isScheduled = true
    // Only once between two turns of the event loop: an application that retries a refused request at once would otherwise
    // keep timers, disks and other threads waiting.
    if (this.wasMicrotask) setImmediate(this.run)
    else queueMicrotask(this.runNow)
  }

  /** Runs turns until all messages sent to this thread are decided, or `msMax` are over. For an orderly end. */
  async settle(msMax: Millis): Promise<void> {
    const until = now() + msMax
    while (!this.isStopped && now() < until && (this.dispatcher.queued > 0 || !this.transport.isEmpty())) {
      this.wake()
      await new Promise((resolve) => setImmediate(resolve))
    }
  }

  stop(): void {
    this.isStopped = true
    clearTimeout(this.timer)
    this.bell.close()
    this.transport.close()
  }

  /** The event loop calls this, so running a turn at once delays nothing else. */
  private readonly onRing = (): void => {
    if (!this.isScheduled && !this.isStopped) this.run()
  }

  private readonly run = (): void => {
    this.wasMicrotask = false
    this.runTurns()
  }

  private readonly runNow = (): void => {
    this.wasMicrotask = true
    this.runTurns()
  }

  private runTurns(): void {
    this.isScheduled = false
    if (this.isStopped) return
    // From here on other threads need not ring.
    this.bell.awaken()
    this.pulse?.adjust()
    try {
      this.gather()
      let turns = 0
      let backlog: boolean
      do {
        this.dispatcher.step()
        backlog = this.transport.publish()
      } while (++turns < turnsMax && this.dispatcher.hasWork())
      this.scheduleNext(backlog)
    } catch (error) {
      this.stop()
      this.onError(error as Error)
    }
  }

  private gather(): void {
    const since = this.hasSlept ? this.bell.rungAt : this.gatheredAt
    const isKnown = since >= this.gatheredAt
    this.hasSlept = false
    this.gatheredAt = now()
    this.transport.gather(this.receive)
    if (this.requestsGathered === 0) return
    this.transport.noteRequests(this.gatheredAt)
    // The requests have arrived since then, most of them later: this is an upper bound of their wait.
    this.dispatcher.admission.noteRequests(this.requestsGathered, isKnown ? this.gatheredAt - since : 0)
    this.requestsGathered = 0
  }

  /** Schedules the next turn, or sleeps. */
  private scheduleNext(backlog: boolean): void {
    if (this.isScheduled) return
    this.backlogTries = backlog ? this.backlogTries + 1 : 0
    const tryAgain = backlog && this.backlogTries <= backlogTriesMax
    if (tryAgain || this.dispatcher.hasWork() || !this.transport.isEmpty()) return this.wake()
    const due = this.dispatcher.nextDue() ?? Number.POSITIVE_INFINITY
    this.armTimer(backlog ? Math.min(due, now() + backlogMs) : due)
    this.hasSlept = true
    this.bell.sleep(() => !this.transport.isEmpty() || this.pulse?.isLate === true)
  }

  private armTimer(due: Millis): void {
    if (due === Number.POSITIVE_INFINITY || due >= this.timerDue) return
    clearTimeout(this.timer)
    this.timerDue = due
    this.timer = setTimeout(
      () => {
        this.timerDue = Number.POSITIVE_INFINITY
        this.wake()
      },
      Math.max(0, due - now()),
    )
  }
}
