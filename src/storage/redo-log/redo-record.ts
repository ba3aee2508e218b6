// A record of the redo log: what one batch changed. An object is durable once its record is. It gets a row of its own later, when the
// object buffer is flushed (Dynamo 6.1, the writer thread), because most objects are overwritten before they need one. A new life reads
// the records first (runtime/restart/recover.ts).
//
//     name of the record:  'r', sequence of the batch (7 bytes)
//     record:              changes, in their order; crc32
//     change:              kind (1), length of the key, key; for an object also: hash (4), length of the object, object
//
//     runtime/commit/journal.ts writes it --> logged-store.ts --> entry-format.ts --> entry-log.ts --> log-files.ts
//
// Invariant: the last change of a key in the log is at least as new as the key's row.

import { crc32 } from 'node:zlib'
import { Malformed, Reader, type Writer } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { sequenceName } from '../row-keys.js'
import type { RowKey } from '../store.js'

/**
 * `object`: the key has this object now. `deleted`: it has none. `row`: its row is written in the same batch.
 */
export const redoKind = { object: 1, deleted: 2, row: 3 } as const

export const redoBounds = { after: 'r', before: 's' } as const

export interface RedoVisitor {
  object(key: Key, hash: number, value: Uint8Array): void
  /** The key was deleted, or its row is newer than all earlier changes: ignore those. */
  settled(key: Key): void
}

export function redoRow(sequence: number): RowKey {
  return `r${sequenceName(sequence)}`
}

export function writeObject(writer: Writer, key: Key, hash: number, value: Uint8Array): void {
  writer.u8(redoKind.object)
  writer.varint(key.length)
  writer.latin1(key)
  writer.u32(hash)
  writer.varint(value.length)
  writer.raw(value)
}

export function writeSettled(writer: Writer, kind: 2 | 3, key: Key): void {
  writer.u8(kind)
  writer.varint(key.length)
  writer.latin1(key)
}

/** Ends a record with its checksum. A view, valid until the writer is used again. */
export function seal(writer: Writer): Uint8Array {
  writer.u32(crc32(writer.bytes.subarray(0, writer.length)))
  return writer.bytes.subarray(0, writer.length)
}

/**
 * Visits the changes of a record, newest first. Values are views of the record. Throws `Malformed` before the
 * first visit.
 */
export function readRedo(row: Uint8Array, visitor: RedoVisitor): void {
  const end = row.length - 4
  if (end < 0 || new Reader(row, end).u32() !== crc32(row.subarray(0, end)))
    throw new Malformed('damaged redo row')
  const starts = startsOf(new Reader(row, 0, end))
  const reader = new Reader(row, 0, end)
  for (let at = starts.length - 1; at >= 0; at--) {
    reader.at = starts[at] as number
    visit(reader, visitor)
  }
}

/** Offsets of the changes. */
function startsOf(reader: Reader): number[] {
  const starts: number[] = []
  while (reader.rest > 0) {
    starts.push(reader.at)
    const kind = reader.u8()
    reader.skip(reader.varint())
    if (kind === redoKind.deleted || kind === redoKind.row) continue
    if (kind !== redoKind.object) throw new Malformed('unknown record of a redo row')
    reader.u32()
    reader.skip(reader.varint())
  }
  return starts
}

function visit(reader: Reader, visitor: RedoVisitor): void {
  const kind = reader.u8()
  const key = reader.latin1(reader.varint()) as Key
  if (kind !== redoKind.object) visitor.settled(key)
  else visitor.object(key, reader.u32(), reader.raw(reader.varint()))
}
