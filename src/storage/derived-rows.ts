// The names and formats of the rows that a node derives from its object rows, so that restarts, syncs and the
// reaper need not read the objects (runtime/derived/). They are written in the same batch as the object rows.
//
//     'a' partition (2 bytes) bucket NUL         the totals of a bucket's rows (runtime/key-stats)
//     'e' partition (2 bytes) time (7) key       the object dies at this time; the value is its size
//     'k' sequence (7 bytes)                     the keys of one batch: u32 hash, length and key each, crc32
//
// Earlier releases ignore these rows and do not maintain them. Every start verifies them before it uses them.

import { Reader, Writer } from '../base/bytes.js'
import { sealed } from '../base/crc.js'
import type { Key, Millis, Partition } from '../base/units.js'
import { type Bounds, sequenceName } from './row-keys.js'
import type { RowKey } from './store.js'

export const totalsBounds: Bounds = { after: 'a', before: 'b' }
export const recentBounds: Bounds = { after: 'k', before: 'l' }

/** The offset of whatever follows the letter and the partition in the name of a row. */
const restAt = 3
const timeBytes = 7
const writer = new Writer(16 * 1024)

function partitionName(partition: Partition): string {
  return String.fromCharCode(partition >>> 8, partition & 0xff)
}

export function totalsRow(partition: Partition, prefix: string): RowKey {
  return `a${partitionName(partition)}${prefix}`
}

/** The totals rows of a partition. A bucket's name is ASCII, so no row is beyond the upper bound. */
export function totalsBoundsOf(partition: Partition): Bounds {
  return { after: totalsRow(partition, ''), before: totalsRow(partition, '\u00ff') }
}

export function prefixOfTotalsRow(row: RowKey): string {
  return row.slice(restAt)
}

export function expiryRow(partition: Partition, diesAt: Millis, key: string): RowKey {
  const time = Math.min(Math.max(0, Math.floor(diesAt)), Number.MAX_SAFE_INTEGER)
  return `e${partitionName(partition)}${sequenceName(time)}${key}`
}

/** The expiry rows of a partition with a time of `from` or later. */
export function expiryBounds(partition: Partition, from: Millis = 0): Bounds {
  return { after: expiryRow(partition, from, ''), before: `e${partitionName(partition)}\u00ff` }
}

export function timeOfExpiryRow(row: RowKey): Millis {
  let time = 0
  for (let at = restAt; at < restAt + timeBytes; at++) time = time * 256 + row.charCodeAt(at)
  return time
}

export function keyOfExpiryRow(row: RowKey): Key {
  return row.slice(restAt + timeBytes) as Key
}

export function encodeSize(bytes: number): Uint8Array {
  return Uint8Array.of(bytes & 0xff, (bytes >>> 8) & 0xff, (bytes >>> 16) & 0xff, bytes >>> 24)
}

export function decodeSize(value: Uint8Array): number {
  return value.length === 4 ? new Reader(value).u32() : 0
}

export interface HashedKey {
  readonly key: Key
  readonly hash: number
}

export function recentRow(sequence: number): RowKey {
  return `k${sequenceName(sequence)}`
}

export function encodeKeys(keys: readonly HashedKey[]): Uint8Array {
  writer.shrink(1024 * 1024)
  writer.reset()
  for (const { key, hash } of keys) {
    writer.u32(hash)
    writer.varint(key.length)
    writer.latin1(key)
  }
  return sealed(writer)
}

/** Returns the keys whose hashes `isWanted` accepts. The row must have passed `isSealed`. */
export function selectKeys(value: Uint8Array, isWanted: (hash: number) => boolean): Key[] {
  const keys: Key[] = []
  const reader = new Reader(value, 0, value.length - 4)
  while (reader.rest > 0) {
    if (isWanted(reader.u32())) keys.push(reader.latin1(reader.varint()) as Key)
    else reader.skip(reader.varint())
  }
  return keys
}
