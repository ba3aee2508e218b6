// Infers the columns of a trace without a header from the cells of its first rows.
//
// Invariant: a column that could be the time is never used as the key or as a changing size.

import { limits } from '../../../base/limits.js'
import type { CsvRow } from '../../../tables/rows.js'
import { type Columns, isNumber, isSkippedMethod, operationOf } from './requests.js'

/** `ordered` numbers are constant or move in one direction, which times do, but so can sizes and keys. */
type Kind = 'empty' | 'operation' | 'time' | 'ordered' | 'number' | 'text'

const dateOrClock =
  /^(?:(?:\d{4}-\d\d-\d\d|\d\d?[/.]\d\d?[/.]\d{4})(?:[T ]\d\d?:\d\d.*)?|\d\d:\d\d:\d\d(?:\.\d+)?)$/
/** Seconds, milliseconds, microseconds or nanoseconds since 1970, for the years 2004 to 2039. */
const unixTime = /^(?:1[1-9]|2[01])\d{8}(?:\d{3}){0,3}(?:\.\d+)?$/
/** Fewer values than this can show a trend by chance. */
const trendValuesMin = 20

function cellsOf(rows: readonly CsvRow[], column: number): string[] {
  return rows.map((row) => row.cells[column] ?? '').filter((cell) => cell !== '' && cell !== '-')
}

/** Words such as `options` and `trace` may also be names or keys, so alone they count only in uppercase. */
function areOperations(cells: readonly string[]): boolean {
  const others = cells.filter((cell) => operationOf(cell) === undefined)
  if (!others.every(isSkippedMethod)) return false
  return others.length < cells.length || others.every((cell) => cell === cell.toUpperCase())
}

export function kindOf(rows: readonly CsvRow[], column: number): Kind {
  const cells = cellsOf(rows, column)
  if (cells.length === 0) return 'empty'
  if (areOperations(cells)) return 'operation'
  if (cells.every((cell) => dateOrClock.test(cell))) return 'time'
  if (!cells.every(isNumber)) return 'text'
  const values = cells.map(Number)
  if (cells.every((cell) => unixTime.test(cell)) && Math.max(...values) < 1.01 * Math.min(...values))
    return 'time'
  if (isOrdered(values)) return 'ordered'
  // Numbers of this length are hashes.
  return values.some((value) => value >= 1e15) ? 'text' : 'number'
}

/** Logs that were merged from several servers are only roughly in order, and some list the newest first. */
function isOrdered(values: readonly number[]): boolean {
  if (values.length < trendValuesMin) return values.every((value, at) => value >= (values[at - 1] ?? 0))
  const quarter = Math.floor(values.length / 4)
  const [first, last] = [values.slice(0, quarter), values.slice(-quarter)]
  return Math.max(...first) <= Math.min(...last) || Math.min(...first) > Math.max(...last)
}

/** Returns undefined if the cells are ambiguous. */
export function inferColumns(rows: readonly CsvRow[], width: number): Columns | undefined {
  if (width === 1) return { key: 0 }
  const kinds = Array.from({ length: width }, (_, at) => kindOf(rows, at))
  const where = (...wanted: Kind[]) => kinds.flatMap((kind, at) => (wanted.includes(kind) ? at : []))
  const [texts, operations] = [where('text'), where('operation')]
  const [operation] = operations
  if (texts.length > 1 || operations.length > 1) return undefined
  // Twitter's traces have a time, key, key size, value size, client, operation and TTL.
  if (width - where('empty').length === 7 && operation === 5 && texts.every((at) => at === 1))
    return { key: 1, size: 3, operation, ttl: 6 }
  const time =
    where('time')[0] ?? where('ordered').find((at) => isClock(rows, at, where('number').length > 0))
  const numbers = where('ordered', 'number').filter((at) => at !== time)
  if (texts.length === 0) {
    // Numeric columns are in the order time, key, size. A counter and one number could be a key and a size.
    const [key, size] = numbers
    if (kinds.slice(0, key).includes('empty')) return undefined
    const isClear = size === undefined ? time === undefined || kinds[time] === 'time' : time === 0
    return key !== undefined && kinds[key] === 'number' && isClear && numbers.length <= 2
      ? { key, size, operation }
      : undefined
  }
  const [size] = numbers
  const columns = { key: texts[0] as number, size, operation }
  if (size === undefined) return columns
  const sizes = cellsOf(rows, size).map(Number)
  if (numbers.length > 1) return undefined
  if (time !== undefined) return columns
  if (sizes.every((each) => each > limits.valueBytesMaxDefault)) return undefined
  if (kinds[size] === 'number') return columns
  const [constantSize = 0] = sizes
  const isConstant = constantSize > 0 && sizes.every((each) => each === constantSize)
  return isConstant && size > columns.key ? { ...columns, constantSize } : undefined
}

/** The time usually comes first, so other ordered columns need more evidence. */
function isClock(rows: readonly CsvRow[], column: number, hasOtherNumbers: boolean): boolean {
  const { size: distinct } = new Set(cellsOf(rows, column))
  return column === 0 ? distinct >= 3 || hasOtherNumbers : distinct >= trendValuesMin
}
