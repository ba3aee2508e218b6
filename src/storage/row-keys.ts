// The names of the rows in a node's store. A partition's objects form one range, as do a bucket's objects
// within it, so a handoff, rebuild, listing or removal walks a single range.
//
//     'm' name                                    the node's metadata about itself and the cluster
//     'h' owner (1 byte) partition (2) key        a hint: a write that this node stores for its owner
//     'o' partition (2 bytes, big-endian) key     an object; the key is bucket, NUL, key
//     'r' sequence (7 bytes)                      a redo log record (redo-log/redo-record.ts)
//     't' ...                                     hash trees (tree-rows.ts)
//     'x' ...                                     indexes and key orders (list-rows.ts)
//
// Bounds are for Store.walk, which excludes both ends. No row equals a bound, because no key is empty.

import type { Key, NodeId, Partition } from '../base/units.js'
import { hintKey, isHintKey, keyOfHint, ownerOfHint } from '../core/protocol/hint.js'
import type { RowKey } from './store.js'

export interface Bounds {
  readonly after: RowKey
  readonly before: RowKey
}

/** The offset of the key in an object row's name. */
const keyAt = 3

/** The row of an object, or of a hint. */
export function objectRow(partition: number, key: Key): RowKey {
  if (key.length > 0 && isHintKey(key)) {
    return `h${String.fromCharCode(ownerOfHint(key), partition >>> 8, partition & 0xff)}${keyOfHint(key)}`
  }
  return String.fromCharCode(0x6f, partition >>> 8, partition & 0xff) + key
}

export function isObjectRow(row: RowKey): boolean {
  return row.length > keyAt && row.charCodeAt(0) === 0x6f
}

/** The approximate disk space of an object's row, with its framing and the derived rows that name it. */
export function rowBytes(row: RowKey, valueBytes: number): number {
  return 2 * row.length + valueBytes + 32
}

export function partitionOfRow(row: RowKey): Partition {
  return (row.charCodeAt(1) << 8) | row.charCodeAt(2)
}

export function keyOfRow(row: RowKey): Key {
  return row.slice(keyAt) as Key
}

export const allObjectBounds: Bounds = { after: 'o', before: 'p' }

export function partitionBounds(partition: Partition): Bounds {
  return { after: objectRow(partition, '' as Key), before: endOfPartition(partition) }
}

/** The objects of one bucket in a partition. A prefix ends in NUL. */
export function bucketBounds(partition: Partition, prefix: string): Bounds {
  const after = objectRow(partition, prefix as Key)
  return { after, before: `${after.slice(0, -1)}\u0001` }
}

/** Returns the first name after the partition. After the last partition, that is the letter after 'o'. */
function endOfPartition(partition: Partition): RowKey {
  return partition === 0xffff ? 'p' : objectRow(partition + 1, '' as Key)
}

/** The offset of the object's key in a hint row's name. */
const hintKeyAt = 4

export const allHintBounds: Bounds = { after: 'h', before: 'i' }

/** All hints for one owner. */
export function hintBounds(owner: NodeId): Bounds {
  return { after: `h${String.fromCharCode(owner)}`, before: `h${String.fromCharCode(owner + 1)}` }
}

/** The key under which memory holds this hint. */
export function hintKeyOfRow(row: RowKey): Key {
  return hintKey(row.charCodeAt(1), row.slice(hintKeyAt) as Key)
}

/** Encodes a sequence number as seven big-endian bytes, so that rows sort by batch. */
export function sequenceName(sequence: number): string {
  let name = ''
  for (let scale = 2 ** 48; scale >= 1; scale /= 256)
    name += String.fromCharCode(Math.floor(sequence / scale) % 256)
  return name
}
