// Reads the keys that the nodes' sorted lists have proposed for a range or a narrow listing.

import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import type { StoredObject } from '../../core/versions/object.js'
import type { Snapshot } from '../../transactions/snapshot.js'
import type { RequestOptions } from '../api/api.js'
import type { ClusterCore } from '../cluster/core.js'
import { pace } from '../requests/pace.js'
import { groupMax } from './batch.js'
import { BucketKeys } from './bucket-keys.js'
import type { Scanned } from './listing.js'
import { readObject, readShared } from './read-object.js'

/** Receives each existing object with the position of its key. */
export type Visitor = (at: number, object: StoredObject) => void

export async function readSnapshotKeys(
  bucket: Scanned,
  snapshot: Snapshot,
  keys: readonly string[],
  visit: Visitor,
): Promise<void> {
  for (let start = 0; start < keys.length; start += limits.walkRowsMax) {
    const group = keys.slice(start, start + limits.walkRowsMax).map((key) => (bucket.prefix + key) as Key)
    const objects = await snapshot.readKeys(group, true)
    await pace.map(objects, (object, at) => object && visit(start + at, object))
  }
}

/** Reads keys in the same way as `getMany`. Returns how many of them needed messages. */
export async function readKeys(
  { name, properties }: Scanned,
  core: ClusterCore,
  keys: readonly string[],
  waits: RequestOptions,
  visit: Visitor,
): Promise<number> {
  if (keys.length === 0) return 0
  const internalKeys = new BucketKeys(core, name)
  // A listing treats an exact bucket like any other.
  const plain = properties.exact ? { ...properties, exact: false } : properties
  const requested: Promise<void>[] = []
  for (let start = 0; start < keys.length; start += groupMax) {
    const { shared } = core.current
    let isLoaded = true
    const group = keys.slice(start, start + groupMax)
    for (const key of group) {
      internalKeys.prepareText(key)
      shared?.expect(internalKeys.words.hash, plain.r)
    }
    shared?.load()
    for (const [place, key] of group.entries()) {
      internalKeys.prepareText(key)
      const { words } = internalKeys
      const found = readShared(core, plain, words, isLoaded)
      if (found === undefined) {
        const request = readObject(core.current, plain, words.hash, internalKeys.internal(key), waits)
        const visited = request.then(({ object }) => object && visit(start + place, object))
        // The request may fail during a pause, before it is awaited.
        visited.catch(() => {})
        requested.push(visited)
      } else if (found.object !== undefined) visit(start + place, found.object)
      if (!pace.isSpent()) continue
      await pace.nextTurn()
      core.current.requests.check(waits.signal)
      isLoaded = false
    }
  }
  if (requested.length > 0) await Promise.all(requested)
  return requested.length
}
