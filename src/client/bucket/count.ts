// Counts the keys of a bucket. The nodes track how many keys are live (core/protocol/key-list.ts), so
// counting ten million keys takes as long as counting none. Partitions whose replicas disagree are queried
// again, and then scanned. A count with a prefix lists its keys (walk.ts).

import { isTemporary, type RingspunError } from '../../base/errors.js'
import type { Millis, Partition } from '../../base/units.js'
import type { CountResponse } from '../../core/protocol/count.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import { wall } from '../../runtime/threads/clock.js'
import type { ReadView } from '../../transactions/isolated-read.js'
import type { PrefixOptions } from '../api/api.js'
import type { ClusterCore } from '../cluster/core.js'
import { withIsolation } from '../transactions/reads.js'
import type { Scanned } from './listing.js'
import { countPartitions, partitionsFrom } from './partition-counts.js'
import { pagesOf, type Walk, walkOf } from './walk.js'

/** How many times to query a partition before scanning it. Replicas may disagree briefly during writes. */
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

  reset(): void {
    this.keys = 0
    this.expires = 0
    this.expirySum = 0
  }

  add({ keys, expires, expirySum }: Pick<CountResponse, 'keys' | 'expires' | 'expirySum'>): void {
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

export async function countKeys(bucket: Scanned, core: ClusterCore, options: PrefixOptions): Promise<number> {
  return (await sumOf(walkOf(bucket, core, options, 'count'))).keys
}

/** Like `countKeys`, but if too few nodes respond, it returns the number counted so far. */
export async function countReachable(
  bucket: Scanned,
  core: ClusterCore,
  options: PrefixOptions,
): Promise<number> {
  const sum = new Sum()
  await sumOf(walkOf(bucket, core, options, 'count'), sum).catch((error: unknown) => {
    if (!isTemporary(error) && (error as RingspunError).code !== 'data-lost') throw error
  })
  return sum.keys
}

export async function countExpiring(
  bucket: Scanned,
  core: ClusterCore,
  options: PrefixOptions,
): Promise<KeyCount> {
  const { keys, expires, expirySum } = await sumOf(walkOf(bucket, core, options, 'objects'))
  return { keys, expires, ttlMs: expires === 0 ? 0 : Math.max(0, Math.round(expirySum / expires - wall())) }
}

function sumOf(walk: Walk, sum = new Sum()): Promise<Sum> {
  return withIsolation(walk.core, walk.bucket, walk.waits, async (view) => {
    sum.reset()
    const partitions = await addKnown(walk, view, sum)
    if (view.isOutdated()) return sum
    for await (const { rows, count } of pagesOf({ ...walk, partitions }, (read) => read(view))) {
      if (view.isOutdated()) break
      const at = wall()
      if (walk.form === 'count') sum.keys += count
      else for (const { object } of rows) sum.addObject(object, at)
    }
    return sum
  })
}

/**
 * Adds the totals that the nodes know without scanning, and returns the partitions that must be scanned.
 * Undefined stands for every partition with keys.
 */
async function addKnown(walk: Walk, view: ReadView, sum: Sum): Promise<readonly Partition[] | undefined> {
  const { bucket, core, prefix, waits } = walk
  if (prefix !== bucket.prefix || view.mayHaveLocks) return undefined
  let partitions: readonly Partition[] = partitionsFrom(0, core.current.partitions)
  for (let tries = 0; tries < triesMax && partitions.length > 0; tries++) {
    const counts = await countPartitions(bucket, core, partitions, waits)
    sum.add(counts)
    partitions = counts.unknown
  }
  return partitions
}
