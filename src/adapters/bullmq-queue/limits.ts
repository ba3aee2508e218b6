// The rate limit of a queue: how many jobs may start within a window, across all threads and processes.
//
// Invariant: a job is counted before it is taken, so the limit is never exceeded.

import type { Millis } from '../../base/units.js'
import { msLeft, RateCounts } from '../rate-counts.js'
import type { JobQueue, Settings } from './queue.js'
import { keyOf, numberOf } from './records.js'

export interface Limit {
  readonly max: number
  readonly duration: Millis
}

/** `queue.rateLimit(ms)` sets the count to this number plus `ms`, which counts as beyond every limit. */
const stopped = 2 ** 52

/** The limit of the queue takes precedence over the limit of the worker. */
export function limitOf({ max, duration }: Settings, own: Limit | undefined): Limit | undefined {
  if (max === undefined && !own?.max) return undefined
  const windowMs = Math.floor(Math.abs(numberOf(duration ?? own?.duration)))
  return { max: numberOf(max ?? own?.max), duration: Math.max(windowMs, 1) }
}

export class RateLimiter {
  private readonly counts: RateCounts
  private readonly key: string

  constructor(private readonly queue: JobQueue) {
    this.key = keyOf('rate', queue.name)
    this.counts = new RateCounts(queue.store.bucket, 'ringspun/bullmq')
  }

  /** Counts a job that is about to start. Returns 0, or the time until a job may start. */
  async admit({ max, duration }: Limit): Promise<Millis> {
    const count = await this.queue.store.persist(() => this.counts.add(this.key, 1, duration))
    return count.hits <= max ? 0 : Math.max(msLeft(count), 1)
  }

  /** Uncounts a job that did not start. */
  async takeBack(): Promise<void> {
    await this.queue.store.persist(() => this.counts.takeBack(this.key))
  }

  /** The rest of the window if `max` jobs have started in it, and otherwise 0. */
  async msUntilFree(max: number, duration = Number.POSITIVE_INFINITY): Promise<Millis> {
    const { counts, key } = this
    const { store } = this.queue
    const count = await store.persist(() => counts.get(key))
    if (count === undefined || count.hits < Math.min(max, stopped)) return 0
    const windowMs = count.hits >= stopped ? count.hits - stopped : duration
    return Math.max(msLeft(await store.persist(() => counts.shorten(key, count, windowMs))), 0)
  }

  /** The rest of the window, or -2 without one, as Redis reports it. */
  async msOfWindow(): Promise<Millis> {
    const count = await this.queue.store.persist(() => this.counts.get(this.key))
    return count === undefined ? -2 : msLeft(count)
  }

  async stopFor(ms: Millis): Promise<void> {
    const hits = Math.min(stopped + Math.max(Math.ceil(ms), 0), Number.MAX_SAFE_INTEGER)
    await this.queue.store.persist(() => this.counts.set(this.key, hits, ms))
  }

  async reset(): Promise<boolean> {
    return this.queue.store.persist(() => this.counts.remove(this.key))
  }
}
