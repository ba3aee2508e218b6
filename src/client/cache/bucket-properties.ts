// The properties of the buckets in which caches keep their entries.

import type { BucketProperties } from '../api.js'
import { isCacheBucket } from '../keys.js'

/** A cache keeps a single replica in memory, because a lost entry can be loaded again. */
export const cacheProperties = {
  conflicts: 'last-write-wins',
  n: 1,
  r: 1,
  w: 1,
  dw: 0,
  durability: 'memory',
} as const

/**
 * Returns true for a cache bucket whose properties are all implied by `cacheProperties`. The bucket's name is
 * then enough to derive them, so the data directory does not list the bucket, and opening it writes no file.
 */
export function isPlainCache(name: string, given: Partial<BucketProperties>): boolean {
  const implied: Readonly<Record<string, unknown>> = cacheProperties
  return isCacheBucket(name) && Object.entries(given).every(([key, value]) => implied[key] === value)
}
