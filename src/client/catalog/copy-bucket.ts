// Copies every version of a bucket, including its tombstones, to the disks of all its replicas. Afterwards,
// any read quorum finds every write that was acknowledged before.
//
// Invariant: the copy creates no version, so it can be interrupted and repeated at any point.

import { bucketOf, bucketPrefix } from '../../base/internal-key.js'
import { retry } from '../../base/retry.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { keysIn } from '../../core/protocol/key-list.js'
import type { GetResponse } from '../../core/protocol/read.js'
import { isVolatile, withReplicas } from '../../core/versions/mode.js'
import type { StoredObject } from '../../core/versions/object.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import type { BucketProperties } from '../api/api.js'
import { mergingPut } from '../bucket/make-put.js'
import { partitionsFrom } from '../bucket/partition-counts.js'
import { pagesWithRetries, readPageWithRetries } from '../bucket/scan.js'
import type { ClusterCore } from '../cluster/core.js'
import { type Timing, threadTiming } from '../watch/event-clock.js'

const keyMsMax: Millis = 60_000
const partitionsAtOnce = 8
const keysAtOnce = 16

interface CopyOptions {
  /** Called after each partition. The copy stops if it returns false. */
  readonly copied?: () => boolean
  /** Called with each object that is about to be copied. */
  readonly found?: (key: Key, object: StoredObject) => void
  readonly timing?: Timing
}

/** A copy that took longer than `transitMs` could bring back a value whose tombstone has been purged. */
export async function copyBucket(
  core: ClusterCore,
  name: string,
  properties: BucketProperties,
  transitMs: Millis,
  { copied = () => true, found, timing = threadTiming }: CopyOptions = {},
): Promise<void> {
  const { n, conflicts } = properties
  const prefix = bucketPrefix(name, core.current.generations.of(name))
  const listing = { form: 'keys', prefix, conflicts, n, r: n, since: 1 } as const
  // A node may have accepted a write just before the copy started. It has stored that version by the time it
  // responds to this request.
  const probe = { ...listing, type: 'scan', after: '', limit: 1, begunAt: timing.now() } as const
  await forPartitions(core, (partition) => readPageWithRetries(core, timing, { ...probe, partition }))
  const begunAt = timing.now()
  const copy = (key: Key) =>
    copyKey(core, key, properties, transitMs, timing, (object) => {
      if (object !== undefined) found?.(key, object)
      return object
    })
  await forPartitions(core, async (partition) => {
    for await (const page of pagesWithRetries(core, timing, { ...listing, partition, begunAt })) {
      const keys = Array.from(keysIn(page.keys), (key) => (prefix + key.toString('latin1')) as Key)
      while (keys.length > 0) await Promise.all(keys.splice(0, keysAtOnce).map(copy))
    }
    return copied()
  })
}

async function forPartitions(
  core: ClusterCore,
  visit: (partition: Partition) => Promise<unknown>,
): Promise<void> {
  const left = partitionsFrom(0, core.current.partitions)
  while (left.length > 0)
    if ((await Promise.all(left.splice(0, partitionsAtOnce).map(visit))).includes(false)) return
}

/**
 * Merges the key's version into all replicas, as anti-entropy would. `choose` receives the object that the
 * replicas hold, and returns the object to merge, if any.
 */
export function copyKey(
  core: ClusterCore,
  key: Key,
  { n, exact, durability, clockEntries }: BucketProperties,
  transitMs: Millis,
  timing: Timing,
  choose = (found: StoredObject | undefined): StoredObject | undefined => found,
): Promise<void> {
  // The bucket may have switched to siblings during the copy, and last-write-wins would discard them.
  const { conflicts } = exact
    ? ({ conflicts: 'last-write-wins' } as const)
    : core.current.propertiesOf(bucketOf(key))
  // A memory-only bucket may still have objects on disk.
  const level = durability === 'memory' ? 'disk' : durability
  const hash = core.current.hash(key)
  const get = { type: 'get', key, hash, conflicts, n, r: n, pr: n } as const
  const all = { conflicts, n, r: n, w: n, dw: n, pw: n, level, clockEntriesMax: clockEntries } as const
  return retry(timing, { deadline: timing.now() + keyMsMax }, async () => {
    core.current.requests.check(undefined)
    const deadline = timing.now() + transitMs
    const object = choose(((await core.current.requests.sendRaw(get, deadline)) as GetResponse).object)
    if (object === undefined) return
    const needs = isVolatile(object) ? ({ ...all, dw: 0, level: 'memory' } as const) : all
    await core.current.requests.sendRaw(
      mergingPut(get, encodeObject(withReplicas(object, n), hash), needs),
      deadline,
    )
  })
}
