// Converts the rows of a trace file to requests. An invalid cell is refused with its line number.

import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import { type CsvRow, shown, utf8Of } from '../../../tables/rows.js'
import type { Fault } from '../../../tables/text.js'

export const roles = ['key', 'size', 'operation', 'ttl', 'count'] as const
export type Role = (typeof roles)[number]

/** The position of each column that is used. Times are ignored, because requests are replayed in order. */
export type Columns = { readonly [Name in Role]?: number | undefined } & {
  readonly key: number
  /** The only value that the sample has in the size column, if that column could also be a slow clock. */
  readonly constantSize?: number
  /** Whether the header shows that the operations are HTTP methods. A client can send any word as one. */
  readonly hasMethods?: boolean
}

export type TraceOperation = 'get' | 'put' | 'delete'

export interface TraceRequest {
  readonly key: string
  /** The value size in bytes, or undefined if the file gives none. */
  readonly size: number | undefined
  readonly operation: TraceOperation
  /** The time to live of the value, or undefined if the file gives none. */
  readonly ttl: Millis | undefined
}

/** Traces use many names for the three cache operations. */
const words: ReadonlyMap<string, TraceOperation> = new Map([
  ...['get', 'gets', 'read', 'r', 'lookup', 'head', 'get_lease'].map((word) => [word, 'get'] as const),
  ...['set', 'put', 'write', 'w', 'add', 'insert', 'update', 'replace'].map((word) => [word, 'put'] as const),
  ...['cas', 'append', 'prepend', 'incr', 'decr', 'post', 'set_lease'].map((word) => [word, 'put'] as const),
  ['patch', 'put'],
  ...['delete', 'del', 'remove', 'd', 'purge'].map((word) => [word, 'delete'] as const),
])

export function operationOf(word: string): TraceOperation | undefined {
  // Most files use lowercase, so try that before converting the word.
  return words.get(word) ?? words.get(word.toLowerCase())
}

/** These methods of HTTP and WebDAV have no counterpart in a cache. */
export function isSkippedMethod(word: string): boolean {
  return /^(?:options|connect|trace|pri|propfind|proppatch|mkcol|copy|move|(?:un)?lock|report|search)$/i.test(
    word,
  )
}

/** A web server logs the method `-` for a connection that sent no request. */
export function isSkipped({ operation, hasMethods }: Columns, row: CsvRow): boolean {
  const word = cellOf(row, operation)
  if (hasMethods) return operationOf(word) === undefined
  return word === '-' || isSkippedMethod(word)
}

/** Accepts numbers as programs and spreadsheets print them: 120, 120.0 and 1.20E+02. */
export function isNumber(cell: string): boolean {
  return /^\d+(\.\d+)?(e\+?\d\d?)?$/i.test(cell)
}

export const columnsAdvice = 'name the columns, as in columns=time.key.size, with "other" for those to ignore'

export function readRequest(columns: Columns, row: CsvRow, fault: Fault): TraceRequest {
  const { line } = row
  const key = keyOf(cellOf(row, columns.key), line, fault)
  const size = sizeOf(cellOf(row, columns.size), line, fault)
  if (size !== undefined && cellOf(row, columns.size) !== '-' && size !== (columns.constantSize ?? size))
    throw fault(
      line,
      `column ${(columns.size as number) + 1} could hold either times or sizes: ${columnsAdvice}`,
    )
  const operation = wordOf(cellOf(row, columns.operation), line, fault)
  return { key, size, operation, ttl: ttlOf(cellOf(row, columns.ttl), line, fault) }
}

/** Returns the number of identical requests for which a row stands. */
export function readCount({ count }: Columns, row: CsvRow, fault: Fault): number {
  return integerOf(cellOf(row, count), 'the count must be a whole number', row.line, fault) ?? 1
}

function cellOf({ cells }: CsvRow, column: number | undefined): string {
  return column === undefined ? '' : (cells[column] as string)
}

function keyOf(cell: string, line: number, fault: Fault): string {
  if (cell === '') throw fault(line, 'the key is empty')
  if (cell.length > limits.keyBytesMax) {
    throw fault(line, `the key has ${cell.length} bytes, but the limit is ${limits.keyBytesMax}`)
  }
  const text = utf8Of(cell)
  if (text !== undefined) return text
  const remedy = 'save the file as UTF-8, or set its encoding, such as encoding=windows-1252'
  throw fault(line, `the key ${shown(cell)} is not UTF-8: ${remedy}`)
}

function integerOf(cell: string, rule: string, line: number, fault: Fault): number | undefined {
  if (cell === '') return undefined
  const value = isNumber(cell) ? Number(cell) : Number.NaN
  if (Number.isSafeInteger(value)) return value
  throw fault(line, `${rule}, got ${shown(cell)}`)
}

/** A web server logs the size `-` for a response without a body. */
function sizeOf(cell: string, line: number, fault: Fault): number | undefined {
  return cell === '-' ? 0 : integerOf(cell, 'the size must be a whole number of bytes', line, fault)
}

/** For "no expiry", memcached uses 0 and Redis -1. */
function ttlOf(cell: string, line: number, fault: Fault): Millis | undefined {
  if (cell === '' || cell === '-' || cell === '-1') return undefined
  if (!isNumber(cell)) throw fault(line, `the TTL must be a number of seconds, got ${shown(cell)}`)
  const ms = Number(cell) * 1000
  return ms === 0 ? undefined : Math.min(Math.max(1, Math.round(ms)), limits.bucketTtlMsMax)
}

function wordOf(cell: string, line: number, fault: Fault): TraceOperation {
  if (cell === '') return 'get'
  const operation = operationOf(cell)
  if (operation !== undefined) return operation
  throw fault(
    line,
    `the operation must be get, set, delete or a synonym, got ${shown(cell)}: correct it, or ${columnsAdvice}`,
  )
}
