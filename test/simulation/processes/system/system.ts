// The simulated operating system: its processes, its clock, and the loop that runs one event at a time.
//
// Invariant: an event and all of its microtasks finish before the next event starts, so that the whole of it
// is attributed to one thread. Nothing but the timeline decides which event runs next.

import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promptCollection } from '../../../../dist/base/system/shared-memory.js'
import type { Millis } from '../../../../dist/base/units.js'
import { Timeline } from '../../../../dist/lab/sim/timeline.js'
import type { Program } from './library.js'
import { type Kernel, type Process, Thread } from './thread.js'

/** Node.js drains the microtasks after each immediate, so one turn of the real event loop runs this many. */
const eventsPerTurn = 512
/** Reading the clock takes time, so that a loop that waits for it ends. */
const clockReadMs: Millis = 0.0005

export class System implements Kernel {
  readonly timeline = new Timeline()
  readonly dir = realpathSync(mkdtempSync(join(tmpdir(), 'ringspun-sim-')))
  readonly processes: Process[] = []
  /** The uncaught errors, each of which has ended its thread. */
  readonly crashes: string[] = []
  /** A hash of the time and the thread of every event so far. */
  eventHash = 0
  threadCount = 0
  private last: Thread | undefined
  private hasEntered = false

  constructor(
    /** Determines the schedule: the latencies, and all randomness of the threads. */
    readonly seed: number,
    readonly diskMs: Millis,
    readonly note: (text: string) => void,
  ) {}

  get now(): Millis {
    return this.timeline.now
  }

  readClock(): Millis {
    this.timeline.now += clockReadMs
    return this.timeline.now
  }

  spawn(kind: string, program: Program): Thread {
    const pid = 101 + this.processes.length
    const process: Process = { pid, name: `${kind}-${pid}`, program, threads: [], nodes: new Map() }
    this.processes.push(process)
    return new Thread(this, process)
  }

  enter(thread: Thread, run: () => void): void {
    this.last = thread
    this.hasEntered = true
    this.eventHash = (Math.imul(this.eventHash, 31) + this.now * 1e3 + thread.number) | 0
    try {
      thread.activate()
      run()
    } catch (error) {
      this.crash(error)
    }
  }

  private readonly crash = (error: unknown): void => {
    this.crashes.push(`${this.last?.name}: ${(error as Error | undefined)?.stack ?? error}`)
    this.last?.kill()
  }

  /** Runs events until `isDone` returns true, a thread crashes, or `msMax` of virtual time has passed. */
  async runUntil(isDone: () => boolean, msMax: Millis): Promise<void> {
    const end = this.now + msMax
    const hasEntered = () => this.hasEntered
    let isOver = false
    const step = () => {
      isOver ||= this.crashes.length > 0 || isDone()
      this.hasEntered = false
      isOver ||= !this.timeline.runUntil(hasEntered, end - this.now)
    }
    process.on('unhandledRejection', this.crash).on('uncaughtException', this.crash)
    while (!isOver) {
      for (let count = 0; count < eventsPerTurn; count++) setImmediate(step)
      await new Promise((resolve) => setImmediate(resolve))
    }
    process.off('unhandledRejection', this.crash).off('uncaughtException', this.crash)
  }

  close(): void {
    for (const { threads } of this.processes) threads[0]?.kill()
    rmSync(this.dir, { recursive: true, force: true })
    promptCollection()
  }
}
