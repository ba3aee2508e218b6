// The format of internal keys: `bucket NUL key`, or `bucket#generation NUL key` once the bucket has been
// cleared. Each clear starts a new generation, after which no request reads or writes the keys of earlier
// ones.
//
// Invariants: a key's hash, partition, checksum and context do not depend on its generation. A bucket's keys
// sort by generation, so all earlier generations form a single range.

import type { Key } from './units.js'

/** This character never occurs in a bucket name. */
const mark = '#'
const base = 36
/** The highest generation, which has seven digits in base 36. */
export const generationMax = 0xffff_ffff

/**
 * Returns the prefix of all keys in a bucket. A generation is written as its digit count followed by its
 * digits in base 36, so 35 is `#1z` and 36 is `#210`.
 */
export function bucketPrefix(bucket: string, generation = 0): string {
  if (generation === 0) return `${bucket}\0`
  const digits = generation.toString(base)
  return `${bucket}${mark}${digits.length}${digits}\0`
}

/** Strips the generation, leaving the key that determines the object's position on the ring. */
export function withoutGeneration(key: string): string {
  const at = key.indexOf(mark)
  if (at < 0) return key
  const end = key.indexOf('\0')
  return at < end ? key.slice(0, at) + key.slice(end) : key
}

/** The name of the key's bucket. */
export function bucketOf(key: Key): string {
  const prefix = key.slice(0, key.indexOf('\0'))
  const at = prefix.indexOf(mark)
  return at < 0 ? prefix : prefix.slice(0, at)
}

/** Parses the generation from a prefix that excludes its NUL. */
export function generationOfPrefix(prefix: string): number {
  const at = prefix.indexOf(mark)
  return at < 0 ? 0 : Number.parseInt(prefix.slice(at + 2), base)
}

/** The name of every bucket that holds the entries of a cache starts with this prefix. */
export const cacheBucketPrefix = '@cache:'

/**
 * The bucket that holds the outcomes of loads whose value was not cached, for calls in other threads
 * (client/cache/store/entries.ts).
 */
export const outcomesBucket = '@loads'

/** Within a cache's bucket, the keys of its stored invalidations start with this prefix. */
export const invalidationRowPrefix = '\0\x01'

export function isInvalidationRow(key: string): boolean {
  return key.startsWith(cacheBucketPrefix) && key.startsWith(invalidationRowPrefix, key.indexOf('\0') + 1)
}

/** Whether an internal key or prefix belongs to a cache, or to the outcomes of its loads. */
export function isOfCache(key: string): boolean {
  return key[0] === '@' && (key.startsWith(cacheBucketPrefix) || key.startsWith(outcomesBucket))
}
