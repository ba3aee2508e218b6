// A simulated thread: an event loop that can be paused and killed between any two events.
//
// Invariant: a dead thread runs no further event, and a paused one keeps the order within each phase of its
// event loop.

import { EventEmitter } from 'node:events'
import { assert } from '../../../../dist/base/assert.js'
import { type Random, randomBelow, seededRandom } from '../../../../dist/base/random.js'
import type { Millis, NodeId } from '../../../../dist/base/units.js'
import type { Timeline } from '../../../../dist/lab/sim/timeline.js'
import type { LocalCluster } from '../../../../dist/owner/cluster/cluster.js'
import type { ModuleState, Program } from './library.js'

export interface Process {
  readonly pid: number
  readonly name: string
  readonly program: Program
  /** The main thread comes first. */
  readonly threads: Thread[]
  /** The worker thread on which each node was last started. */
  readonly nodes: Map<NodeId, Thread>
  /** The cluster whose nodes this process runs, once it has opened. */
  cluster?: LocalCluster
  output?: { write(text: string): unknown }
}

/** The operating system, as its threads see it. */
export interface Kernel {
  readonly seed: number
  /** A real directory. Small files, locks and memory mappings are real, but are only used synchronously. */
  readonly dir: string
  /** The duration of every call to a store. */
  readonly diskMs: Millis
  readonly timeline: Timeline
  readonly now: Millis
  readonly processes: readonly Process[]
  /** The number of threads that have been started. */
  threadCount: number
  /** Adds a line to the trace. */
  note(text: string): void
  readClock(): Millis
  /** Starts a process that has loaded this program, and returns its main thread. */
  spawn(kind: string, program: Program): Thread
  /** Runs one event of a thread. Call it at most once per event of the timeline. */
  enter(thread: Thread, run: () => void): void
}

export const phases = { timers: 0, io: 1, immediates: 2 } as const

export interface Task {
  readonly run: () => void
  readonly phase: number
  isCancelled: boolean
}

/** A timer, port, socket, server or worker that is open. `toString` describes it. */
export interface Handle {
  /** Whether it keeps the event loop of its thread running. */
  hasRef(): boolean
}

/** The random streams below this number belong to the plan and the workloads. */
const firstStream = 1_000_000

let running: Thread | undefined

/** The thread whose event is running. The library's clocks, timers and sockets belong to it. */
export function currentThread(): Thread {
  assert(running !== undefined, 'the library runs only in a simulated thread')
  return running
}

/** Returns an accessor for a table of which each system has its own, such as its open files. */
export function perSystem<T>(create: () => T): () => T {
  const tables = new WeakMap<Kernel, T>()
  return () => tables.getOrInsertComputed(currentThread().system, create)
}

export class Thread {
  /** Unique within the process, like `threadId`. */
  readonly id: number
  /** Unique within the system. */
  readonly number: number
  readonly name: string
  readonly random: Random
  readonly environment: Map<unknown, unknown>
  readonly globals = { queueMicrotask }
  /** The events of `process`, such as signals. */
  readonly events = new EventEmitter().setMaxListeners(0)
  /** Releases what the thread owns when it dies. */
  readonly atExit = new Set<() => void>()
  /** The library's handles. What the application posts to its thread is not among them. */
  readonly handles = new Set<Handle>()
  isDead = false
  private pausedUntil: Millis = 0
  private pausesMs: Millis = 0
  private readonly overdue: Task[] = []
  private modules: ModuleState | undefined

  constructor(
    readonly system: Kernel,
    readonly process: Process,
    parent?: Thread,
  ) {
    this.id = process.threads.push(this) - 1
    this.number = system.threadCount++
    this.name = this.id === 0 ? process.name : `${process.name}/${this.id}`
    this.random = seededRandom(system.seed, firstStream + this.number)
    this.environment = new Map(parent?.environment)
  }

  /** The total time for which this thread has been paused so far. */
  get pausedMs(): Millis {
    return this.pausesMs - Math.max(0, this.pausedUntil - this.system.now)
  }

  /** Makes this the current thread, and gives the library its module variables. */
  activate(): void {
    running = this
    const { program } = this.process
    if (this.modules === undefined) this.modules = program.instantiate()
    else program.switchTo(this.modules)
  }

  moduleVariables(): ModuleState {
    this.process.program.save()
    return this.modules ?? []
  }

  /** Draws the delay of a message or a wake-up. A few take much longer than the rest. */
  latency(): Millis {
    const tail = this.random() < 0.02 ? this.random() * this.random() : 0
    return 0.01 + this.random() * 0.1 + 20 * tail * tail
  }

  post(ms: Millis, run: () => void, phase: number = phases.io): Task {
    const task: Task = { run, phase, isCancelled: false }
    this.system.timeline.schedule(ms, () => {
      if (this.isDead || task.isCancelled) return
      if (this.system.now < this.pausedUntil || this.overdue.length > 0) this.overdue.push(task)
      else this.system.enter(this, run)
    })
    return task
  }

  /** Runs the callback of a call that Node.js would pass to libuv's pool. */
  soon(run: () => void): void {
    this.post(0.05 + this.random() * 2, run)
  }

  sleep(ms: Millis): Promise<void> {
    return new Promise((resolve) => this.post(ms, resolve, phases.timers))
  }

  /** Afterwards, the overdue events run phase by phase, starting wherever the event loop had stopped. */
  pause(ms: Millis): void {
    const { now, timeline } = this.system
    const until = now + ms
    if (until <= this.pausedUntil) return
    this.pausesMs += until - Math.max(now, this.pausedUntil)
    this.pausedUntil = until
    timeline.schedule(ms + 1e-6, () => {
      const first = randomBelow(this.random, 3)
      this.overdue.sort((a, b) => ((a.phase + first) % 3) - ((b.phase + first) % 3))
      this.catchUp()
    })
  }

  private readonly catchUp = (): void => {
    if (this.isDead || this.system.now < this.pausedUntil) return
    const task = this.overdue.shift()
    if (task === undefined) return
    this.system.timeline.schedule(0, this.catchUp)
    if (!task.isCancelled) this.system.enter(this, task.run)
  }

  /** Ends the thread like `process.exit`. Call it from one of its own events. */
  exit(): void {
    this.events.emit('exit', 0)
    this.kill()
  }

  /** Killing the main thread kills the process. */
  kill(): void {
    if (this.isDead) return
    this.isDead = true
    if (this.id === 0) for (const other of this.process.threads) other.kill()
    for (const release of [...this.atExit]) release()
  }
}
