// Counts the keys of a bucket. The nodes track how many keys are live (core/protocol/key-list.ts), so
// counting ten million keys takes as long as counting none. Partitions whose replicas disagree are queried
// again, and then scanned. Counting with a prefix always scans.

import { isTemporary } from '../../base/errors.js'
import type { Millis, Partition } from '../../base/units.js'
import type { TallyAnswered } from '../../core/protocol/key-list.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import { wall } from '../../runtime/threads/clock.js'
import type { PrefixOptions } from '../api.js'
import type { ClusterCore } from '../core.js'
import { countPartitions, partitionsFrom } from './partition-counts.js'
import type { Scanned } from './scan.js'
import { pagesOf, type Walk, walkOf } from './walk.js'

/**
 * How often a partition is queried before it is scanned. Replicas may disagree briefly while writes are in
 * flight.
 */
const triesMax = 4

export interface KeyCount {
  readonly keys: number
  /** The number of keys that have an expiry. */
  readonly expires: number
  /** The mean time until those keys expire, or 0 if there are none. */
  readonly ttlMs: Millis
}

class Sum {
  keys = 0
  expires = 0
  expirySum = 0

  add({ keys, expires, expirySum }: Pick<TallyAnswered, 'keys' | 'expires' | 'expirySum'>): void {
    this.keys += keys
    this.expires += expires
    this.expirySum += expirySum
  }

  addObject(object: StoredObject, at: Millis): void {
    const live = liveSiblings(object, at)
    if (live.length === 0) return
    this.keys++
    if (live.some(({ expires }) => expires === 0)) return
    this.expires++
    this.expirySum += Math.max(...live.map(({ expires }) => expires))
  }
}

export function countKeys(bucket: Scanned, core: ClusterCore, options: PrefixOptions): Promise<number> {
  return withWholeTransactions(bucket, core, async () => {
    let keys = 0
    for await (const count of countsOf(bucket, core, options)) keys += count
    return keys
  })
}

/** Counts again, from a snapshot, if the bucket's first transaction has started during the count. */
async function withWholeTransactions<R>({ name }: Scanned, core: ClusterCore, count: () => Promise<R>) {
  const wasTransactional = core.transactional.has(name)
  const counted = count()
  await counted.catch(() => {})
  return !wasTransactional && core.transactional.has(name) ? count() : counted
}

/**
 * Like `countKeys`, but if too few nodes respond, it returns the number counted so far instead of failing.
 */
export async function countReachable(
  bucket: Scanned,
  core: ClusterCore,
  options: PrefixOptions,
): Promise<number> {
  let keys = 0
  try {
    for await (const count of countsOf(bucket, core, options)) keys += count
  } catch (error) {
    if (!isTemporary(error)) throw error
  }
  return keys
}

/** Yields partial counts that add up to the number of keys. */
async function* countsOf(bucket: Scanned, core: ClusterCore, options: PrefixOptions): AsyncGenerator<number> {
  const walk = walkOf(bucket, core, options, 'count', 'count')
  const { sum, partitions } = await sumOf(walk)
  yield sum.keys
  for await (const { count } of pagesOf({ ...walk, partitions })) yield count
}

export function countExpiring(bucket: Scanned, core: ClusterCore, options: PrefixOptions): Promise<KeyCount> {
  return withWholeTransactions(bucket, core, () => sumExpiring(bucket, core, options))
}

async function sumExpiring(bucket: Scanned, core: ClusterCore, options: PrefixOptions): Promise<KeyCount> {
  const walk = walkOf(bucket, core, options, 'objects', 'count')
  const { sum, partitions } = await sumOf(walk)
  for await (const { rows } of pagesOf({ ...walk, partitions })) {
    const at = wall()
    for (const { object } of rows) sum.addObject(object, at)
  }
  const { keys, expires, expirySum } = sum
  return { keys, expires, ttlMs: expires === 0 ? 0 : Math.max(0, Math.round(expirySum / expires - wall())) }
}

/**
 * Returns the totals that the nodes know without scanning, and the partitions that must be scanned. If
 * `partitions` is undefined, every partition with keys must be scanned.
 */
async function sumOf({
  bucket,
  core,
  prefix,
  waits,
}: Walk): Promise<{ readonly sum: Sum; readonly partitions: readonly Partition[] | undefined }> {
  const sum = new Sum()
  // The nodes count every key that a transaction has locked, even if it has no value.
  if (prefix !== bucket.prefix || core.transactional.has(bucket.name)) return { sum, partitions: undefined }
  let partitions: readonly Partition[] = partitionsFrom(0, core.partitions)
  for (let tries = 0; tries < triesMax && partitions.length > 0; tries++) {
    const counts = await countPartitions(bucket, core, partitions, waits)
    sum.add(counts)
    partitions = counts.unknown
  }
  // The bucket's first transaction may have started in the meantime.
  if (core.transactional.has(bucket.name)) return { sum: new Sum(), partitions: undefined }
  return { sum, partitions }
}
