// The format of a log entry's body, and of the marks row, in which RocksDB records the state of the log. From
// the two, the next open determines whether the log or RocksDB has lost something that was on disk.
//
//     entry:  batches in RocksDB (8); length of the meta row, or 0; meta row;
//             if the batch has a record: length of its name, name, record
//     marks:  the five numbers of `Marks`, 8 bytes each
//
// The marks row has the empty name. No walk returns it, because walks exclude their bounds and no name sorts
// before the empty one.

import { copyBytes, Reader, viewOf, Writer } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { metaRow } from '../meta.js'
import { firstNotBefore } from '../ordered-rows.js'
import type { Row, RowKey, Write } from '../store.js'
import type { Expected } from './entry-log.js'
import type { LogFiles } from './log-files.js'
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
  readonly record: Row | undefined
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
  let record: Row | undefined
  for (const { row, value } of writes) {
    if (value === undefined) return undefined
    if (row === metaRow) meta = value
    else if (record === undefined && row > last && row < redoBounds.before) record = { row, value }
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

// The records that earlier incarnations left in the redo log's files. Only their names and positions are held
// in memory, because the log may be hundreds of megabytes. A walk over them reads their bytes.

export interface LoggedRecord {
  readonly row: RowKey
  /** The record's position: the file's number and the byte range. */
  readonly file: number
  readonly from: number
  readonly to: number
}

/** Records that are at most this many bytes apart are read with one call. */
const gapMax = 4096

export class EarlierRecords {
  private readonly files: LogFiles
  /** Sorted by name. */
  private readonly records: readonly LoggedRecord[]
  private readonly names: readonly RowKey[]
  /** A reused buffer that holds the last page. Allocating a new one would take longer than the read. */
  private room = Buffer.alloc(0)

  constructor(files: LogFiles, records: readonly LoggedRecord[]) {
    this.files = files
    this.records = records
    this.names = records.map(({ row }) => row)
  }

  /** Returns the first `limit` records with `after < name < before`, or the last ones in reverse order. */
  between(after: RowKey, before: RowKey, limit: number, backwards: boolean): LoggedRecord[] {
    const { records, names } = this
    // The first name after `after`.
    const first = firstNotBefore(names, `${after}\0`)
    const end = firstNotBefore(names, before)
    if (backwards) return records.slice(Math.max(first, end - limit), end).reverse()
    return records.slice(first, Math.min(end, first + limit))
  }

  /** Replaces each LoggedRecord with a row of its bytes, valid until the next call. Throws on disk errors. */
  read(rows: readonly (Row | LoggedRecord)[]): readonly Row[] {
    const records: LoggedRecord[] = []
    for (const row of rows) if ('file' in row) records.push(row)
    records.sort((a, b) => a.file - b.file || a.from - b.from)
    const places = new Map<LoggedRecord, number>()
    const runs = runsOf(records, places)
    const length = runs.reduce((sum, { from, to }) => sum + to - from, 0)
    if (this.room.length < length) this.room = Buffer.allocUnsafeSlow(length)
    const { room } = this
    let at = 0
    for (const { file, from, to } of runs) {
      const end = at + to - from
      if (this.files.read(file, from, viewOf(room, at, end)) < to - from) {
        const reason = 'a file of the redo log has become shorter'
        throw new RingspunError('storage-failed', reason, { reason })
      }
      at = end
    }
    return rows.map((row) => {
      if (!('file' in row)) return row
      const start = places.get(row) as number
      return { row: row.row, value: viewOf(room, start, start + row.to - row.from) }
    })
  }
}

/**
 * Coalesces neighboring records into runs. Records in `places` the offset at which each record lands when the
 * runs are read back to back.
 */
function runsOf(records: readonly LoggedRecord[], places: Map<LoggedRecord, number>) {
  const runs: { readonly file: number; readonly from: number; to: number }[] = []
  let before = 0
  for (const record of records) {
    let run = runs.at(-1)
    if (run === undefined || run.file !== record.file || record.from > run.to + gapMax) {
      if (run !== undefined) before += run.to - run.from
      run = { file: record.file, from: record.from, to: record.to }
      runs.push(run)
    }
    run.to = record.to
    places.set(record, before + record.from - run.from)
  }
  return runs
}
