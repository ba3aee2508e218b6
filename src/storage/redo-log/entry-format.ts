// What the body of a log entry holds, and the row with the marks: what RocksDB knows of the log. From both, the next opening tells
// whether the log or RocksDB has lost something that was on disk.
//
//     entry:  batches in the rows (8); length of the meta row, or 0; meta row; if the batch has a record: length of its name, name, record
//     marks:  the five numbers of `Marks`, 8 bytes each
//
// The marks have the empty name. No walk meets them, since walks leave out their bounds and no name sorts before the empty one.

import { copyBytes, Reader, viewOf, Writer } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { metaRow } from '../meta.js'
import { firstNotBefore } from '../ordered-rows.js'
import type { Row, RowKey, Write } from '../store.js'
import type { Expected } from './entry-log.js'
import type { LogFiles } from './log-files.js'
import { redoBounds } from './redo-record.js'

export const marksRow: RowKey = ''
/** The first field of an entry. */
const rowBatchesBytes = 8

export interface Marks extends Expected {
  /** Last entry whose meta row is older than the one in RocksDB. */
  readonly metaTo: number
  /** Batches written to RocksDB so far. */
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

/** Undefined: the store is new, or was last written by a version without log files. */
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
 * The entry for a batch. Undefined if it holds more than the meta row and one record whose name follows
 * `last`: such a batch goes to RocksDB.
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

/** What an opening keeps of an entry. */
export interface EntryNote {
  /** Batches in RocksDB when the entry was written. */
  readonly rowBatches: number
  readonly meta: Uint8Array | undefined
  /** Name of the record, if there is one. The record is the last `valueBytes` bytes of the entry. */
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

// Records that earlier lives left in the files of the redo log. Memory holds only their names and positions, since the log may have
// hundreds of megabytes. A walk over them reads their bytes.

export interface LoggedRecord {
  readonly row: RowKey
  /** Position of the record in the file. */
  readonly file: number
  readonly from: number
  readonly to: number
}

/** Records with no more bytes between them are read in one go. */
const gapMax = 4096

export class EarlierRecords {
  private readonly files: LogFiles
  /** Sorted by name. */
  private readonly records: readonly LoggedRecord[]
  private readonly names: readonly RowKey[]
  /** Holds the last page. New memory would take longer than the reading. */
  private room = Buffer.alloc(0)

  constructor(files: LogFiles, records: readonly LoggedRecord[]) {
    this.files = files
    this.records = records
    this.names = records.map(({ row }) => row)
  }

  /** Records with `after < name < before`: the first `limit` of them, or the last ones in reverse. */
  between(after: RowKey, before: RowKey, limit: number, backwards: boolean): LoggedRecord[] {
    const { records, names } = this
    // The name that follows `after`.
    const first = firstNotBefore(names, `${after}\0`)
    const end = firstNotBefore(names, before)
    if (backwards) return records.slice(Math.max(first, end - limit), end).reverse()
    return records.slice(first, Math.min(end, first + limit))
  }

  /**
   * Replaces each LoggedRecord by a row with its bytes, valid until the next call. Throws the disk's error.
   */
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
 * Joins the positions of neighbouring records to runs. Notes in `places` where each record lies when the runs
 * are read one after the other.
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
