// What all adapters have in common: they keep one value a key, so they need a bucket in which the last write wins.

import { createHash } from 'node:crypto'
import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { Bucket } from '../client/api.js'
import { expiresMax } from '../client/bucket/change.js'
import { threadWall } from '../runtime/threads/clock.js'
import { type AdapterBucket, awaitedBucket } from './awaited-bucket.js'

/** A bucket, or a promise of one. Calls wait until the promise is settled. */
export type BucketSource = Bucket<unknown> | PromiseLike<Bucket<unknown>>

/** Throws `option-invalid` for a wrong bucket. If a promise delivers a wrong one, every call fails that way. */
export function checkedBucket<T>(source: BucketSource, adapter: string): AdapterBucket<T> {
  const check = (bucket: Bucket<unknown>) => checkBucket<T>(bucket, adapter)
  const isPromise = typeof (source as Partial<PromiseLike<unknown>> | undefined)?.then === 'function'
  return awaitedBucket(isPromise ? Promise.resolve(source).then(check) : check(source as Bucket<unknown>))
}

function checkBucket<T>(bucket: Bucket<unknown>, adapter: string): Bucket<T> {
  if (typeof bucket?.properties !== 'object') {
    throw new RingspunError('option-invalid', `${adapter} takes a bucket: pass cluster.bucket(name)`)
  }
  if (bucket.properties.conflicts !== 'last-write-wins') {
    const reason = `${adapter} needs a bucket with conflicts 'last-write-wins', and '${bucket.name}' keeps siblings`
    throw new RingspunError('option-invalid', reason, { bucket: bucket.name })
  }
  return bucket as Bucket<T>
}

/** Keys that a framework makes of URLs and arguments may be longer than a bucket takes. 4 bytes a character at most. */
const keyCharactersMax = 8_192

export function boundedKey(key: string): string {
  return key.length <= keyCharactersMax ? key : `sha256:${createHash('sha256').update(key).digest('hex')}`
}

/** In milliseconds: a thousand years. A bucket takes an expiry up to the year 9999. */
const endless: Millis = 1_000 * 366 * 86_400_000

/** Libraries say that a value stays with no time, or with an endless one. The `ttl` of the bucket then holds. */
export function lifetime(ttl: Millis | null | undefined): { readonly ttl?: Millis } {
  return !ttl || ttl >= endless ? {} : { ttl }
}

/** The expiry of what stays for so long, by the clock that the cluster follows. */
export function expiryAfter(ms: Millis): Millis {
  return Math.min(threadWall() + ms, expiresMax)
}

const warned = new Set<string>()

/** For a cache that goes on without its bucket, because what it keeps can be had elsewhere. Each reason is said once. */
export function warnOnce(adapter: string, error: unknown): undefined {
  const { message, remedy, code = '' } = error as Partial<RingspunError>
  if (warned.has(adapter + code)) return undefined
  warned.add(adapter + code)
  const text = `${adapter} continues without its bucket: ${message}${remedy ? `: ${remedy}` : ''}`
  process.emitWarning(text, { type: 'RingspunWarning', code })
  return undefined
}
