// Helpers that all adapters share. Adapters store one value per key, so they refuse a bucket with siblings.

import { createHash } from 'node:crypto'
import { RingspunError, withRemedy } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { Bucket, PutOptions } from '../client/api/api.js'
import { describe } from '../client/arguments/keys.js'
import type { ClusterBucket } from '../client/bucket/bucket.js'
import { expiresMax } from '../client/bucket/change.js'
import type { Cache } from '../client/cache/api/api.js'
import { threadWall } from '../runtime/threads/clock.js'
import { AdapterBucket } from './adapter-bucket.js'

/** A bucket, or a promise of one. Calls wait until the promise is settled. */
export type BucketSource = Bucket<unknown> | PromiseLike<Bucket<unknown>>

/** An adapter's requirements for its bucket. */
export interface BucketNeeds {
  /** Whether the adapter is a rate limiter, which needs counters and reports outages to its library. */
  readonly isLimiter?: boolean
  /** Why a cache is unsuitable. The error message puts it after "because". */
  readonly whyNoCache?: string
  /** Whether the adapter would also have accepted a cache. */
  readonly acceptsCache?: boolean
}

/** Recognizes a cache by its methods, so that an application's wrapper counts as one too. */
export function isCache(store: unknown): store is Cache<unknown> {
  const { getOrSet, namespace } = Object(store) as Partial<Cache<unknown>>
  return typeof getOrSet === 'function' && typeof namespace === 'function'
}

export function isThenable<T>(source: T | PromiseLike<T>): source is PromiseLike<T> {
  return typeof (source as Partial<PromiseLike<T>> | undefined)?.then === 'function'
}

/** Throws `option-invalid` for an unsuitable bucket. If a promise yields one, every call fails that way. */
export function checkedBucket<T>(
  source: BucketSource,
  adapter: string,
  needs: BucketNeeds = {},
): AdapterBucket<T> {
  const check = (bucket: Bucket<unknown>) => checkBucket<T>(bucket, adapter, needs)
  const checked = isThenable(source) ? Promise.resolve(source).then(check) : check(source)
  return new AdapterBucket(checked, adapter, !needs.isLimiter)
}

function checkBucket<T>(bucket: Bucket<unknown>, adapter: string, needs: BucketNeeds): Bucket<T> {
  const { isLimiter, whyNoCache, acceptsCache } = needs
  if (isCache(bucket)) {
    const reason = `${adapter} needs a bucket, not a cache${whyNoCache ? `, because ${whyNoCache}` : ''}`
    const error = new RingspunError('option-invalid', reason)
    throw withRemedy(error, 'pass cluster.bucket(name)')
  }
  if (typeof bucket?.properties !== 'object') {
    const expected = acceptsCache
      ? 'a cache or a bucket: pass cluster.cache(name) or cluster.bucket(name)'
      : 'a bucket: pass cluster.bucket(name)'
    throw new RingspunError('option-invalid', `${adapter} takes ${expected}`)
  }
  if (bucket.properties.conflicts !== 'last-write-wins') {
    const reason = `${adapter} needs one value per key, but the bucket '${bucket.name}' keeps siblings`
    const error = new RingspunError('option-invalid', reason, { bucket: bucket.name })
    throw withRemedy(
      error,
      'pass a new bucket with { exact: true }, or convert this one with admin.makeExact',
    )
  }
  if (isLimiter && bucket.properties.home === 'all' && bucket.properties.exact !== true) {
    const reason = `${adapter} needs counters, which the replicated bucket '${bucket.name}' does not support`
    const error = new RingspunError('option-invalid', reason, { bucket: bucket.name })
    throw withRemedy(
      error,
      "use a bucket with { exact: true, home: 'all' }, or with home: 'none' for a limit per host",
    )
  }
  return bucket as Bucket<T>
}

/** Warns if the cluster has a home, but the bucket does not. An application's wrapper may lack the method. */
export function warnUnlessReplicated(bucket: object, kind: 'limiter' | 'queue'): void {
  const own: Partial<ClusterBucket<unknown>> = bucket
  own.warnUnlessReplicated?.(kind)
}

/**
 * Longer keys are hashed, because frameworks build keys from URLs and arguments that can exceed a bucket's
 * key limit. A character takes at most 4 bytes.
 */
const keyCharactersMax = 8_192

/** Returns a key that every bucket accepts. */
export function boundedKey(key: string): string {
  if (key === '' || !key.isWellFormed()) return `sha256-utf16:${digestOf(key)}`
  return key.length <= keyCharactersMax ? key : `sha256:${createHash('sha256').update(key).digest('hex')}`
}

/** Hashes the string as UTF-16, which keeps lone surrogates distinct. */
export function digestOf(text: string): string {
  return createHash('sha256').update(text, 'utf16le').digest('hex')
}

/** A TTL of 1,000 years or more counts as infinite. Buckets accept expiry times only up to the year 9999. */
export const endless: Millis = 1_000 * 366 * 86_400_000

/**
 * Reads a library's TTL, and returns 0 if there is none. A TTL from the environment is a string. Throws
 * `option-invalid` for anything else than a number, which must not be taken for "no expiry".
 */
export function millisOf(given: unknown): Millis {
  if (given === undefined || given === null || given === false) return 0
  const isNumeric =
    typeof given === 'string' ? given.trim() !== '' : ['number', 'bigint'].includes(typeof given)
  if (isNumeric && !Number.isNaN(Number(given))) return Number(given)
  const reason = `a ttl must be a number, got ${describe(given)}`
  throw withRemedy(
    new RingspunError('option-invalid', reason, { option: 'ttl' }),
    'pass the lifetime as a plain number, in milliseconds, or in seconds for unstorage',
  )
}

/**
 * Converts a library's TTL into put options. Libraries express "no expiry" as a missing or infinite TTL, and
 * the bucket's own `ttl` then applies. A negative TTL has passed.
 */
export function lifetime(given: unknown): Pick<PutOptions, 'ttl' | 'expiresAt'> {
  const ttl = millisOf(given)
  if (ttl < 0) return { expiresAt: expiryAfter(-1_000) }
  return !ttl || ttl >= endless ? {} : { ttl }
}

/** Returns the expiry time `ms` from now, on the cluster's clock. */
export function expiryAfter(ms: Millis): Millis {
  return Math.min(threadWall() + ms, expiresMax)
}
