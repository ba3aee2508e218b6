// The format of a log entry's body, and of the marks row, in which RocksDB records the state of the log. From
// the two, the next open determines whether the log or RocksDB has lost something that was on disk.
//
//     entry:  batches in RocksDB (8); length of the meta row, or 0; meta row;
//             if the batch has a record: length of its name, name, record
//     marks:  the five numbers of `Marks`, 8 bytes each
//
// The marks row has the empty name. No walk returns it, because walks exclude their bounds and no name sorts
// before the empty one.

import { copyBytes, Reader, Writer } from '../../base/bytes.js'
import { metaRow } from '../meta.js'
import type { Row, RowKey, Write } from '../store.js'
import type { Expected } from './entry-log.js'
import { redoBounds } from './redo-record.js'

export const marksRow: RowKey = ''
/** The size of an entry's first field. */
const rowBatchesBytes = 8

export interface Marks extends Expected {
  /** The last entry whose meta row is older than the one in RocksDB. */
  readonly metaTo: number
  /** The number of batches written to RocksDB so far. */
  readonly rowBatches: number
}

export interface LoggedEntry {
  readonly meta: Uint8Array | undefined
  readonly record: (Row & Pick<Write, 'isSealed'>) | undefined
}

const marksWriter = new Writer(40)

export function writeMarks({ neededFrom, syncedTo, reportedTo, metaTo, rowBatches }: Marks): Uint8Array {
  marksWriter.reset()
  for (const number of [neededFrom, syncedTo, reportedTo, metaTo, rowBatches]) marksWriter.f64(number)
  return marksWriter.copy()
}

/** `value` is undefined if the store is new, or was last written by a version without log files. */
export function readMarks(value: Uint8Array | undefined): Marks {
  if (value === undefined) return { neededFrom: 1, syncedTo: 0, reportedTo: 0, metaTo: 0, rowBatches: 0 }
  const reader = new Reader(value)
  const neededFrom = reader.f64()
  const syncedTo = reader.f64()
  const reportedTo = reader.f64()
  const metaTo = reader.f64()
  return { neededFrom, syncedTo, reportedTo, metaTo, rowBatches: reader.f64() }
}

/**
 * Returns the log entry for a batch. Returns undefined if the batch holds more than the meta row and one
 * record whose name follows `last`. Such a batch goes to RocksDB.
 */
export function entryOf(writes: readonly Write[], last: RowKey): LoggedEntry | undefined {
  let meta: Uint8Array | undefined
  let record: LoggedEntry['record']
  for (const { row, value, isSealed = false } of writes) {
    if (value === undefined) return undefined
    if (row === metaRow) meta = value
    else if (record === undefined && row > last && row < redoBounds.before) record = { row, value, isSealed }
    else return undefined
  }
  return { meta, record }
}

export function writeEntry(writer: Writer, rowBatches: number, { meta, record }: LoggedEntry): void {
  writer.f64(rowBatches)
  writer.varint(meta?.length ?? 0)
  if (meta !== undefined) writer.raw(meta)
  if (record === undefined) return
  writer.varint(record.row.length)
  writer.latin1(record.row)
  writer.raw(record.value)
}

/** The parts of an entry that are kept in memory when the store is opened. */
export interface EntryNote {
  /** The number of batches in RocksDB when the entry was written. */
  readonly rowBatches: number
  readonly meta: Uint8Array | undefined
  /** The name of the record, if there is one. The record is the last `valueBytes` bytes of the entry. */
  readonly row: RowKey | undefined
  readonly valueBytes: number
}

export function readEntryNote(body: Buffer): EntryNote {
  const rowBatches = body.readDoubleLE(0)
  const reader = new Reader(body, rowBatchesBytes)
  const length = reader.varint()
  const meta = length === 0 ? undefined : copyBytes(reader.raw(length))
  if (reader.rest === 0) return { rowBatches, meta, row: undefined, valueBytes: 0 }
  const row = reader.latin1(reader.varint())
  return { rowBatches, meta, row, valueBytes: reader.rest }
}
