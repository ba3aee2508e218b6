// Detects the layout of a table from its first rows: the separator, the quoting, the header and any titles.
// Imports and trace files differ only in their `TableRules`.
//
// Invariant: each candidate layout is checked against the rows of the sample. If two layouts fit, the file
// is refused, and the message names the option that settles the question.

import { describe } from '../client/arguments/keys.js'
import {
  type CsvRow,
  type Layout,
  type Quotes,
  type Sample,
  type Separator,
  sampleRows,
  utf8Of,
} from './rows.js'
import type { Fault } from './text.js'

/** The parts of the layout that the user has specified. The others are detected. */
export interface LayoutOptions {
  readonly separator?: Separator
  /** The line of the header, or 0 if there is none. */
  readonly header?: number | undefined
  readonly quotes?: Quotes | undefined
}

/** An `exact` match is strong enough to overrule doubts about the rows above the header. */
export type HeaderMatch = 'exact' | 'loose' | undefined

/** What a consumer of tables knows about its files. */
export interface TableRules {
  /** The separators to try. A table with a single column is read with the first one. */
  readonly separators: readonly Separator[]
  readonly rowBytesMax: number
  readonly keepsBlanks: boolean
  /** Whether titles may precede a table that has no header. */
  readonly allowsTitlesWithoutHeader: boolean
  readonly fault: Fault
  /** Spells an option for a message, such as `--header 1` or `header=1`. */
  option(name: string, value?: string | number): string
  matchHeader(row: CsvRow, below: readonly CsvRow[], above: readonly CsvRow[]): HeaderMatch
  /** Returns the column names, or undefined if the rows cannot be read with this header. */
  namesOf(header: CsvRow | undefined, below: readonly CsvRow[]): readonly string[] | undefined
  /** Among the layouts that fit, only those with the lowest rank are considered. */
  rankOf?(table: Table): number
}

/** One way to read a file. A column whose name is '' must be empty, unless it holds the row index. */
export interface Table extends Layout {
  readonly header: CsvRow | undefined
  readonly names: readonly string[]
  /** The number of rows above the table. */
  readonly titles: number
  /** What an unnamed first column holds. pandas and R write such a column by default. */
  readonly index: 'numbers' | 'labels' | undefined
  /** The first line that can hold data. */
  readonly firstLine: number
  /** The data rows of the sample. */
  readonly data: readonly CsvRow[]
  /** False if `quotes` was detected, or is not known. */
  readonly isQuotingGiven: boolean
}

export const separators = [',', ';', '\t', '|'] as const
/** The header is searched for in this many rows. */
export const headerRowsMax = 10
/** A few bad rows must not decide, so a layout fits if this share of the rows does. */
const fitMin = 0.5

/** Returns undefined if the rules accept no layout. */
export function detectTable(sample: Sample, options: LayoutOptions, rules: TableRules): Table | undefined {
  const candidates = candidatesOf(sample, options, rules)
  if (candidates.length === 0) return undefined
  const chosen = choose(candidates, sample, rules)
  // If a space follows every separator in the header, it belongs to the separators.
  const isPadded = chosen.names.length > 1 && chosen.header?.cells.slice(1).every((cell) => cell[0] === ' ')
  return isPadded ? { ...chosen, keepsBlanks: false } : chosen
}

/** Splits the sample with each separator that it may have. */
export function splitsOf(
  sample: Sample,
  { separator: given, quotes }: LayoutOptions,
  { separators: all, rowBytesMax, keepsBlanks }: TableRules,
): { readonly layout: Layout; readonly rows: readonly CsvRow[] }[] {
  const known = given ?? sample.declared
  return (known === undefined ? all : [known]).map((separator) => {
    const layout = { separator, quotes, rowBytesMax, keepsBlanks }
    return { layout, rows: sampleRows(sample, layout) }
  })
}

function candidatesOf(sample: Sample, options: LayoutOptions, rules: TableRules): Table[] {
  return splitsOf(sample, options, rules).flatMap(({ layout, rows }, at) =>
    headersIn(rows, options, rules).flatMap((header) => {
      const skipsTitles = rules.allowsTitlesWithoutHeader && options.header === undefined
      const titles = header !== undefined ? rows.indexOf(header) : skipsTitles ? leadingTitles(rows) : 0
      const below = rows.slice(header === undefined ? titles : titles + 1)
      const names = rules.namesOf(header, below)
      // A single column looks the same with every separator.
      if (names === undefined || (at > 0 && names.length === 1)) return []
      const data = below.filter((row) => !repeatsHeader(row, { header, names }))
      const firstLine = ((header ?? rows[titles - 1])?.line ?? (sample.declared === undefined ? 0 : 1)) + 1
      const table = { ...layout, header, names, titles, index: indexOf(names, data), firstLine, data }
      return withQuoting({ ...table, isQuotingGiven: options.quotes !== undefined }, sample)
    }),
  )
}

/** Programs that write commas or semicolons quote their cells. With other separators, many do not. */
export function mayBeUnquoted({ separator, quotes }: Layout): boolean {
  return quotes === undefined && separator !== ',' && separator !== ';'
}

/** Settles the quoting if the sample proves it, by a quoted header or quotes that never enclose a cell. */
function withQuoting(table: Table, sample: Sample): Table {
  if (!mayBeUnquoted(table)) return table
  if (table.header?.isQuoted) return { ...table, quotes: 'double' }
  const quoted = table.data.filter(({ isQuoted }) => isQuoted)
  if (quoted.length === 0 || quoted.some(({ error }) => error === undefined)) return table
  const unquoted = { ...table, quotes: 'none' } as const
  const data = sampleRows(sample, unquoted).filter(
    (row) => row.line >= table.firstLine && !repeatsHeader(row, table),
  )
  return data.every((row) => misfitOf(row, unquoted) === undefined) ? { ...unquoted, data } : table
}

/** A repeated header in concatenated files may start with a byte order mark, which hides its first quote. */
export function nameIn(cell: string): string {
  return (utf8Of(cell) ?? cell).replace(/^\ufeff"(.*)"$/, '$1').trim()
}

export function isSameName(a: string | undefined, b: string | undefined): boolean {
  return a?.toLowerCase() === b?.toLowerCase()
}

export function hasNames({ cells }: CsvRow, names: readonly string[]): boolean {
  return cells.length === names.length && cells.every((cell, at) => isSameName(nameIn(cell), names[at]))
}

export const filledCells = ({ cells }: CsvRow): number => cells.filter((cell) => cell.trim() !== '').length
export const hasNumber = ({ cells }: CsvRow): boolean =>
  cells.some((cell) => /^[+-]?\d[\d.,]*$/.test(cell.trim()))

/** The rows that can be the header. Undefined stands for a table without one. */
function headersIn(
  rows: readonly CsvRow[],
  { header }: LayoutOptions,
  rules: TableRules,
): (CsvRow | undefined)[] {
  if (header === 0) return [undefined]
  if (header !== undefined) return rows.filter((row) => row.line === header)
  const found: CsvRow[] = []
  for (const [at, row] of rows.slice(0, headerRowsMax).entries()) {
    const match = rules.matchHeader(row, rows.slice(at + 1), rows.slice(0, at))
    const isRepeated = found.some(({ cells }) => hasNames(row, cells.map(nameIn)))
    if (match !== undefined && !isRepeated && hasOnlyTitlesAbove(rows, at, match === 'exact')) found.push(row)
  }
  return found.length === 0 ? [undefined] : found
}

/**
 * A title fills a single cell. If the row clearly looks like a header, a title may also fill several cells,
 * provided that it fills fewer than the header or that a blank line sets it apart.
 */
function hasOnlyTitlesAbove(rows: readonly CsvRow[], at: number, isExact: boolean): boolean {
  const row = rows[at] as CsvRow
  const followsGap = (index: number) => (rows[index]?.line ?? 0) > (rows[index - 1]?.line ?? 0) + 1
  if (isExact && !hasNumber(row) && followsGap(at) && !followsGap(at + 1)) return true
  const filled = filledCells(row)
  const filledMax = isExact || !hasNumber(row) ? filled - 1 : Math.min(1, filled - 1)
  return rows.slice(0, at).every((above) => filledCells(above) <= filledMax)
}

/** Counts the rows with a single cell at the top. They are titles only if they are the exception. */
function leadingTitles(rows: readonly CsvRow[]): number {
  const isSingle = (row: CsvRow) => filledCells(row) === 1
  const count = rows.slice(0, headerRowsMax).findIndex((row) => !isSingle(row))
  return count < 0 || 2 * count > rows.length || rows.slice(count).some(isSingle) ? 0 : count
}

/** The most common number of cells, and the share of the rows that have it. */
export function usualWidth(rows: readonly CsvRow[]): { readonly width: number; readonly share: number } {
  const counts = new Map<number, number>()
  const wellFormed = rows.filter(({ error }) => error === undefined)
  for (const { cells } of wellFormed) counts.set(cells.length, (counts.get(cells.length) ?? 0) + 1)
  const [width, count] = [...counts].reduce((best, each) => (each[1] > best[1] ? each : best), [1, 0])
  return { width, share: count === 0 ? 1 : count / wellFormed.length }
}

function indexOf(names: readonly string[], data: readonly CsvRow[]): Table['index'] {
  const cells = names[0] === '' ? data.flatMap((row) => row.cells[0]?.trim() || []) : []
  return cells.length === 0 ? undefined : cells.every(isRowNumber) ? 'numbers' : 'labels'
}

const isRowNumber = (cell: string): boolean => /^\d+$/.test(cell)

/** True for a copy of the header further down, as in files that were concatenated. */
export function repeatsHeader(
  { cells }: CsvRow,
  { header, names }: Pick<Table, 'header' | 'names'>,
): boolean {
  const nameAt = (at: number) => (header === undefined ? names[at] : nameIn(header.cells[at] as string))
  const count = header?.cells.length ?? names.length
  return cells.length === count && cells.every((cell, at) => nameIn(cell) === nameAt(at))
}

/** Why a row does not belong to the table, or undefined if it does. */
export function misfitOf({ cells, error }: CsvRow, { names, index }: Table): string | undefined {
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

/** The share of the sample's rows that fit a layout. */
function fitOf(table: Table): number {
  const { data } = table
  return data.length === 0 ? 1 : data.filter((row) => misfitOf(row, table) === undefined).length / data.length
}

function choose(all: readonly Table[], sample: Sample, rules: TableRules): Table {
  const withHeader = all.filter(({ header }) => header !== undefined)
  const rated = (withHeader.length > 0 ? withHeader : all)
    .map((table) => ({ table, fit: fitOf(table), rank: rules.rankOf?.(table) ?? 0 }))
    .sort((a, b) => a.rank - b.rank || b.fit - a.fit)
  const needed = Math.min(fitMin, Math.max(...rated.map(({ fit }) => fit)))
  const [first, second] = rated.filter(({ fit }) => fit >= needed)
  const { table: best, fit, rank } = first as (typeof rated)[number]
  if (second === undefined || second.rank > rank) return best
  const other = second.table
  if (best.separator === other.separator)
    throw twoHeaders(best.header as CsvRow, other.header as CsvRow, rules)
  const both = `${describe(best.separator)} and ${describe(other.separator)}`
  const reason =
    fit === 0
      ? `no separator splits the rows into ${best.names.length} columns: check ${rules.option('columns')}`
      : `both ${both} fit as the separator: choose one with ${rules.option('separator')}`
  const advice = all.some((table) => fitsWithEscapes(table, sample))
    ? `. ${backslashAdvice(rules.option)}`
    : ''
  throw rules.fault(best.header?.line ?? best.data[0]?.line, reason + advice)
}

/** Whether the sample may have backslash escapes, and all of its rows fit if they are decoded. */
function fitsWithEscapes(table: Table, sample: Sample): boolean {
  if (!table.data.some((row) => mayBeEscaped(row, table))) return false
  return sampleRows(sample, { ...table, quotes: 'backslash' }).every(
    (row) => row.line < table.firstLine || repeatsHeader(row, table) || misfitOf(row, table) === undefined,
  )
}

/** Whether a backslash may escape a quote in this row. Only the user can tell, so it is never assumed. */
export function mayBeEscaped({ text = '' }: CsvRow, { isQuotingGiven }: Table): boolean {
  return !isQuotingGiven && text.includes('\\"') && text.replaceAll('\\\\', '').includes('\\"')
}

export function backslashAdvice(option: TableRules['option']): string {
  return `If the file escapes quotes with a backslash, as Cassandra does, add ${option('quotes', 'backslash')}`
}

export function twoHeaders(a: CsvRow, b: CsvRow, { fault, option }: TableRules): Error {
  const [first, second] = [a.line, b.line].sort((x, y) => x - y)
  const remedy = `choose one with ${option('header', 'LINE')}`
  return fault(first, `either this line or line ${second} could be the header: ${remedy}`)
}
