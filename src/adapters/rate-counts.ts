// Counts of requests, each with the end of its window, for the stores of rate limiters.
//
// Invariant: every hit counts once, from however many threads and processes they come: a count is a counter of the bucket, and expires
// with its window.

import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { threadWall } from '../runtime/threads/clock.js'
import type { AdapterBucket } from './awaited-bucket.js'
import { type BucketSource, boundedKey, checkedBucket, expiryAfter } from './checked-bucket.js'

export interface Count {
  readonly hits: number
  /** When the window ends and the count is forgotten, in milliseconds since 1970. 0: never. */
  readonly endsAt: Millis
}

export class RateCounts {
  private readonly bucket: AdapterBucket<number>
  private readonly prefix: string

  constructor(bucket: BucketSource, adapter: string, prefix = '') {
    this.bucket = checkedBucket<number>(bucket, adapter)
    this.prefix = prefix
  }

  private keyOf(key: string): string {
    return boundedKey(this.prefix + key)
  }

  /** Undefined while the bucket is opening. */
  get bucketName(): string | undefined {
    return this.bucket.name
  }

  /** Calls `write` with the expiry for a window. Only a bucket with a `ttl` accepts an infinite one. */
  private until<R>(
    endsAt: Millis,
    write: (expiry: { ttl?: Millis; expiresAt?: Millis }) => Promise<R>,
  ): Promise<R> {
    if (endsAt !== 0) return write({ expiresAt: endsAt })
    return this.bucket.withTtl((ttl) => write(ttl === 0 ? {} : { ttl: Number.POSITIVE_INFINITY }))
  }

  async get(key: string): Promise<Count | undefined> {
    const { value, expiresAt } = await this.bucket.get(this.keyOf(key))
    return value === undefined ? undefined : { hits: value, endsAt: expiresAt }
  }

  async remove(key: string): Promise<boolean> {
    return (await this.bucket.delete(this.keyOf(key))).existed
  }

  async clear(): Promise<void> {
    await this.bucket.clear(this.prefix === '' ? {} : { prefix: this.prefix })
  }

  /** Adds hits. The first ones begin a window of `windowMs`; 0: one without an end. */
  async add(key: string, hits: number, windowMs: Millis): Promise<Count> {
    const endsAt = endOf(windowMs)
    const sum = await this.until(endsAt, (expiry) => this.bucket.counter(this.keyOf(key)).add(hits, expiry))
    // The window may have begun earlier, with hits that were taken back. These hits count, whether or not its end can be read.
    const known = await this.get(key).catch(() => undefined)
    if (known === undefined) return { hits: sum, endsAt }
    return known.endsAt === 0 && endsAt !== 0
      ? this.extend(key, sum, windowMs)
      : { hits: sum, endsAt: known.endsAt }
  }

  /** Has the window end after `windowMs` from now. */
  async extend(key: string, hits: number, windowMs: Millis): Promise<Count> {
    const endsAt = endOf(windowMs)
    await this.bucket.expire(this.keyOf(key), endsAt).catch(unlessRefused)
    return { hits, endsAt }
  }

  /** Takes one hit back, if there is one. */
  async takeBack(key: string): Promise<Count | undefined> {
    await this.bucket.counter(this.keyOf(key)).add(-1, { min: 0 }).catch(unlessRefused)
    return this.get(key)
  }

  /** Begins a window with this count. */
  async set(key: string, hits: number, windowMs: Millis): Promise<Count> {
    const endsAt = endOf(windowMs)
    await this.until(endsAt, (expiry) => this.bucket.put(this.keyOf(key), hits, expiry))
    return { hits, endsAt }
  }
}

function endOf(windowMs: Millis): Millis {
  return windowMs > 0 ? expiryAfter(windowMs) : 0
}

/** Counts a request. A window without a length has ended by the next one. */
export async function hit(counts: RateCounts, key: string, windowMs: Millis): Promise<Count> {
  return windowMs > 0 ? counts.add(key, 1, windowMs) : { hits: 1, endsAt: threadWall() }
}

/** The time until the end of a window; -1 for one without an end. */
export function msLeft({ endsAt }: Count): Millis {
  return endsAt === 0 ? -1 : Math.max(0, Math.ceil(endsAt - threadWall()))
}

/** There is no hit to take back, or no count any more. */
function unlessRefused(error: unknown): void {
  if (!(error instanceof RingspunError && error.code === 'condition-failed')) throw error
}
