// Detects the separator, the header and the key column of a CSV file from its first rows.
//
// Invariant: each candidate reading is checked against the rows of the sample. If two readings fit, the file
// is refused, and the message names the option that settles the question.

import { describe } from '../../client/keys.js'
import { notUtf8 } from './entries.js'
import { type Layout, type Row, type Sample, type Separator, sampleRows, shown, utf8Of } from './rows.js'
import type { Fault } from './text.js'

export interface TableOptions {
  /** The key column. The default is `key`, and the empty string selects an unnamed first column. */
  readonly key?: string | undefined
  /** The column names. They replace the names in the header, if there is one. */
  readonly columns?: readonly string[] | undefined
  readonly separator?: Separator
  /** The line of the header, or 0 if there is none. */
  readonly header?: number | undefined
}

/** One way to read a file. A column whose name is '' must be empty, unless it holds the row index. */
interface Reading {
  readonly separator: Separator
  readonly header: Row | undefined
  readonly names: readonly string[]
  /** The number of rows above the header. */
  readonly titles: number
  /** What an unnamed first column holds. pandas and R write such a column by default. */
  readonly index: 'numbers' | 'labels' | undefined
}

export interface Table extends Layout, Reading {
  readonly key: number
  /** The value column of a table that has only a key and a value. */
  readonly value: number | undefined
  /** The first line that can hold data. */
  readonly firstLine: number
}

interface Candidate extends Reading {
  readonly data: readonly Row[]
}

export const separators = [',', ';', '\t', '|'] as const
/** The name under which the labels of an unnamed first column are stored. */
const indexName = 'index'
/** The header is searched for in this many rows. */
const headerRowsMax = 10

export function detectTable(sample: Sample, options: TableOptions, rowBytesMax: number, fault: Fault): Table {
  const known = options.separator ?? sample.declared
  const splits = (known === undefined ? separators : [known]).map((separator) => ({
    separator,
    rows: sampleRows(sample, { separator, rowBytesMax, keepsBlanks: true }),
  }))
  const candidates = splits.flatMap(({ separator, rows }, at) =>
    headersIn(rows, options)
      .map((header) => candidateOf(separator, rows, header, options))
      // A single column looks the same with every separator.
      .filter(({ names }) => at === 0 || names.length > 1),
  )
  if (candidates.length === 0) throw withoutHeader(splits, options, fault)
  const chosen = choose(candidates, fault)
  if (options.header === undefined) checkFirstRow(chosen, options, fault)
  const { data: _data, ...reading } = chosen
  const { header } = reading
  const names = checkedNames(chosen, options, fault)
  const key = keyColumn(reading.names, options, header?.line, fault)
  const others = names.flatMap((name, at) => (name === '' || at === key ? [] : at))
  const value = others.length === 1 && isSameName(names[others[0] as number], 'value') ? others[0] : undefined
  // If a space follows every separator in the header, it belongs to the separators.
  const isPadded = names.length > 1 && header?.cells.slice(1).every((cell) => cell.startsWith(' ')) === true
  const firstLine = (header?.line ?? (sample.declared === undefined ? 0 : 1)) + 1
  return { ...reading, names, rowBytesMax, keepsBlanks: !isPadded, key, value, firstLine }
}

/** A repeated header in concatenated files may start with a byte order mark, which hides its first quote. */
function nameIn(cell: string): string {
  return (utf8Of(cell) ?? cell).replace(/^\ufeff"(.*)"$/, '$1').trim()
}

function isSameName(a: string | undefined, b: string | undefined): boolean {
  return a?.toLowerCase() === b?.toLowerCase()
}

function hasNames({ cells }: Row, names: readonly string[]): boolean {
  return cells.length === names.length && cells.every((cell, at) => isSameName(nameIn(cell), names[at]))
}

const filledCells = ({ cells }: Row): number => cells.filter((cell) => cell.trim() !== '').length
const hasNumber = ({ cells }: Row): boolean => cells.some((cell) => /^[+-]?\d[\d.,]*$/.test(cell.trim()))

function namesKey({ cells }: Row, key: string): boolean {
  return key === '' ? cells[0]?.trim() === '' : cells.some((cell) => isSameName(nameIn(cell), key))
}

/** The rows that can be the header. Undefined stands for a table without one. */
function headersIn(
  rows: readonly Row[],
  { key = 'key', columns, header }: TableOptions,
): (Row | undefined)[] {
  if (header === 0) return [undefined]
  if (header !== undefined)
    return rows.filter((row) => row.line === header && (columns !== undefined || namesKey(row, key)))
  const found: Row[] = []
  for (const [at, row] of rows.slice(0, headerRowsMax).entries()) {
    const matches = columns === undefined ? namesKey(row, key) : hasNames(row, columns)
    const isRepeated = found.some(({ cells }) => hasNames(row, cells.map(nameIn)))
    if (matches && !isRepeated && hasOnlyTitlesAbove(rows, at, key)) found.push(row)
  }
  return columns !== undefined && found.length === 0 ? [undefined] : found
}

/**
 * A title fills a single cell. If the row clearly looks like a header, a title may also fill several cells,
 * provided that it fills fewer than the header or that a blank line sets it apart.
 */
function hasOnlyTitlesAbove(rows: readonly Row[], at: number, key: string): boolean {
  const row = rows[at] as Row
  const isExact = row.cells.some((cell) => nameIn(cell) === key)
  const followsGap = (index: number) => (rows[index]?.line ?? 0) > (rows[index - 1]?.line ?? 0) + 1
  if (isExact && !hasNumber(row) && followsGap(at) && !followsGap(at + 1)) return true
  const filled = filledCells(row)
  const filledMax = isExact || !hasNumber(row) ? filled - 1 : Math.min(1, filled - 1)
  return rows.slice(0, at).every((above) => filledCells(above) <= filledMax)
}

function candidateOf(
  separator: Separator,
  rows: readonly Row[],
  header: Row | undefined,
  { columns, key }: TableOptions,
): Candidate {
  const titles = header === undefined ? 0 : rows.indexOf(header)
  const names = columns ?? header?.cells.map(nameIn) ?? []
  const below = rows.slice(header === undefined ? 0 : titles + 1)
  const data = below.filter((row) => !repeatsHeader(row, { header, names }))
  const firstCells = names[0] === '' ? data.flatMap(({ cells }) => cells[0]?.trim() || []) : []
  const areNumbers = key !== '' && firstCells.every(isRowNumber)
  const index = firstCells.length === 0 ? undefined : areNumbers ? 'numbers' : 'labels'
  return { separator, header, names, titles, index, data }
}

const isRowNumber = (cell: string): boolean => /^\d+$/.test(cell)

/** True for a copy of the header further down, as in files that were concatenated. */
export function repeatsHeader({ cells }: Row, { header, names }: Pick<Reading, 'header' | 'names'>): boolean {
  const nameAt = (at: number) => (header === undefined ? names[at] : nameIn(header.cells[at] as string))
  const count = header?.cells.length ?? names.length
  return cells.length === count && cells.every((cell, at) => nameIn(cell) === nameAt(at))
}

/** Why a row does not belong to the table, or undefined if it does. */
export function misfitOf({ cells, error }: Row, { names, index }: Reading): string | undefined {
  if (error !== undefined) return error
  if (cells.length < names.length) return `the row has only ${cells.length} of ${names.length} cells`
  const stray = cells.findIndex((cell, at) => !names[at] && cell.trim() !== '' && (at > 0 || !index))
  // Empty cells at the end are padding, unless there is only one column: then the separator is a guess.
  if (stray >= names.length || (names.length === 1 && cells.length > 1))
    return `the row has ${cells.length} cells for ${names.length} columns: quote cells that contain the separator`
  if (stray >= 0) return `column ${stray + 1} is unnamed but has data: name all columns with --columns`
  if (index === 'numbers' && !isRowNumber(cells[0]?.trim() || '0'))
    return 'the unnamed first column does not hold a row number here: name all columns with --columns'
  if (
    names.length > 1 &&
    cells.length === names.length &&
    cells.every((cell) => names.includes(nameIn(cell)))
  )
    return new Set(cells).size === cells.length ? 'the row is a header with another column order' : undefined
  return undefined
}

/** The share of the sample's rows that fit a reading. */
function fitOf(candidate: Candidate): number {
  const { data } = candidate
  return data.length === 0
    ? 1
    : data.filter((row) => misfitOf(row, candidate) === undefined).length / data.length
}

/** A few bad rows must not decide, so a second reading that fits half of the rows makes a file ambiguous. */
function choose(all: readonly Candidate[], fault: Fault): Candidate {
  const withHeader = all.filter(({ header }) => header !== undefined)
  const ranked = (withHeader.length > 0 ? withHeader : all)
    .map((candidate) => ({ candidate, fit: fitOf(candidate) }))
    .sort((a, b) => b.fit - a.fit)
  const [{ candidate: best, fit }, second] = ranked as [(typeof ranked)[number], (typeof ranked)[number]?]
  if (second === undefined || second.fit < Math.min(0.5, fit)) return best
  const other = second.candidate
  if (best.separator === other.separator) throw twoHeaders(best.header as Row, other.header as Row, fault)
  const reason =
    fit === 0
      ? `no separator splits the rows into ${best.names.length} columns: check --columns`
      : `both ${describe(best.separator)} and ${describe(other.separator)} fit as the separator: choose one with --separator`
  throw fault(best.header?.line ?? best.data[0]?.line, reason)
}

function twoHeaders(a: Row, b: Row, fault: Fault): Error {
  const [first, second] = [a.line, b.line].sort((x, y) => x - y)
  return fault(first, `either this line or line ${second} could be the header: choose one with --header LINE`)
}

/** Refuses a table whose first data row could just as well be its header. */
function checkFirstRow({ header, names, data: [row] }: Candidate, options: TableOptions, fault: Fault): void {
  if (row === undefined || hasNumber(row)) return
  const cells = row.cells.map(nameIn)
  if (header === undefined) {
    if (!cells.some((cell, at) => cell !== '' && isSameName(cell, names[at]))) return
    const remedy = `skip it with --header ${row.line}, or import it with --header 0`
    throw fault(row.line, `this row resembles --columns and could be a header: ${remedy}`)
  }
  const { key = 'key' } = options
  const isRival = (cell: string, at: number) =>
    !isSameName(names[at], key) && (cell === key || (at === 0 && isSameName(cell, key)))
  if (key !== '' && cells.some(isRival)) throw twoHeaders(header, row, fault)
}

function checkedNames({ header, names, index }: Candidate, options: TableOptions, fault: Fault): string[] {
  if (options.columns === undefined && header?.cells.some((cell) => utf8Of(cell) === undefined))
    throw fault(header.line, notUtf8)
  const all = index === 'labels' ? [indexName, ...names.slice(1)] : [...names]
  const seen = new Set<string>()
  for (const name of all) {
    if (name !== '' && seen.has(name))
      throw fault(
        header?.line,
        `two columns are named ${describe(name)}: rename them with --header and --columns`,
      )
    seen.add(name)
  }
  return all
}

/** An exact match wins. Otherwise the name may differ in case, as long as only one column matches. */
function keyColumn(
  names: readonly string[],
  { key = 'key' }: TableOptions,
  line: number | undefined,
  fault: Fault,
): number {
  if (names.includes(key)) return names.indexOf(key)
  const [first, second] = names.filter((name) => isSameName(name, key))
  if (first === undefined)
    throw fault(undefined, `--columns has no column ${describe(key)}: name the key column with --key`)
  if (second === undefined) return names.indexOf(first)
  const both = `${describe(first)} and ${describe(second)}`
  throw fault(line, `both ${both} could be the key column: give its exact name with --key`)
}

function withoutHeader(
  splits: readonly { readonly rows: readonly Row[] }[],
  { key = 'key', header }: TableOptions,
  fault: Fault,
): Error {
  const [row] = splits
    .flatMap(({ rows }) => rows.find(({ line }) => header === undefined || line === header) ?? [])
    .sort((a, b) => b.cells.length - a.cells.length)
  if (row === undefined) return fault(header, 'there is no complete header row in the first 256 KiB')
  if (row.error !== undefined) return fault(row.line, row.error)
  const lower = splits.flatMap(({ rows }) => rows.slice(0, headerRowsMax)).find((each) => namesKey(each, key))
  const sentences = [
    `no column is named ${describe(key)}; this row has ${row.cells.slice(0, 8).map(shown).join(', ')}`,
    `Name the key column, as in --key id${namesKey(row, '') ? " (--key '' for the unnamed first column)" : ''}`,
    'If the file has no header, list all columns, as in --columns id,name,city',
    ...(lower === undefined ? [] : [`If line ${lower.line} is the header, add --header ${lower.line}`]),
  ]
  return fault(row.line, sentences.join('. '))
}
