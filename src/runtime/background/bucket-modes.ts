// Finds the buckets in which a node has objects, and the conflict mode of each. This is needed when a
// directory that does not list all its buckets is opened with a different default mode for new buckets.
//
// The latest write found determines a bucket's mode. The search reads all unflushed objects, plus the first
// object of each bucket in each partition. That is one seek each, regardless of the number of objects.

import { bucketOf } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { latestOf } from '../../core/versions/merge.js'
import { conflictsOf } from '../../core/versions/mode.js'
import type { Conflicts, Timestamp } from '../../core/versions/object.js'
import { tryDecodeObject } from '../../core/versions/object-codec.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { allObjectBounds, keyOfRow, objectRow, partitionOfRow } from '../../storage/row-keys.js'
import type { RowKey, Store } from '../../storage/store.js'

export interface BucketMode {
  readonly bucket: string
  readonly conflicts: Conflicts
  /** The timestamp of the write that determined the mode. */
  readonly stamp: Timestamp
}

export interface ModeSources {
  readonly store: Store
  readonly memory: Pick<ObjectBuffer, 'eachUnflushed'>
  readonly ring: Ring
}

export function findModes(
  { store, memory, ring }: ModeSources,
  done: (error: Error | undefined, modes: readonly BucketMode[]) => void,
): void {
  const found = new Map<string, BucketMode>()
  const note = (key: Key, value: Uint8Array) => {
    noteLatest(found, { bucket: bucketOf(key), ...modeOf(value, hashOf(ring, key)) })
  }
  memory.eachUnflushed((key, _hash, value) => note(key, value))
  const next = (after: RowKey) => {
    store.walk(after, allObjectBounds.before, 1, (error, [first]) => {
      if (error !== undefined || first === undefined) return done(error, [...found.values()])
      const key = keyOfRow(first.row)
      note(key, first.value)
      next(objectRow(partitionOfRow(first.row), `${key.slice(0, key.indexOf('\0'))}\x01` as Key))
    })
  }
  next(allObjectBounds.after)
}

/**
 * A corrupt object still proves that its bucket exists. The bucket then gets the mode of old objects, which
 * do not record one.
 */
function modeOf(value: Uint8Array, hash: number): Omit<BucketMode, 'bucket'> {
  const object = tryDecodeObject(value, hash)
  if (object === undefined) return { conflicts: 'siblings', stamp: 0 }
  return { conflicts: conflictsOf(object), stamp: latestOf(object).stamp }
}

function noteLatest(latest: Map<string, BucketMode>, mode: BucketMode): void {
  if (mode.stamp >= (latest.get(mode.bucket)?.stamp ?? 0)) latest.set(mode.bucket, mode)
}

/** Merges the results from several nodes, keeping the mode of each bucket's latest write. */
export function latestModes(modes: Iterable<BucketMode>): Iterable<BucketMode> {
  const latest = new Map<string, BucketMode>()
  for (const mode of modes) noteLatest(latest, mode)
  return latest.values()
}
