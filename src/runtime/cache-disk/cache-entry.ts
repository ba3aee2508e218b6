// Recognizes the entries of kept caches among a node's objects, and tells their age and size on disk.

import { cacheBucketPrefix, isInvalidationRow } from '../../base/internal-key.js'
import { attempt } from '../../base/system/attempt.js'
import type { Key } from '../../base/units.js'
import { latestTimestamp, modeOf } from '../../core/versions/encoded-object.js'
import type { Timestamp } from '../../core/versions/object.js'
import { rowBytes } from '../../storage/row-keys.js'

export interface EntrySize {
  readonly stamp: Timestamp
  readonly bytes: number
}

export function isCacheKey(key: string): boolean {
  return key.startsWith(cacheBucketPrefix)
}

/** True for the key of a cache's entry. The stored invalidations are not entries, and must stay on disk. */
export function isCacheEntry(key: Key): boolean {
  return isCacheKey(key) && !isInvalidationRow(key)
}

/** A corrupt object counts as the oldest. */
export function stampOf(object: Uint8Array): Timestamp {
  const stamp = attempt(() => latestTimestamp(object))
  return Number.isSafeInteger(stamp) ? (stamp as Timestamp) : 0
}

/** Returns 0 for an object that is missing or only in memory. */
export function durableBytes(key: Key, object: Uint8Array | undefined): number {
  return object === undefined || modeOf(object).volatile ? 0 : rowBytes(key, object.length)
}

/** Returns undefined unless the object is a durable cache entry. */
export function entrySizeOf(key: Key, object: Uint8Array): EntrySize | undefined {
  const bytes = isCacheEntry(key) ? durableBytes(key, object) : 0
  return bytes === 0 ? undefined : { stamp: stampOf(object), bytes }
}
