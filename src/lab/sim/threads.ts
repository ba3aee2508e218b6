// Schedules the turns of simulated threads. A dispatcher that has work gets a turn soon. A paused thread gets
// none, and its messages wait. So do those of a node that is still busy with its last turn.

import type { Millis, NodeId } from '../../base/units.js'
import type { Dispatcher } from '../../runtime/dispatcher.js'
import { NodeDispatcher } from '../../runtime/node-dispatcher.js'
import type { Timeline } from './timeline.js'

/** Thrown inside a turn whose thread has died. */
export class ThreadEnded extends Error {}

/** The time from a message's arrival to the turn that handles it. */
const wakeMs: Millis = 0.002
/** The supervisor is notified when a pause has lasted this long. */
export const noticeMs: Millis = 300

function operationsOf(dispatcher: Dispatcher): number {
  if (!(dispatcher instanceof NodeDispatcher)) return 0
  const { puts, gets, replications } = dispatcher.counters
  return puts + gets + replications
}

export class Threads {
  /** The threads with a turn scheduled. A test can stop a thread permanently by adding it to this set. */
  readonly awake = new Set<NodeId>()
  private readonly timerAt = new Map<NodeId, Millis>()
  /** The paused threads, with the time at which each resumes. */
  private readonly paused = new Map<NodeId, Millis>()
  /** The threads stalled in the middle of a turn, with the callbacks that wait for that turn to end. */
  private readonly midTurn = new Map<NodeId, (() => void)[]>()
  /** The paused threads of which the supervisor has been notified. */
  private readonly noticed = new Set<NodeId>()

  /** When each node finishes its last turn, if turns take time. */
  private readonly busyUntil = new Map<NodeId, Millis>()

  constructor(
    private readonly timeline: Timeline,
    private readonly dispatcherOf: (thread: NodeId) => Dispatcher | undefined,
    /** The time that a node spends on each put, get or copy. */
    private readonly operationMs: Millis = 0,
  ) {}

  wake(thread: NodeId): void {
    if (this.awake.has(thread)) return
    this.awake.add(thread)
    const busyMs = (this.busyUntil.get(thread) ?? 0) - this.timeline.now
    this.timeline.schedule(Math.max(wakeMs, busyMs), () => this.step(thread))
  }

  private step(thread: NodeId): void {
    this.awake.delete(thread)
    if (this.paused.size > 0 && this.paused.has(thread)) return
    const waiting = this.midTurn.get(thread)
    if (waiting !== undefined) return void waiting.push(() => this.wake(thread))
    const dispatcher = this.dispatcherOf(thread)
    if (dispatcher === undefined) return
    const before = operationsOf(dispatcher)
    try {
      dispatcher.step()
    } catch (error) {
      if (error instanceof ThreadEnded) return
      throw error
    }
    const spentMs = (operationsOf(dispatcher) - before) * this.operationMs
    if (spentMs > 0) this.busyUntil.set(thread, this.timeline.now + spentMs)
    if (dispatcher.hasWork()) return this.wake(thread)
    const due = dispatcher.nextDue()
    if (due === undefined || (this.timerAt.get(thread) ?? Number.POSITIVE_INFINITY) <= due) return
    this.timerAt.set(thread, due)
    this.timeline.schedule(due - this.timeline.now, () => {
      this.timerAt.delete(thread)
      this.wake(thread)
    })
  }

  /**
   * Pauses a thread for `ms`, or until an earlier pause ends if that is later. `notice` receives the events
   * that the supervisor would.
   */
  pause(thread: NodeId, ms: Millis, notice: (event: 'node-slow' | 'node-responsive') => void): void {
    const { timeline } = this
    const until = Math.max(timeline.now + ms, this.paused.get(thread) ?? 0)
    this.paused.set(thread, until)
    const isSame = () => this.paused.get(thread) === until
    timeline.schedule(noticeMs, () => {
      if (!isSame() || this.noticed.has(thread)) return
      this.noticed.add(thread)
      notice('node-slow')
    })
    timeline.schedule(until - timeline.now, () => {
      if (!isSame()) return
      this.resume(thread)
      this.wake(thread)
      notice('node-responsive')
    })
  }

  /** Stalls a thread mid-turn while `others` runs. It does nothing if the thread is already stalled. */
  holdTurn(thread: NodeId, others: () => void): void {
    if (this.midTurn.has(thread)) return
    const waiting: (() => void)[] = []
    this.midTurn.set(thread, waiting)
    others()
    this.midTurn.delete(thread)
    this.timeline.schedule(0, () => {
      for (const run of waiting) this.betweenTurns(thread, run)
    })
  }

  /** Runs a thread's disk callback immediately, or after the current turn if the thread is stalled in one. */
  betweenTurns(thread: NodeId, run: () => void): void {
    const waiting = this.midTurn.get(thread)
    if (waiting === undefined) run()
    else waiting.push(run)
  }

  /** Clears a thread's pause, which must not carry over to a new incarnation. */
  resume(thread: NodeId): void {
    this.paused.delete(thread)
    this.noticed.delete(thread)
  }

  clear(): void {
    this.paused.clear()
    this.noticed.clear()
    this.timerAt.clear()
  }
}
