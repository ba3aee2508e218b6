// Recognizes intact objects among corrupt bytes ("carving"), and merges copies of unknown age. An object's
// checksum is seeded with the hash of its key, so it verifies the key too, whatever surrounds the two.
//
// Invariant: only an object whose own checksum matches its row is returned.

import { latin1Slice, viewOf } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { isHintKey, keyOfHint } from '../../core/protocol/hint.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { merge } from '../../core/versions/merge.js'
import { conflictsOf } from '../../core/versions/mode.js'
import { decodeVerified, encodeObject, hasValidChecksum } from '../../core/versions/object-codec.js'
import { anyKind, format, latestKind, linesKind } from '../../core/versions/object-layout.js'
import { hintKeyOfRow, isObjectRow, keyOfRow, objectRow } from '../row-keys.js'
import type { RowKey } from '../store.js'

/** The first byte of a put in RocksDB's log, and also of an object's change in a redo log record. */
const putTag = 1
const hashBytes = 4
const objectKinds: readonly (number | undefined)[] = [latestKind, anyKind, linesKind]

function hashOfKey(ring: Ring, key: Key): number {
  return hashOf(ring, isHintKey(key) ? keyOfHint(key) : key)
}

/** Returns the row of an object or a hint. */
export function rowOfKey(ring: Ring, key: Key): RowKey {
  return objectRow(partitionOf(ring, hashOfKey(ring, key)), key)
}

function keyIn(row: RowKey): Key {
  return isObjectRow(row) ? keyOfRow(row) : hintKeyOfRow(row)
}

/** Whether `row` names an object or a hint, and `value` is an intact version of it. */
export function isIntactObject(ring: Ring, row: RowKey, value: Uint8Array): boolean {
  if (!startsObject(value, 0)) return false
  const key = keyIn(row)
  const hash = hashOfKey(ring, key)
  return row === objectRow(partitionOf(ring, hash), key) && hasValidChecksum(value, hash)
}

function startsObject(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === format && objectKinds.includes(bytes[at + 1])
}

/** Merges two intact copies as a replica would. Returns one of them if it supersedes the other. */
export function mergeCopies(ring: Ring, row: RowKey, a: Uint8Array, b: Uint8Array): Uint8Array {
  if (Buffer.compare(a, b) === 0) return a
  const [local, incoming] = [decodeVerified(a), decodeVerified(b)]
  return encodeObject(merge(local, incoming, conflictsOf(local, incoming)), hashOfKey(ring, keyIn(row)))
}

/** Reads a varint of up to five bytes. Garbage is expected, so it yields Infinity instead of an error. */
export function varintAt(bytes: Uint8Array, start: number): { value: number; end: number } {
  for (let at = start, value = 0, scale = 1; at < bytes.length && at < start + 5; at++, scale *= 0x80) {
    const byte = bytes[at] as number
    value += (byte & 0x7f) * scale
    if (byte < 0x80) return { value, end: at + 1 }
  }
  return { value: Number.POSITIVE_INFINITY, end: bytes.length }
}

/** Finds the objects in any part of a write batch or a redo log, and reports the position of each value. */
export function carveObjects(
  ring: Ring,
  bytes: Buffer,
  found: (row: RowKey, at: number, length: number) => void,
): void {
  const carve = (at: number, isRedo: boolean): number | undefined => {
    const name = varintAt(bytes, at + 1)
    const nameEnd = name.end + name.value
    const { value: length, end: start } = varintAt(bytes, nameEnd + (isRedo ? hashBytes : 0))
    if (start + length > bytes.length || !startsObject(bytes, start)) return undefined
    const text = latin1Slice(bytes, name.end, nameEnd)
    const row = isRedo ? rowOfKey(ring, text as Key) : text
    if (!isIntactObject(ring, row, viewOf(bytes, start, start + length))) return undefined
    found(row, start, length)
    return start + length
  }
  for (let at = bytes.indexOf(putTag); at >= 0;)
    at = bytes.indexOf(putTag, carve(at, false) ?? carve(at, true) ?? at + 1)
}
