// The schema of the SQLite store, and the statements that read and write its rows. All calls are synchronous.
//
// SQLite has no checksums in its database file, so every row carries a CRC-32 of its key and value. A corrupt
// key also misleads searches for other keys, but a misled search always ends beside the corrupt row. The rows
// on both sides are therefore verified before a key or a range is reported as empty.
//
// Invariant: a read returns only bytes that were written under that key, or throws. Rows can still disappear
// unnoticed if the structure of a page is corrupt, such as its count of cells.

import { freshBytes, isBytes, latin1Slice, latin1Write } from '../../base/bytes.js'
import { crc32 } from '../../base/crc.js'
import type { Range } from '../redo-log/logged-store.js'
import { type Row, type RowKey, StoreCorruption, type Write } from '../store.js'
import type { Columns, Connection, Statement } from './binding.js'

export const databaseFile = 'rows.sqlite'
export const pageBytes = 4096

/**
 * A row of a WITHOUT ROWID table overflows at about a quarter of a page, and every search that passes it then
 * reads all of it. Larger values are stored in a table of their own.
 */
const inlineBytesMax = 960

/** This text is part of the format: an opening compares it with the schema in the file. */
export const schema: readonly string[] = [
  'CREATE TABLE entries (key BLOB PRIMARY KEY, checksum INTEGER, value BLOB, large INTEGER) WITHOUT ROWID',
  'CREATE TABLE large_values (id INTEGER PRIMARY KEY, checksum INTEGER, value BLOB)',
  ...['UPDATE', 'DELETE'].map(
    (event) =>
      `CREATE TRIGGER after_${event.toLowerCase()} AFTER ${event} ON entries WHEN old.large IS NOT NULL ` +
      'BEGIN DELETE FROM large_values WHERE id = old.large; END',
  ),
]

const statements = {
  atOrAfter: 'SELECT * FROM entries WHERE key >= ? ORDER BY key LIMIT 1',
  after: 'SELECT * FROM entries WHERE key > ? ORDER BY key LIMIT 1',
  atOrBefore: 'SELECT * FROM entries WHERE key <= ? ORDER BY key DESC LIMIT 1',
  before: 'SELECT * FROM entries WHERE key < ? ORDER BY key DESC LIMIT 1',
  forwards: 'SELECT * FROM entries WHERE key > ? AND key < ? ORDER BY key LIMIT ?',
  backwards: 'SELECT * FROM entries WHERE key > ? AND key < ? ORDER BY key DESC LIMIT ?',
  largeValue: 'SELECT checksum, value FROM large_values WHERE id = ?',
  put: `INSERT INTO entries VALUES (?, ?, ?, ?) ON CONFLICT (key)
        DO UPDATE SET checksum = excluded.checksum, value = excluded.value, large = excluded.large`,
  putLarge: 'INSERT INTO large_values (checksum, value) VALUES (?, ?)',
  remove: 'DELETE FROM entries WHERE key = ?',
  removeRange: 'DELETE FROM entries WHERE key >= ? AND key < ?',
  atOffset: 'SELECT * FROM entries WHERE key >= ? AND key < ? ORDER BY key LIMIT 1 OFFSET ?',
}

export function corruption(reason: string): Error {
  return new StoreCorruption(`the SQLite database is corrupt: ${reason}`)
}

/**
 * False if the database is empty. Throws if a table or trigger is missing or has changed. Additions are
 * allowed, such as the statistics tables of ANALYZE.
 */
export function hasSchema(connection: Connection): boolean {
  const found = connection.prepare('SELECT sql FROM sqlite_schema').all()
  if (found.length === 0) return false
  if (schema.every((statement) => found.some(({ sql }) => sql === statement))) return true
  throw corruption('its schema has changed')
}

export function createSchema(connection: Connection): void {
  connection.exec(`BEGIN; ${schema.join('; ')}; COMMIT`)
}

/** A row whose checksum was verified. A number stands for a value in `large_values`. */
export interface IntactRow {
  readonly row: RowKey
  readonly value: Uint8Array | number
}

export class RowTable {
  private readonly sql: Readonly<Record<keyof typeof statements, Statement>>

  constructor(connection: Connection) {
    const prepared = Object.entries(statements).map(([name, text]) => [name, connection.prepare(text)])
    this.sql = Object.fromEntries(prepared)
  }

  read(row: RowKey): Uint8Array | undefined {
    const key = bytesOf(row)
    const found = this.sql.atOrAfter.get(key)
    const entry = found && verified(found)
    if (entry?.row === row) return this.valueOf(entry)
    verifyNeighbor(this.sql.before.get(key))
    return undefined
  }

  walk(after: RowKey, before: RowKey, limit: number, backwards: boolean): Row[] {
    const { sql } = this
    const [low, high] = [bytesOf(after), bytesOf(before)]
    const statement = backwards ? sql.backwards : sql.forwards
    const entries = statement.all(low, high, Math.min(limit, 2 ** 31)).map(verified)
    let last = backwards ? before : after
    for (const { row } of entries) {
      if (backwards ? row >= last || row <= after : row <= last || row >= before) throw outOfOrder()
      last = row
    }
    verifyNeighbor(backwards ? sql.atOrAfter.get(high) : sql.atOrBefore.get(low))
    if (entries.length < limit) {
      const next = verifyNeighbor((backwards ? sql.before : sql.after).get(bytesOf(last)))
      if (next !== undefined && next > after && next < before) throw outOfOrder()
    }
    return entries.map((entry) => ({ row: entry.row, value: this.valueOf(entry) }))
  }

  write({ row, value }: Write): void {
    const key = bytesOf(row)
    if (value === undefined) {
      this.sql.remove.run(key)
      return
    }
    const keySum = crc32(key, key.length)
    const checksum = crc32(value, keySum)
    if (key.length + value.length <= inlineBytesMax || value.length === 0) {
      // Some versions of node:sqlite bind an empty array without a buffer as NULL.
      this.sql.put.run(key, checksum, value.length === 0 ? noBytes : value, null)
    } else {
      const id = this.sql.putLarge.run(checksum, value).lastInsertRowid
      this.sql.put.run(key, referenceSum(keySum, id), null, id)
    }
  }

  removeRange({ from, to }: Range): void {
    this.sql.removeRange.run(bytesOf(from), bytesOf(to))
  }

  /** Returns the row that follows the first `count` rows of the range, or else the end of the range. */
  skip({ from, to }: Range, count: number): RowKey {
    const row = verifyNeighbor(this.sql.atOffset.get(bytesOf(from), bytesOf(to), count))
    if (row !== undefined && (row <= from || row >= to)) throw outOfOrder()
    return row ?? to
  }

  private valueOf({ row, value: stored }: IntactRow): Uint8Array {
    if (typeof stored !== 'number') return stored
    const { checksum, value } = this.sql.largeValue.get(stored) ?? {}
    if (isValueOf(row, checksum, value)) return value
    throw corruption('checksum mismatch in a large value')
  }
}

const noBytes = new Uint8Array(new ArrayBuffer(1), 0, 0)

function bytesOf(row: RowKey): Uint8Array {
  if (row === '') return noBytes
  const bytes = freshBytes(row.length)
  latin1Write(bytes, row, 0)
  return bytes
}

/** The checksum of a row that refers to a large value. It can be verified without reading that value. */
function referenceSum(keySum: number, id: number): number {
  return ~(keySum ^ id) >>> 0
}

/** Whether these columns of `large_values` are an intact value of the row. */
export function isValueOf(row: RowKey, checksum: unknown, value: unknown): value is Uint8Array {
  return isBytes(value) && checksum === crc32(value, crc32(bytesOf(row), row.length))
}

/** Returns undefined unless the checksum of these columns of `entries` is correct. */
export function intactRow({ key, checksum, value, large }: Record<string, unknown>): IntactRow | undefined {
  if (isBytes(key)) {
    const row = latin1Slice(Buffer.from(key.buffer, key.byteOffset, key.length), 0, key.length)
    const keySum = crc32(key, key.length)
    if (isBytes(value) && checksum === crc32(value, keySum)) return { row, value }
    if (typeof large === 'number' && checksum === referenceSum(keySum, large)) return { row, value: large }
  }
  return undefined
}

function verified(columns: Columns): IntactRow {
  const entry = intactRow(columns)
  if (entry === undefined) throw corruption('checksum mismatch in a row')
  return entry
}

/** Returns the key of the row, if there is one. */
function verifyNeighbor(found: Columns | undefined): RowKey | undefined {
  return found && verified(found).row
}

function outOfOrder(): Error {
  return corruption('its rows are out of order')
}
