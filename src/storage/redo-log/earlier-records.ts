// The records that earlier incarnations left in the redo log's files. Only their names and positions are held
// in memory, because the log may be hundreds of megabytes. A walk over them reads their bytes.

import { lowerBound } from '../../base/binary-search.js'
import { viewOf } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import type { Row, RowKey } from '../store.js'
import type { LogFiles } from './log-files.js'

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
  private readonly names: readonly RowKey[]
  /** A reused buffer that holds the last page. Allocating a new one would take longer than the read. */
  private room = Buffer.alloc(0)

  constructor(
    private readonly files: LogFiles,
    /** Sorted by name. */
    private readonly records: readonly LoggedRecord[],
  ) {
    this.names = records.map(({ row }) => row)
  }

  /** Returns the first `limit` records with `after < name < before`, or the last ones in reverse order. */
  between(after: RowKey, before: RowKey, limit: number, backwards: boolean): LoggedRecord[] {
    const { records, names } = this
    // The first name after `after`.
    const first = lowerBound(names, `${after}\0`)
    const end = lowerBound(names, before)
    if (backwards) return records.slice(Math.max(first, end - limit), end).reverse()
    return records.slice(first, Math.min(end, first + limit))
  }

  /** Replaces each LoggedRecord with a row of its bytes, valid until the next call. Throws on disk errors. */
  read(rows: readonly (Row | LoggedRecord)[]): readonly Row[] {
    const records: LoggedRecord[] = []
    for (const row of rows) if ('file' in row) records.push(row)
    records.sort((a, b) => a.file - b.file || a.from - b.from)
    const places = new Map<LoggedRecord, number>()
    const spans = spansOf(records, places)
    const length = spans.reduce((sum, { from, to }) => sum + to - from, 0)
    if (this.room.length < length) this.room = Buffer.allocUnsafeSlow(length)
    const { room } = this
    let at = 0
    for (const { file, from, to } of spans) {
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
 * Coalesces neighboring records into spans. Records in `places` the offset at which each record lands when
 * the spans are read back to back.
 */
function spansOf(records: readonly LoggedRecord[], places: Map<LoggedRecord, number>) {
  const spans: { readonly file: number; readonly from: number; to: number }[] = []
  let before = 0
  for (const record of records) {
    let span = spans.at(-1)
    if (span === undefined || span.file !== record.file || record.from > span.to + gapMax) {
      if (span !== undefined) before += span.to - span.from
      span = { file: record.file, from: record.from, to: record.to }
      spans.push(span)
    }
    span.to = record.to
    places.set(record, before + record.from - span.from)
  }
  return spans
}
