// Inspects the replicas of a key directly, without sending messages to their nodes.

import { onlyMalformed } from '../../base/bytes.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Level } from '../../core/protocol/write.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf } from '../../core/ring/ring.js'
import type { StoredObject } from '../../core/versions/object.js'
import { decodeObject } from '../../core/versions/object-codec.js'
import { readRedo, redoBounds } from '../../storage/redo-log/redo-record.js'
import { objectRow } from '../../storage/row-keys.js'
import { internalKey } from './client.js'
import type { World } from './world.js'

/** Stands for a replica that fails its checksum. */
export const corrupt = 'corrupt'

export type Replica = StoredObject | undefined | typeof corrupt

export function primariesOf({ ring, replicaCount }: World, hash: number): NodeId[] {
  return preferenceList(ring, partitionOf(ring, hash)).slice(0, replicaCount)
}

/** Returns the object at each replica, read from memory, or from disk if it was evicted. */
export function copiesOf(world: World, key: string): Replica[] {
  const internal = internalKey(key)
  const hash = hashOf(world.ring, internal)
  return primariesOf(world, hash).map((node) => {
    const view = storedAt(world, node, internal, hash)
    return decodeReplica(view && new Uint8Array(view), hash)
  })
}

export function intactCopyOf(world: World, key: string): StoredObject | undefined {
  return copiesOf(world, key).find((copy) => copy !== corrupt)
}

export function decodeReplica(bytes: Uint8Array | undefined, hash: number): Replica {
  try {
    return bytes && decodeObject(bytes, hash)
  } catch {
    return corrupt
  }
}

/**
 * Returns the object or hint that a node has now (`memory`), or that it would have after a process crash
 * (`os`) or a power failure (`disk`). The bytes are valid until the node's next turn.
 */
export function storedAt(
  world: World,
  number: NodeId,
  key: Key,
  hash: number,
  level: Level = 'memory',
): Uint8Array | undefined {
  const node = world.nodes.get(number)
  if (node === undefined) return undefined
  const row = objectRow(partitionOf(world.ring, hash), key)
  if (level === 'memory') {
    // The row of a purged key stays on disk until the next batch.
    const isDeleted = node.dispatcher?.engine.journal.isDeleted(key)
    return node.storage?.memory.peek(key, hash) ?? (isDeleted ? undefined : node.disk.peek(row))
  }
  const rows = level === 'disk' ? node.disk.synced : node.disk
  const log = rows.rowsWithin(redoBounds.after, redoBounds.before)
  const last = log.findLast(({ value }) => changesIn(value).has(key))
  return (last && changesIn(last.value).get(key)) ?? rows.peek(row)
}

/** Each key's last change in a redo record. Undefined means that the key's row, if any, is current. */
type Changes = Map<Key, Uint8Array | undefined>

const parsedRecords = new WeakMap<Uint8Array, Changes>()

function changesIn(record: Uint8Array): Changes {
  const parsed = parsedRecords.get(record)
  if (parsed !== undefined) return parsed
  const changes: Changes = new Map()
  const visit = (key: Key, _hash?: number, value?: Uint8Array) => {
    if (!changes.has(key)) changes.set(key, value)
  }
  try {
    readRedo(record, { object: visit, settled: visit })
  } catch (error) {
    // Recovery also skips a corrupt record.
    onlyMalformed(error)
  }
  parsedRecords.set(record, changes)
  return changes
}
