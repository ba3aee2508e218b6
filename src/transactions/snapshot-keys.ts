// The keys of the internal bucket `@snapshots`:
//
//     open                                                        the registry: { 16 bytes ID, f64 time }...
//     i, snapshot ID, bucket's prefix, u16 partition, user's key  an image: an encoded object, or nothing
//     m, transaction ID                                           a marker, which is only ever locked

import { bucketPrefix } from '../base/internal-key.js'
import type { Key, Millis, Partition } from '../base/units.js'
import type { StoredObject } from '../core/versions/object.js'
import { transactionIdBytes } from '../core/versions/pending.js'
import { valueIn } from './exact-keys.js'
import { snapshotsBucket } from './ports.js'

/** The open snapshots by ID, each with the wall clock time from which others may drop it. */
export type Registry = Map<string, Millis>

export const registryKey = snapshotKey('open')
export const imageTag = 'i'
export const markerTag = 'm'
export const partitionBytes = 2
const entryBytes = transactionIdBytes + 8

export function snapshotKey(name: string): Key {
  return (bucketPrefix(snapshotsBucket) + name) as Key
}

export function decodeRegistry(object: StoredObject | undefined): Registry {
  const bytes = Buffer.from(valueIn(object)?.bytes ?? [])
  const registry: Registry = new Map()
  for (let at = 0; at < bytes.length; at += entryBytes)
    registry.set(
      bytes.toString('latin1', at, at + transactionIdBytes),
      bytes.readDoubleLE(at + transactionIdBytes),
    )
  return registry
}

export function encodeRegistry(registry: Registry): Buffer {
  const bytes = Buffer.alloc(registry.size * entryBytes)
  let at = 0
  for (const [id, until] of registry) at = bytes.writeDoubleLE(until, at + bytes.write(id, at, 'latin1'))
  return bytes
}

export function imagesOf(snapshot: string, prefix: string, partition?: Partition): string {
  const start = imageTag + snapshot + prefix
  return partition === undefined ? start : start + String.fromCharCode(partition >>> 8, partition & 255)
}

export function imageName(snapshot: string, key: Key, partition: Partition): string {
  const end = key.indexOf('\0') + 1
  return imagesOf(snapshot, key.slice(0, end), partition) + key.slice(end)
}
