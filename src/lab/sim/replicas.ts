// Inspects the replicas of a key directly, without sending messages to their nodes.

import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf } from '../../core/ring/ring.js'
import type { StoredObject } from '../../core/versions/object.js'
import { decodeObject } from '../../core/versions/object-codec.js'
import { objectRow } from '../../storage/row-keys.js'
import { internalKey } from './client.js'
import type { World } from './world.js'

/** Stands for a replica that fails its checksum. */
export const corrupt = 'corrupt'

/** Returns the object at each replica, read from memory, or from disk if it was evicted. */
export function copiesOf(world: World, key: string): (StoredObject | undefined | typeof corrupt)[] {
  const internal = internalKey(key)
  const hash = hashOf(world.ring, internal)
  const partition = partitionOf(world.ring, hash)
  const replicas = preferenceList(world.ring, partition).slice(0, world.copies)
  return replicas.map((number) => {
    const node = world.nodes.get(number)
    // The row of a purged key stays on disk until the next batch.
    const stored = node?.dispatcher?.journal?.isDeleted(internal)
      ? undefined
      : node?.disk.peek(objectRow(partition, internal))
    const view = node?.storage?.memory.peek(internal, hash) ?? stored
    if (view === undefined) return undefined
    try {
      return decodeObject(new Uint8Array(view), hash)
    } catch {
      return corrupt
    }
  })
}
