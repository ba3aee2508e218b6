// This thread's cached view of the head of a queue, so that most jobs are taken without a range read.
//
// Invariant: a job is proposed to one worker of this thread at a time, in queue order unless workers of other
// threads compete for it. The conditional write of the job decides which worker gets it.

import type { Millis } from '../../base/units.js'
import { isDue } from './clock.js'
import { type JobLists, quietMs } from './lists.js'
import type { Place } from './records.js'

/** A read fetches four times as many keys as were used since the previous read, within these bounds. */
const readMin = 64
const readMax = 512
/** The view expires because the notification of a more urgent job may have been lost. */
const freshMs: Millis = 1_000
/** After lost races, the next job is picked at random from the first 2, 4, 8 and so on. */
const spreadMax = 6

/** `contested` means that another worker holds the job, and `gone` that it left the list in another way. */
export type ClaimOutcome = 'taken' | 'contested' | 'gone'

export class Front {
  private keys: string[] = []
  private isPrioritized = false
  /** The view ends where its list ends. */
  private isWhole = false
  /** No prioritized job follows the view. */
  private isLast = false
  private isOutdated = true
  private expiresAt: Millis = 0
  private reading: Promise<void> | undefined
  private readonly tried = new Set<string>()
  /** Jobs that were claimed during the current read, which may still return them. */
  private readonly takenMeanwhile = new Set<string>()
  private picks = 0
  private spread = 0
  private claims: Promise<void> = Promise.resolve()
  /** Jobs that this thread is still adding as part of a batch. */
  private readonly coming = new Set<string>()
  private hasPassedOver = false

  constructor(private readonly lists: JobLists) {}

  /** A job now waits at this place, or at an unknown one. The key is known if this thread moved the job. */
  notice(place: Place | undefined, key?: string): void {
    const isAtTail = place?.list === 'wait' && place.turn > 0 && !this.isPrioritized
    if (!isAtTail || this.reading !== undefined) this.isOutdated = true
    else if (key === undefined || this.keys.length >= readMax) this.isWhole = false
    else if (this.keys.includes(key) || this.tried.has(key)) this.isOutdated = true
    else if (this.isWhole) {
      this.keys.push(key)
      this.expiresAt = Math.min(this.expiresAt, Date.now() + freshMs)
    }
  }

  /** Hides a job until `release`, so that it cannot overtake earlier jobs of its batch. */
  hold(key: string): void {
    this.coming.add(key)
  }

  release(keys: readonly string[]): void {
    for (const key of keys) this.coming.delete(key)
    if (this.hasPassedOver) this.isOutdated = true
  }

  /** The key of a job to claim, or undefined if none waits. The caller must call `settle` or `putBack`. */
  async next(): Promise<string | undefined> {
    for (let reads = 0; ; reads++) {
      if (this.isFresh || reads > 1) {
        const key = this.pick()
        if (key !== undefined) return key
        if (this.isWhole && (reads > 0 || this.isLast)) return undefined
      }
      await this.read()
    }
  }

  /** Like `next`, but returns undefined instead of reading. */
  known(): string | undefined {
    return this.isFresh ? this.pick() : undefined
  }

  private pick(): string | undefined {
    const at = Math.floor(Math.random() * Math.min(this.keys.length, 2 ** this.spread))
    const [key] = this.keys.splice(at, 1)
    if (key === undefined) return undefined
    this.tried.add(key)
    this.picks++
    // Reads ahead so that no worker has to wait. If this read fails, the next one reports the error.
    if (!this.isWhole && this.keys.length <= this.tried.size && this.isFresh) this.read().catch(() => {})
    return key
  }

  /** Makes concurrent claims resolve in the order in which their jobs were proposed. */
  async inOrder<T>(claim: Promise<T>): Promise<T> {
    const earlier = this.claims
    this.claims = Promise.allSettled([earlier, claim]).then(() => {})
    await earlier
    return claim
  }

  settle(key: string, outcome: ClaimOutcome): void {
    this.tried.delete(key)
    if (this.reading !== undefined) this.takenMeanwhile.add(key)
    if (outcome === 'taken') this.spread = Math.max(this.spread - 1, 0)
    if (outcome === 'contested') this.spread = Math.min(this.spread + 1, spreadMax)
  }

  /** The proposed job still waits. */
  putBack(key: string): void {
    this.tried.delete(key)
    this.isOutdated = true
  }

  get hasMore(): boolean {
    return this.keys.length > 0
  }

  /** Whether a job waits that no worker of this thread is claiming. */
  async hasJob(): Promise<boolean> {
    if (!this.isFresh || !this.hasMore) await this.read()
    // A job may have arrived during the read.
    return this.hasMore || this.isOutdated
  }

  private get isFresh(): boolean {
    return !this.isOutdated && !isDue(this.expiresAt, quietMs)
  }

  private read(): Promise<void> {
    this.reading ??= this.readLists().finally(() => {
      this.reading = undefined
    })
    return this.reading
  }

  private async readLists(): Promise<void> {
    const { lists, tried, coming, takenMeanwhile } = this
    const readAt = Date.now()
    const wanted = Math.min(Math.max(4 * this.picks, 4 * tried.size, readMin), readMax)
    const most = wanted + tried.size + coming.size
    const isFree = (key: string) => !tried.has(key) && !takenMeanwhile.has(key)
    // The old view stays usable during a read ahead, but not if it was outdated.
    if (this.isOutdated) this.expiresAt = 0
    this.isOutdated = false
    this.picks = 0
    takenMeanwhile.clear()
    const readsBoth = this.isPrioritized || (this.isWhole && this.keys.length === 0)
    const [all, first] = await Promise.all([
      lists.first('wait', most),
      readsBoth ? lists.first('prioritized', most) : undefined,
    ])
    const isExhausted = all.length < most && !all.some(isFree)
    const prioritized = first ?? (isExhausted ? await lists.first('prioritized', most) : undefined)
    this.isPrioritized = isExhausted && prioritized !== undefined && prioritized.length > 0
    const found = this.isPrioritized ? (prioritized as string[]) : all
    this.isWhole = found.length < most
    this.isLast = this.isPrioritized || prioritized?.length === 0
    this.hasPassedOver = found.some((key) => coming.has(key))
    this.keys = found.filter((key) => isFree(key) && !coming.has(key))
    this.expiresAt = readAt + (found.length === 0 ? quietMs : freshMs)
  }
}
