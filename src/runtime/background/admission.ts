// Admission control (Dynamo 6.5). A background task needs a slice for each step, and the slice limits the
// rows of that step. Slices are small while requests arrive, and as large as the task likes on an idle node.
// Their number per second depends on how long requests wait for their nodes. All nodes of a process share one
// measurement, because they share its CPU cores:
//
//     more than 1 % of the requests are late:     half as many slices
//     otherwise, while tasks use them:            a quarter more, and eventually no limit
//     no task has used any for a while:           few, because the next task may want many
//
// Warming costs most on other threads, in the store and the garbage collector, so it can fill the cores while
// every node responds in time. Its own rate follows the same rule, but by the CPU time of the process.
//
// There is always a minimum, so that repair never stops. docs/internals/threads.md lists the tasks.

import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'

/** A request that waits longer than this is late. */
const waitMsMax = 5
/** One late request in this many is acceptable. */
const lateShare = 100
/** How often the number of slices is adjusted. */
const windowMs = 100
/** How long a declaration of lateness lasts: over one window, because nodes adjust at different times. */
const lateForMs = 1.5 * windowMs
/** Slices per second: the minimum, the initial rate, and the highest rate before the limit is lifted. */
export const slicesMin = 40
const slicesFirst = 50
const slicesMax = 1000
/**
 * The highest rate for deletions while requests arrive. Much of their cost falls on the batches that durable
 * puts wait for, and that wait does not show as lateness.
 */
export const deletingSlicesMax = 100
/** While requests arrive, warming slows down if the process uses more than this share of its cores. */
export const warmingCpuShareMax = 0.4
/** The slices of this much time may be used in one burst, as threads do not wake to the millisecond. */
const burstMs = 10
/** A waiting task gives up after ten seconds, so all waiting tasks get a slice within half that time. */
const waitSecondsMax = 5

/** The rows in a slice while requests arrive, by what the task does with each row. */
export const sliceRows = { read: 256, write: 64, delete: 32 } as const
/** A smaller page would cost about as much as one of this size. */
const sliceRowsMin = 32
/**
 * A slice grows up to this factor by the budget that has gone unused since the previous one. Tasks thus keep
 * their rate when turns or round trips are slow.
 */
const sliceGrowthMax = 2
/** Every replica deletes what a reaper finds, so a reaper gets fewer rows than other deleting tasks. */
export const reapsPerSlice = 12
/** The reaper may work this many times as fast as its future work arrives. */
const reapHeadroom = 2
/** The weight of one window in the moving average of mortal writes. */
const smoothing = 1 / 8

export type Work = keyof typeof sliceRows

/** The limits of one step. */
export interface Slice {
  readonly rows: number
  readonly bytes: number
}

export const fullSlice: Slice = { rows: Number.POSITIVE_INFINITY, bytes: limits.walkBytesMax }

interface Step {
  readonly work: Work
  readonly run: (slice: Slice) => void
}

/** How nodes notify each other that requests are late. */
export interface Lateness {
  /** Requests count as late until this time. */
  readonly lateUntil: Millis
  /** Declares this node's requests late until the given time. */
  declareLate(until: Millis): void
}

/** What competes with warming for the cores. */
export interface ProcessLoad {
  /** The CPU time that all threads of the process have used so far, divided by the number of cores. */
  cpuMsPerCore(): Millis
  /** Whether any node has just received a request. */
  hasRecentRequests(): boolean
}

/** The possible reasons for the current slice rate. */
export const sliceReasons = ['no-requests', 'requests-late', 'requests-in-time', 'no-tasks'] as const

export class Admission {
  /** Slices per second. */
  slices = Number.POSITIVE_INFINITY
  /** How many of those slices warming may use per second, unless a request or a task waits for it. */
  warmingSlices = Number.POSITIVE_INFINITY
  reason: (typeof sliceReasons)[number] = 'no-requests'
  /** The number of slices that tasks have taken in this incarnation. */
  taken = 0
  private readonly waiting: Step[] = []
  /** Deletions that `deletingSlicesMax` keeps out of the queue, and when the next one may enter it. */
  private readonly deletions: Step[] = []
  private deletionAt: Millis = 0
  /** The peak length of the queue since it was last empty. */
  private queuedMost = 0
  /** When the next slice is available. */
  private sliceAt: Millis = 0
  private adjustAt: Millis = 0
  /** Counts since the last adjustment. */
  private requests = 0
  private late = 0
  private slicesTaken = 0
  private mortalWritesBefore = 0
  private mortalWritesPerSecond = 0
  private cpuMsBefore: Millis = 0

  /** Without `lateness` there is no limit. `mortalWrites` counts written tombstones and expiring values. */
  constructor(
    private readonly now: () => Millis,
    private lateness: Lateness | undefined,
    private readonly mortalWrites: () => number = () => 0,
    private readonly load?: ProcessLoad,
  ) {}

  /** Counts requests that were just received. `waitedMs` is an upper bound on how long they waited. */
  noteRequests(requests: number, waitedMs: Millis): void {
    this.requests += requests
    if (waitedMs > waitMsMax) this.late += requests
  }

  /** The number of tasks waiting for a slice. */
  get tasksWaiting(): number {
    return this.waiting.length + this.deletions.length
  }

  /** True while background tasks have no limit. */
  get isUnlimited(): boolean {
    return this.slices === Number.POSITIVE_INFINITY
  }

  private get isIdle(): boolean {
    return this.reason === 'no-requests'
  }

  /** How many objects the reaper may purge per second. It grows with the writes that create them. */
  get reapsPerSecond(): number {
    if (this.isIdle) return Number.POSITIVE_INFINITY
    const slices = Math.min(this.slices, deletingSlicesMax)
    return slices * reapsPerSlice + reapHeadroom * this.mortalWritesPerSecond
  }

  /** Removes the limit for good, because the node is shutting down. */
  liftLimit(): void {
    this.lateness = undefined
    this.slices = Number.POSITIVE_INFINITY
    this.warmingSlices = Number.POSITIVE_INFINITY
    this.reason = 'no-requests'
  }

  /** Runs a step as soon as a slice is available, possibly synchronously. Steps run in FIFO order. */
  schedule(run: Step['run'], work: Work = 'read'): void {
    if (work === 'delete' && !this.isIdle) this.deletions.push({ work, run })
    else this.enqueue({ work, run })
  }

  private enqueue(step: Step): void {
    const slice = this.waiting.length === 0 ? this.takeSlice(step.work, this.now()) : undefined
    if (slice !== undefined) return step.run(slice)
    this.waiting.push(step)
    this.queuedMost = Math.max(this.queuedMost, this.waiting.length)
  }

  private takeSlice(work: Work, now: Millis): Slice | undefined {
    if (this.sliceAt > now) return undefined
    // A long queue gets more slices, but smaller ones.
    const sliceMs = 1000 / Math.max(this.slices, this.queuedMost / waitSecondsMax)
    const unusedMs = Math.max(0, now - burstMs - this.sliceAt)
    this.sliceAt += unusedMs + sliceMs
    this.slicesTaken++
    this.taken++
    return this.isIdle ? fullSlice : this.sliceOf(work, unusedMs + sliceMs)
  }

  /** Returns a slice with the budget of this much time. */
  private sliceOf(work: Work, ms: Millis): Slice {
    const scaleMax = work === 'delete' && this.slices > slicesFirst ? 1 : sliceGrowthMax
    const scale = this.isUnlimited ? scaleMax : Math.min(scaleMax, (ms * this.slices) / 1000)
    const rows = Math.max(sliceRowsMin, Math.round(sliceRows[work] * scale))
    return { rows, bytes: (fullSlice.bytes * scale) / sliceGrowthMax }
  }

  nextDue(): Millis | undefined {
    if (this.waiting.length > 0) return this.sliceAt
    return this.deletions.length > 0 ? this.deletionAt : undefined
  }

  pump(now: Millis): void {
    if (now >= this.adjustAt) this.adjust(now)
    if (this.deletions.length > 0 && now >= this.deletionAt) {
      this.deletionAt = now + 1000 / deletingSlicesMax
      this.enqueue(this.deletions.shift() as Step)
    }
    if (this.waiting.length === 0) return
    const granted: Slice[] = []
    for (const { work } of this.waiting) {
      const slice = this.takeSlice(work, now)
      if (slice === undefined) break
      granted.push(slice)
    }
    const begun = this.waiting.splice(0, granted.length)
    if (this.waiting.length === 0) this.queuedMost = 0
    for (const [at, { run }] of begun.entries()) run(granted[at] as Slice)
  }

  private adjust(now: Millis): void {
    const elapsedMs = now - this.adjustAt + windowMs
    this.adjustAt = now + windowMs
    if (this.lateness === undefined) return
    this.measureMortalWrites(elapsedMs)
    // A single late request is noise.
    if (this.late > 1 && this.late * lateShare > this.requests) this.lateness.declareLate(now + lateForMs)
    this.reason = this.reasonAt(now)
    if (this.reason === 'requests-late') this.slices = lowered(this.slices)
    else if (this.reason === 'no-requests') this.slices = Number.POSITIVE_INFINITY
    else if (this.reason === 'no-tasks') this.slices = slicesFirst
    else this.slices = raised(this.slices)
    if (this.load !== undefined) this.adjustWarming(this.load, elapsedMs)
    this.requests = 0
    this.late = 0
    this.slicesTaken = 0
  }

  private adjustWarming(load: ProcessLoad, elapsedMs: Millis): void {
    const cpuMs = load.cpuMsPerCore()
    const isContended = cpuMs - this.cpuMsBefore > warmingCpuShareMax * elapsedMs
    this.cpuMsBefore = cpuMs
    if (!load.hasRecentRequests()) this.warmingSlices = Number.POSITIVE_INFINITY
    else if (isContended) this.warmingSlices = lowered(this.warmingSlices)
    else this.warmingSlices = this.slicesTaken === 0 ? slicesFirst : raised(this.warmingSlices)
  }

  private measureMortalWrites(elapsedMs: Millis): void {
    const total = this.mortalWrites()
    const perSecond = ((total - this.mortalWritesBefore) * 1000) / elapsedMs
    const weight = Math.min(1, (smoothing * elapsedMs) / windowMs)
    this.mortalWritesPerSecond += (perSecond - this.mortalWritesPerSecond) * weight
    this.mortalWritesBefore = total
  }

  private reasonAt(now: Millis): Admission['reason'] {
    if (this.lateness !== undefined && this.lateness.lateUntil > now) return 'requests-late'
    if (this.requests === 0) return 'no-requests'
    return this.slicesTaken === 0 ? 'no-tasks' : 'requests-in-time'
  }
}

function lowered(slices: number): number {
  return Math.max(slicesMin, Math.min(slices / 2, slicesFirst))
}

function raised(slices: number): number {
  return slices > slicesMax ? Number.POSITIVE_INFINITY : slices * 1.25
}
