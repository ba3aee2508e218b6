// Request counts with fixed windows, for the rate limiter stores.
//
// Invariant: every hit counts exactly once, however many threads and processes add hits. Each count is a CRDT
// counter in the bucket, and expires with its window.

import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { Bucket, GetResult } from '../client/api/api.js'
import { threadWall } from '../runtime/threads/clock.js'
import type { AdapterBucket } from './adapter-bucket.js'
import {
  type BucketSource,
  boundedKey,
  checkedBucket,
  expiryAfter,
  warnUnlessReplicated,
} from './checked-bucket.js'

export interface Count {
  readonly hits: number
  /** When the window ends and the count expires, in milliseconds since 1970, or 0 for never. */
  readonly endsAt: Millis
}

const whyNoCache = 'a cache has no atomic counters, and may drop a count before its window ends'

export class RateCounts {
  private readonly bucket: AdapterBucket<number>
  private readonly prefix: string

  constructor(bucket: BucketSource, adapter: string, prefix = '') {
    this.bucket = checkedBucket<number>(bucket, adapter, { isLimiter: true, whyNoCache })
    this.prefix = prefix
    // If the bucket does not open, every call reports that.
    Promise.resolve(bucket)
      .then((opened) => warnUnlessReplicated(opened, 'limiter'))
      .catch(() => {})
  }

  private keyOf(key: string): string {
    return boundedKey(this.prefix + key)
  }

  /** Undefined while the bucket is opening. */
  get bucketName(): string | undefined {
    return this.bucket.opened?.name
  }

  private write<R>(key: string, write: (bucket: Bucket<number>, stored: string) => Promise<R>): Promise<R> {
    const stored = this.keyOf(key)
    return this.bucket.write([stored], (bucket) => write(bucket, stored))
  }

  async get(key: string): Promise<Count | undefined> {
    return countOf(await this.bucket.get(this.keyOf(key)))
  }

  async remove(key: string): Promise<boolean> {
    return this.bucket.delete(this.keyOf(key))
  }

  async clear(): Promise<void> {
    await this.bucket.clear(this.prefix)
  }

  /** Adds hits. The first hit starts a window of `windowMs`, where 0 means a window that never ends. */
  async add(key: string, hits: number, windowMs: Millis): Promise<Count> {
    const endsAt = endOf(windowMs)
    const sum = await this.write(key, (bucket, stored) =>
      bucket.counter(stored).add(hits, until(bucket, endsAt)),
    )
    // The window may have started earlier, with hits that were later taken back. The new hits count even if
    // its end cannot be read. This read does not wait for the hits of later requests.
    const known = await this.bucket.opened?.get(this.keyOf(key)).then(countOf, () => undefined)
    if (known === undefined) return { hits: sum, endsAt }
    return known.endsAt === 0 && endsAt !== 0
      ? this.extend(key, sum, windowMs)
      : { hits: sum, endsAt: known.endsAt }
  }

  /** Moves the end of the window to `windowMs` from now. */
  async extend(key: string, hits: number, windowMs: Millis): Promise<Count> {
    const endsAt = endOf(windowMs)
    await this.write(key, (bucket, stored) => bucket.expire(stored, endsAt).catch(unlessRefused))
    return { hits, endsAt }
  }

  /** Ends a window within `windowMs`. It can be longer only if the wall clock has moved backwards. */
  async shorten(key: string, count: Count, windowMs: Millis): Promise<Count> {
    return msLeft(count) > windowMs + 1 ? this.extend(key, count.hits, windowMs) : count
  }

  /** Takes one hit back, if there is one. */
  async takeBack(key: string): Promise<Count | undefined> {
    await this.write(key, (bucket, stored) => bucket.counter(stored).add(-1, { min: 0 }).catch(unlessRefused))
    return this.get(key)
  }

  /** Starts a new window with this count. */
  async set(key: string, hits: number, windowMs: Millis): Promise<Count> {
    const endsAt = endOf(windowMs)
    await this.write(key, (bucket, stored) => bucket.put(stored, hits, until(bucket, endsAt)))
    return { hits, endsAt }
  }
}

function countOf({ value, expiresAt }: GetResult<number>): Count | undefined {
  return value === undefined ? undefined : { hits: value, endsAt: expiresAt }
}

/** Returns the expiry for a window. Only a bucket with a `ttl` accepts an infinite one. */
function until({ properties }: Bucket<number>, endsAt: Millis): { ttl?: Millis; expiresAt?: Millis } {
  if (endsAt !== 0) return { expiresAt: endsAt }
  return properties.ttl === 0 ? {} : { ttl: Number.POSITIVE_INFINITY }
}

function endOf(windowMs: Millis): Millis {
  return windowMs > 0 ? expiryAfter(windowMs) : 0
}

/** Counts a request. A zero-length window is over before the next request, so nothing is stored. */
export async function hit(counts: RateCounts, key: string, windowMs: Millis): Promise<Count> {
  return windowMs > 0 ? counts.add(key, 1, windowMs) : { hits: 1, endsAt: threadWall() }
}

/** Returns the time until a window ends, or -1 if it never does. */
export function msLeft({ endsAt }: Count): Millis {
  return endsAt === 0 ? -1 : Math.max(0, Math.ceil(endsAt - threadWall()))
}

/** Ignores a failed condition, which means that there is no hit to take back or that the count is gone. */
function unlessRefused(error: unknown): void {
  if (!(error instanceof RingspunError && error.code === 'condition-failed')) throw error
}
