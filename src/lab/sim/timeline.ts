// The clock, event queue and threads of a simulated world. Events run in the order of their time, then of their scheduling. Nothing else
// moves the clock, so the same schedule gives the same run.

import { Heap } from '../../base/heap.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Dispatcher } from '../../runtime/dispatcher.js'
import type { StatusTable } from '../../runtime/shared/status-table.js'
import type { SimNode } from './node.js'

interface Event {
  readonly at: Millis
  readonly order: number
  readonly run: () => void
}

export class Timeline {
  now: Millis = 0
  /** Events so far. */
  happened = 0
  private order = 0
  private readonly events = new Heap<Event>((a, b) => a.at < b.at || (a.at === b.at && a.order < b.order))

  schedule(delay: Millis, run: () => void): void {
    this.events.push({ at: this.now + Math.max(0, delay), order: this.order++, run })
  }

  /** Runs events until `done` returns true, or for `msMax` of virtual time. Returns the last result of `done`. */
  runUntil(done: () => boolean, msMax: Millis): boolean {
    const end = this.now + msMax
    while (!done()) {
      const event = this.events.peek()
      if (event === undefined || event.at > end) {
        // An event may itself have let time pass.
        this.now = Math.max(this.now, end)
        return done()
      }
      this.events.pop()
      this.now = Math.max(this.now, event.at)
      this.happened++
      event.run()
    }
    return true
  }
}

// Schedules the turns of simulated threads. A host with work takes a turn soon; a paused thread takes none, and its messages
// wait.

/** Thrown in a turn whose thread has ended. */
export class ThreadEnded extends Error {}

/** From the arrival of a message to the turn that handles it. */
const wakeMs: Millis = 0.002
/** After so long a pause the supervisor is told. */
export const noticeMs: Millis = 300

export class Threads {
  /** Threads with a scheduled turn. A test can stop a thread for good by adding it. */
  readonly awake = new Set<NodeId>()
  private readonly timerAt = new Map<NodeId, Millis>()
  /** Paused threads, and until when. */
  private readonly paused = new Map<NodeId, Millis>()
  /** Threads that stand still in the middle of a turn, with what waits for its end. */
  private readonly midTurn = new Map<NodeId, (() => void)[]>()
  /** Paused threads that the supervisor knows of. */
  private readonly noticed = new Set<NodeId>()
  private readonly timeline: Timeline
  private readonly dispatcherOf: (thread: NodeId) => Dispatcher | undefined

  constructor(timeline: Timeline, dispatcherOf: (thread: NodeId) => Dispatcher | undefined) {
    this.timeline = timeline
    this.dispatcherOf = dispatcherOf
  }

  wake(thread: NodeId): void {
    if (this.awake.has(thread)) return
    this.awake.add(thread)
    this.timeline.schedule(wakeMs, () => this.step(thread))
  }

  private step(thread: NodeId): void {
    this.awake.delete(thread)
    if (this.paused.size > 0 && this.paused.has(thread)) return
    const waiting = this.midTurn.get(thread)
    if (waiting !== undefined) return void waiting.push(() => this.wake(thread))
    const dispatcher = this.dispatcherOf(thread)
    if (dispatcher === undefined) return
    try {
      dispatcher.step()
    } catch (error) {
      if (error instanceof ThreadEnded) return
      throw error
    }
    if (dispatcher.hasWork()) return this.wake(thread)
    const due = dispatcher.nextDue()
    if (due === undefined || (this.timerAt.get(thread) ?? Number.POSITIVE_INFINITY) <= due) return
    this.timerAt.set(thread, due)
    this.timeline.schedule(due - this.timeline.now, () => {
      this.timerAt.delete(thread)
      this.wake(thread)
    })
  }

  /** Pauses a thread for `ms`, or until an earlier pause ends, if that is later. `notice` gets what the supervisor would. */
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

  /** Stops a thread in the middle of its turn, while `others` runs. False: it stands still already. */
  holdTurn(thread: NodeId, others: () => void): boolean {
    if (this.midTurn.has(thread)) return false
    const waiting: (() => void)[] = []
    this.midTurn.set(thread, waiting)
    others()
    this.midTurn.delete(thread)
    this.timeline.schedule(0, () => {
      for (const run of waiting) this.betweenTurns(thread, run)
    })
    return true
  }

  /** Runs at once what a thread hears from its disk, or after its turn. */
  betweenTurns(thread: NodeId, run: () => void): void {
    const waiting = this.midTurn.get(thread)
    if (waiting === undefined) run()
    else waiting.push(run)
  }

  /** A new life is not paused. */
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

// The lives of simulated nodes, in the form of the status table that threads share.

export function livesOf(
  nodes: ReadonlyMap<NodeId, Pick<SimNode, 'generation' | 'alive'>>,
): Pick<StatusTable, 'isFenced' | 'fences'> {
  return {
    isFenced: (node, generation) => {
      const life = nodes.get(node)
      return life === undefined || !life.alive || life.generation !== generation
    },
    // Changes with each death and each new life.
    fences: () => {
      let moves = 0
      for (const { generation, alive } of nodes.values()) moves += 2 * generation + (alive ? 0 : 1)
      return moves
    },
  }
}
