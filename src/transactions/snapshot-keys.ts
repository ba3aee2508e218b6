// The keys of the internal bucket `@snapshots`:
//
//     i, snapshot ID, bucket's prefix, u16 partition, user's key  an image: an encoded object, or nothing
//     m, transaction ID                                           a marker, which is only ever locked
//     open                                                        written by earlier releases, and ignored

import { bucketPrefix } from '../base/internal-key.js'
import type { Key, Partition } from '../base/units.js'
import { snapshotsBucket } from './ports.js'

export const imageTag = 'i'
export const markerTag = 'm'
export const partitionBytes = 2

export function snapshotKey(name: string): Key {
  return (bucketPrefix(snapshotsBucket) + name) as Key
}

export function imagesOf(snapshot: string, prefix: string, partition?: Partition): string {
  const start = imageTag + snapshot + prefix
  return partition === undefined ? start : start + String.fromCharCode(partition >>> 8, partition & 255)
}

export function imageName(snapshot: string, key: Key, partition: Partition): string {
  const end = key.indexOf('\0') + 1
  return imagesOf(snapshot, key.slice(0, end), partition) + key.slice(end)
}
