// The properties of the buckets in which caches keep their entries.

import type { BucketProperties } from '../api.js'
import { isCacheBucket } from '../keys.js'

/** One copy in memory: an entry that is lost is loaded again. */
export const cacheProperties = {
  conflicts: 'last-write-wins',
  n: 1,
  r: 1,
  w: 1,
  dw: 0,
  durability: 'memory',
} as const

/**
 * True for a cache that has no properties but `cacheProperties`. They follow from the name of the bucket, so
 * the data directory does not list it, and opening it writes no file.
 */
export function isPlainCache(name: string, given: Partial<BucketProperties>): boolean {
  const implied: Readonly<Record<string, unknown>> = cacheProperties
  return isCacheBucket(name) && Object.entries(given).every(([key, value]) => implied[key] === value)
}
