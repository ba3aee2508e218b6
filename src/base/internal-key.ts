// Internal keys: `bucket NUL key`, and `bucket#generation NUL key` after the first clear of the bucket. A clear begins the next
// generation, and no request reads or writes keys of an earlier one any more.
//
// Invariants: hash, partition, checksum and context of a key are those of the key without its generation. The keys of a bucket sort
// by generation, so that those of all earlier ones are one range.

import type { Key } from './units.js'

/** No bucket's name has this character. */
const mark = '#'
const base = 36
/** Has seven digits. */
export const generationMax = 0xffff_ffff

/** What all keys of a bucket begin with. A generation is the number of its digits, then the digits, base 36: 35 is `#1z`, 36 `#210`. */
export function bucketPrefix(bucket: string, generation = 0): string {
  if (generation === 0) return `${bucket}\0`
  const digits = generation.toString(base)
  return `${bucket}${mark}${digits.length}${digits}\0`
}

/** The key by which an object is placed on the ring. */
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

/** The generation that a prefix without its NUL names. */
export function generationOfPrefix(prefix: string): number {
  const at = prefix.indexOf(mark)
  return at < 0 ? 0 : Number.parseInt(prefix.slice(at + 2), base)
}

/** The name of every bucket that holds the entries of a cache starts with this prefix. */
export const cacheBucketPrefix = '@cache:'
