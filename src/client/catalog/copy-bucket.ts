// Copies every version of a bucket, including its tombstones, to the disks of all its replicas. Afterwards,
// any read quorum finds every write that was acknowledged before.
//
// Invariant: the copy creates no version, so it can be interrupted and repeated at any point.

import { bucketPrefix } from '../../base/internal-key.js'
import { retry } from '../../base/retry.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { keysIn } from '../../core/protocol/key-list.js'
import type { GetResponse } from '../../core/protocol/read.js'
import { isVolatile, withReplicas } from '../../core/versions/mode.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { now, threadClock } from '../../runtime/threads/clock.js'
import type { BucketProperties } from '../api/api.js'
import { mergingPut } from '../bucket/make-put.js'
import { partitionsFrom } from '../bucket/partition-counts.js'
import { pagesWithRetries, readPageWithRetries } from '../bucket/scan.js'
import type { ClusterCore } from '../cluster/core.js'
import { threadTiming } from '../watch/event-clock.js'

const keyMsMax: Millis = 60_000
const partitionsAtOnce = 8
const keysAtOnce = 16

/**
 * Returns the number of keys that are kept only in memory, and therefore reached no disk. A copy that took
 * longer than `travelMs` could bring back a value whose tombstone has been purged.
 */
export async function copyBucket(
  core: ClusterCore,
  name: string,
  properties: BucketProperties,
  travelMs: Millis,
): Promise<number> {
  const { n, conflicts } = properties
  const prefix = bucketPrefix(name, core.current.generations.of(name))
  const listing = { form: 'keys', prefix, conflicts, n, r: n, since: 1 } as const
  // A node may have accepted a write just before the copy started. It has stored that version by the time it
  // responds to this request.
  const probe = { ...listing, type: 'scan', after: '', limit: 1, begunAt: now() } as const
  await forPartitions(core, (partition) => readPageWithRetries(core, threadTiming, { ...probe, partition }))
  const begunAt = now()
  let volatile = 0
  const copy = async (key: Key) => {
    if (!(await copyKey(core, key, properties, travelMs))) volatile++
  }
  await forPartitions(core, async (partition) => {
    for await (const page of pagesWithRetries(core, threadTiming, { ...listing, partition, begunAt })) {
      const keys = Array.from(keysIn(page.keys), (key) => (prefix + key.toString('latin1')) as Key)
      while (keys.length > 0) await Promise.all(keys.splice(0, keysAtOnce).map(copy))
    }
  })
  return volatile
}

async function forPartitions(
  core: ClusterCore,
  visit: (partition: Partition) => Promise<unknown>,
): Promise<void> {
  const left = partitionsFrom(0, core.current.partitions)
  while (left.length > 0) await Promise.all(left.splice(0, partitionsAtOnce).map(visit))
}

/** Merges the key's version into all replicas, as anti-entropy would. Returns false if it is volatile. */
function copyKey(
  core: ClusterCore,
  key: Key,
  { n, conflicts, durability, clockEntries }: BucketProperties,
  travelMs: Millis,
): Promise<boolean> {
  const hash = core.current.hash(key)
  const get = { type: 'get', key, hash, conflicts, n, r: n, pr: n } as const
  const all = { conflicts, n, r: n, w: n, dw: n, pw: n, level: durability, clockEntriesMax: clockEntries }
  return retry(threadClock, { deadline: now() + keyMsMax }, async () => {
    core.current.requests.check(undefined)
    const deadline = now() + travelMs
    const { object } = (await core.current.requests.sendRaw(get, deadline)) as GetResponse
    if (object === undefined) return true
    const needs = isVolatile(object) ? ({ ...all, dw: 0, level: 'memory' } as const) : all
    await core.current.requests.sendRaw(
      mergingPut(get, encodeObject(withReplicas(object, n), hash), needs),
      deadline,
    )
    return !isVolatile(object)
  })
}
