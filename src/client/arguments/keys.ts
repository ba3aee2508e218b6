// Validates bucket names and keys, and extracts the user's key from an internal key (base/internal-key.ts).

import { Buffer } from 'node:buffer'
import { isBytes, latin1Slice } from '../../base/bytes.js'
import { RingspunError, withRemedy } from '../../base/errors.js'
import { bucketOf, cacheBucketPrefix, outcomesBucket } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import { isTransactionBucket } from '../../transactions/ports.js'
import type { KeyInput } from '../api/api.js'

const bucketName = /^[A-Za-z0-9_.:-]{1,64}$/

export function isBucketName(name: unknown): name is string {
  return typeof name === 'string' && bucketName.test(name)
}

export function checkBucketName(name: unknown): asserts name is string {
  if (!isBucketName(name)) {
    throw new RingspunError(
      'bucket-invalid',
      `a bucket name must be 1 to 64 characters of A-Z a-z 0-9 _ . : -, got ${describe(name)}`,
    )
  }
}

/** The number of databases in the Redis protocol (`SELECT`). Database 0 is the bucket `default`. */
export const databasesMax = 16

const databaseName = /^@([1-9]|1[0-5])$/

/**
 * Returns the bucket name of a database from 1 to 15. Applications cannot use it, because `@` is reserved.
 * The Redis server opens it with `openDatabase` (databases.ts).
 */
export function databaseBucket(index: number): string {
  const name = `@${index}`
  if (!databaseName.test(name)) {
    throw new RingspunError('bucket-invalid', `the database must be from 1 to 15, got ${index}`)
  }
  return name
}

export function isDatabaseBucket(name: string): boolean {
  return databaseName.test(name)
}

/** Whether Redis clients reach the bucket with SELECT. Database 0 is the bucket `default`. */
export function isSelectable(name: string): boolean {
  return name === 'default' || isDatabaseBucket(name)
}

/** Checks the name of an application's bucket or of a Redis database. */
export function checkBucketOrDatabase(name: unknown): asserts name is string {
  if (typeof name !== 'string' || !isDatabaseBucket(name)) checkBucketName(name)
}

const cacheName = /^[A-Za-z0-9_.:-]{1,48}$/
const cacheBucketName = /^@cache:[A-Za-z0-9_.:-]{1,48}$/

/** Returns the bucket name of a cache. Applications cannot use it, because `@` is reserved. */
export function cacheBucket(name: unknown): string {
  if (typeof name === 'string' && cacheName.test(name)) return cacheBucketPrefix + name
  throw new RingspunError(
    'bucket-invalid',
    `the name of a cache must be 1 to 48 characters of A-Z a-z 0-9 _ . : -, got ${describe(name)}`,
  )
}

export { outcomesBucket }

/** True for the buckets that caches use. */
export function isCacheBucket(name: string): boolean {
  return cacheBucketName.test(name) || name === outcomesBucket
}

/**
 * True for the name of any bucket that this version can store: an application's bucket, a cache, a Redis
 * database or an internal bucket of transactions.
 */
export function isStoredName(name: string): boolean {
  return isBucketName(name) || isDatabaseBucket(name) || isCacheBucket(name) || isTransactionBucket(name)
}

/** Names that start with `@`, or end with `#` and a number, are reserved for internal use. */
const reservedName = /^@?[A-Za-z0-9_.:-]{1,64}(#[0-9]{1,16})?$/

/** True for a name a later version may have stored. It is refused as unsupported, not as corrupt. */
export function isReservedName(name: string): boolean {
  return !isStoredName(name) && reservedName.test(name)
}

/** Like `keyText`, but a prefix may be empty or absent. */
export function prefixText(prefix: KeyInput = ''): string {
  return prefix === '' || (isBytes(prefix) && prefix.length === 0) ? '' : keyText(prefix)
}

/** Returns the user's key as a binary string. Throws `key-invalid`, `key-empty` or `key-too-large`. */
export function keyText(key: KeyInput): string {
  let bytes: string
  if (typeof key === 'string') {
    // An ASCII string has as many bytes as characters, and is already a binary string.
    bytes = Buffer.byteLength(key) === key.length ? key : utf8Key(key)
  } else if (isBytes(key)) {
    const view = Buffer.isBuffer(key) ? key : Buffer.from(key.buffer, key.byteOffset, key.byteLength)
    bytes = latin1Slice(view, 0, view.length)
  } else {
    throw invalidKey(key)
  }
  if (bytes.length === 0) {
    throw new RingspunError('key-empty', `a key must have 1 to ${limits.keyBytesMax} bytes, got 0`, {
      bytes: 0,
    })
  }
  if (bytes.length > limits.keyBytesMax) {
    const reason = `a key must have at most ${limits.keyBytesMax} bytes, got ${bytes.length}`
    throw new RingspunError('key-too-large', reason, { bytes: bytes.length, limit: limits.keyBytesMax })
  }
  return bytes
}

function utf8Key(key: string): string {
  const utf8 = Buffer.from(key, 'utf8')
  // UTF-8 cannot encode a lone surrogate. It would become U+FFFD, so distinct keys would collide.
  if (utf8.toString('utf8') !== key) {
    throw withRemedy(
      new RingspunError('key-invalid', 'the key contains a lone surrogate and cannot be encoded as UTF-8'),
      'pass key.toWellFormed(), or encode the key as bytes yourself',
    )
  }
  return utf8.toString('latin1')
}

/** Extracts the user's key, as bytes, from an internal key of any generation. */
export function userKey(key: Key): Buffer {
  return Buffer.from(key.slice(key.indexOf('\0') + 1), 'latin1')
}

export function splitKey(key: Key): { readonly bucket: string; readonly key: Uint8Array } {
  return { bucket: bucketOf(key), key: userKey(key) }
}

/** Describes an invalid argument for the end of a message, as in `got 65`, `got "three"` or `got a Map`. */
export function describe(value: unknown): string {
  try {
    if (value === null || value === undefined) return String(value)
    if (Array.isArray(value)) return 'an array'
    if (typeof value === 'function') return 'a function'
    if (typeof value === 'bigint') return `${String(value).slice(0, 40)}n`
    if (typeof value === 'object') return withArticle(value.constructor?.name ?? 'Object')
    return typeof value === 'string' ? JSON.stringify(value.slice(0, 40)) : String(value).slice(0, 40)
  } catch {
    // The value is a proxy, or has a getter that throws.
    return `a value of type ${typeof value}`
  }
}

function withArticle(name: string): string {
  return name === 'Object' ? 'an object' : `${/^[AEIO]/i.test(name) ? 'an' : 'a'} ${name}`
}

function invalidKey(key: unknown): RingspunError {
  const error = new RingspunError(
    'key-invalid',
    `a key must be a string or a Uint8Array, got ${describe(key)}`,
  )
  const isNumeric = typeof key === 'number' || typeof key === 'bigint'
  return isNumeric ? withRemedy(error, 'convert the number with String(key)') : error
}
