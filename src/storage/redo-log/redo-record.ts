// A redo log record holds the changes of one batch. An object is durable once its record is. It gets its own
// row only later, when the object buffer is flushed (Dynamo 6.1, the writer thread), because most objects are
// overwritten before they need one. A new incarnation replays the records first (runtime/restart/recover.ts).
//
//     name of the record:  'r', sequence number of the batch (7 bytes)
//     record:              changes, in order; crc32
//     change:              kind (1), key length, key; for an object also: hash (4), object length, object
//
//     runtime/commit/journal.ts --> logged-store.ts --> entry-format.ts --> entry-log.ts --> log-files.ts
//
// Invariant: a key's last change in the log is at least as new as the key's row.

import { crc32 } from 'node:zlib'
import { Malformed, onlyMalformed, Reader, type Writer } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { sequenceName } from '../row-keys.js'
import type { Row, RowKey, Store } from '../store.js'

/**
 * `object` means that the key now has this object, and `deleted` that it has none. `row` means that its row
 * is written in the same batch.
 */
export const redoKind = { object: 1, deleted: 2, row: 3 } as const

export const redoBounds = { after: 'r', before: 's' } as const

export interface RedoVisitor {
  object(key: Key, hash: number, value: Uint8Array): void
  /** The key was deleted, or its row is newer than all its earlier changes, which must be ignored. */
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

/** Appends the checksum to a record. Returns a view that is valid until the writer is used again. */
export function seal(writer: Writer): Uint8Array {
  writer.u32(crc32(writer.bytes.subarray(0, writer.length)))
  return writer.bytes.subarray(0, writer.length)
}

/**
 * Visits a record's changes, newest first. The values are views of the record. If the record is corrupt,
 * throws `Malformed` before the first visit.
 */
export function readRedo(row: Uint8Array, visitor: RedoVisitor): void {
  const end = row.length - 4
  if (end < 0 || new Reader(row, end).u32() !== crc32(row.subarray(0, end)))
    throw new Malformed('invalid redo row')
  const starts = startsOf(new Reader(row, 0, end))
  const reader = new Reader(row, 0, end)
  for (let at = starts.length - 1; at >= 0; at--) {
    reader.at = starts[at] as number
    visit(reader, visitor)
  }
}

/**
 * The number of rows in the first page, which is small because a batch can be megabytes. Later pages are
 * sized to about `pageBytes`.
 */
const pageRowsFirst = 16
const pageRowsMax = 1024
const pageBytes = 2 * 1024 * 1024

/** Visits all changes in a store's log, newest first. `corruption` is set if a corrupt record was skipped. */
export function walkRedo(
  store: Store,
  visitor: RedoVisitor,
  done: (error: Error | undefined, corruption: Error | undefined) => void,
): void {
  let corruption: Error | undefined
  const page = (before: RowKey, limit: number): void => {
    const take = (error: Error | undefined, rows: readonly Row[]) => {
      if (error !== undefined) return done(error, undefined)
      let bytes = 0
      for (const { value } of rows) {
        bytes += value.length
        try {
          readRedo(value, visitor)
        } catch (failure) {
          onlyMalformed(failure)
          corruption ??= failure
        }
      }
      const last = rows.at(-1)
      if (rows.length < limit || last === undefined) return done(undefined, corruption)
      page(last.row, Math.min(pageRowsMax, Math.max(1, Math.floor((pageBytes * limit) / bytes))))
    }
    store.walk(redoBounds.after, before, limit, take, true)
  }
  page(redoBounds.before, pageRowsFirst)
}

/** Returns the offsets of the changes. */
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
