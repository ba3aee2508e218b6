// Admission control (Dynamo 6.5). Background tasks that read the store (repair, handoff, comparisons, hints,
// reaping, warming) read one page at a time, and each page needs a slice. The number of slices per second
// depends on how long requests wait for their nodes. All nodes of a process share one measurement, because
// they share its CPU cores:
//
//     more than 1 % of the requests are late:     half as many slices
//     otherwise, while tasks use them:            a quarter more, and eventually no limit
//     no task has used any for a while:           few, because the next task may want many
//
// There is always a minimum, so that repair never stops.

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
const slicesMin = 20
const slicesFirst = 50
const slicesMax = 500
/** The slices of this much time may be used in one burst, as threads do not wake to the millisecond. */
const burstMs = 10
/** A waiting task gives up after ten seconds, so all waiting tasks get a slice within half that time. */
const waitSecondsMax = 5

/** How nodes notify each other that requests are late. */
export interface Lateness {
  /** Requests count as late until this time. */
  readonly lateUntil: Millis
  /** Declares this node's requests late until the given time. */
  declareLate(until: Millis): void
}

/** The possible reasons for the current slice rate. */
export const sliceReasons = ['no-requests', 'requests-late', 'requests-in-time', 'no-tasks'] as const

export class Admission {
  /** Slices per second. */
  slices = Number.POSITIVE_INFINITY
  reason: (typeof sliceReasons)[number] = 'no-requests'
  /** The number of slices that tasks have taken in this incarnation. */
  taken = 0
  private readonly waiting: (() => void)[] = []
  /** The peak length of the queue since it was last empty. */
  private queuedMost = 0
  /** When the next slice is available. */
  private sliceAt: Millis = 0
  private adjustAt: Millis = 0
  /** Counts since the last adjustment. */
  private requests = 0
  private late = 0
  private slicesTaken = 0

  /** Without `lateness` there is no limit. */
  constructor(
    private readonly now: () => Millis,
    private lateness: Lateness | undefined,
  ) {}

  /** Counts requests that were just received. `waitedMs` is an upper bound on how long they waited. */
  noteRequests(requests: number, waitedMs: Millis): void {
    this.requests += requests
    if (waitedMs > waitMsMax) this.late += requests
  }

  /** The number of tasks waiting for a slice. */
  get tasksWaiting(): number {
    return this.waiting.length
  }

  /** True while background tasks have no limit. */
  get isUnlimited(): boolean {
    return this.slices === Number.POSITIVE_INFINITY
  }

  /** Removes the limit for good, because the node is shutting down. */
  liftLimit(): void {
    this.lateness = undefined
    this.slices = Number.POSITIVE_INFINITY
    this.reason = 'no-requests'
  }

  /** Runs the task as soon as a slice is available, possibly synchronously. Tasks run in FIFO order. */
  schedule(task: () => void): void {
    if (this.waiting.length === 0 && this.takeSlice(this.now())) return task()
    this.waiting.push(task)
    this.queuedMost = Math.max(this.queuedMost, this.waiting.length)
  }

  private takeSlice(now: Millis): boolean {
    const sliceMs = 1000 / Math.max(this.slices, this.queuedMost / waitSecondsMax)
    this.sliceAt = Math.max(this.sliceAt, now - burstMs)
    if (this.sliceAt > now) return false
    this.sliceAt += sliceMs
    this.slicesTaken++
    this.taken++
    return true
  }

  nextDue(): Millis | undefined {
    return this.waiting.length === 0 ? undefined : this.sliceAt
  }

  pump(now: Millis): void {
    if (now >= this.adjustAt) this.adjust(now)
    let count = 0
    while (count < this.waiting.length && this.takeSlice(now)) count++
    const begun = this.waiting.splice(0, count)
    if (this.waiting.length === 0) this.queuedMost = 0
    for (const task of begun) task()
  }

  private adjust(now: Millis): void {
    this.adjustAt = now + windowMs
    if (this.lateness === undefined) return
    // A single late request is noise.
    if (this.late > 1 && this.late * lateShare > this.requests) this.lateness.declareLate(now + lateForMs)
    this.reason = this.reasonAt(now)
    if (this.reason === 'requests-late')
      this.slices = Math.max(slicesMin, Math.min(this.slices / 2, slicesFirst))
    else if (this.reason === 'no-requests') this.slices = Number.POSITIVE_INFINITY
    else if (this.reason === 'no-tasks') this.slices = slicesFirst
    else this.slices = this.slices > slicesMax ? Number.POSITIVE_INFINITY : this.slices * 1.25
    this.requests = 0
    this.late = 0
    this.slicesTaken = 0
  }
  private reasonAt(now: Millis): Admission['reason'] {
    if (this.lateness !== undefined && this.lateness.lateUntil > now) return 'requests-late'
    if (this.requests === 0) return 'no-requests'
    return this.slicesTaken === 0 ? 'no-tasks' : 'requests-in-time'
  }
}
