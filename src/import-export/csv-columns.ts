// Decides how an import uses CSV columns: their names and types, and which ones form the key.
//
// Invariant: a name that the user gives selects exactly one column, or the file is refused.

import { describe } from '../client/arguments/keys.js'
import { type CsvRow, type Sample, shown, utf8Of } from '../tables/rows.js'
import {
  detectTable,
  filledCells,
  type HeaderMatch,
  hasNames,
  hasNumber,
  headerRowsMax,
  isSameName,
  type LayoutOptions,
  nameIn,
  separators,
  splitsOf,
  type Table,
  type TableRules,
  twoHeaders,
} from '../tables/table.js'
import { TableReader } from '../tables/table-reader.js'
import type { Fault } from '../tables/text.js'
import { notUtf8 } from './entries.js'
import type { FieldType, FieldTypes } from './field-types.js'
import { keyFields } from './record-keys.js'

export interface CsvOptions extends LayoutOptions {
  /**
   * The key column, or several separated by commas. The default is `key`, and the empty string selects an
   * unnamed first column.
   */
  readonly key?: string | undefined
  /** Uses the position of each record as its key. */
  readonly numbersRows?: boolean | undefined
  /** The column names. They replace the names in the header, if there is one. */
  readonly columns?: readonly string[] | undefined
  readonly types?: FieldTypes | undefined
}

export interface Csv extends Pick<Table, 'names' | 'index'> {
  readonly reader: TableReader
  /** The key columns. There are none if the key is the row number. */
  readonly keys: readonly number[]
  /** The value column of a table that has only a key and a value. */
  readonly value: number | undefined
  /** The declared types, by column number. */
  readonly types: ReadonlyMap<number, FieldType>
}

/** The name under which the labels of an unnamed first column are stored. */
const indexName = 'index'

export function detectCsv(sample: Sample, options: CsvOptions, rowBytesMax: number, fault: Fault): Csv {
  const rules = rulesOf(options, rowBytesMax, fault)
  const found = detectTable(sample, options, rules)
  if (found === undefined) throw withoutHeader(splitsOf(sample, options, rules), options, fault)
  if (options.header === undefined) checkFirstRow(found, options, rules)
  const keys = keyNames(found.names, options).map((name) => columnOf(found, name, 'key', fault))
  const index = found.index !== undefined && keys.includes(0) ? 'labels' : found.index
  const names = checkedNames({ ...found, index }, options, fault)
  const table = { ...found, index, names }
  const others = names.flatMap((name, at) => (name === '' || keys.includes(at) ? [] : at))
  const isPair = keys.length === 1 && others.length === 1 && isSameName(names[others[0] as number], 'value')
  const types = new Map(
    [...(options.types ?? [])].map(([name, type]) => [columnOf(table, name, 'types', fault), type]),
  )
  return {
    reader: new TableReader(table, rules),
    names,
    index,
    keys,
    value: isPair ? others[0] : undefined,
    types,
  }
}

function rulesOf(options: CsvOptions, rowBytesMax: number, fault: Fault): TableRules {
  const { columns, numbersRows } = options
  return {
    separators,
    rowBytesMax,
    keepsBlanks: true,
    allowsTitlesWithoutHeader: false,
    fault,
    option: (name, value) => (value === undefined ? `--${name}` : `--${name} ${value}`),
    matchHeader: (row, below, above) =>
      numbersRows && columns === undefined ? matchFirstRow(row, below, above) : matchNames(row, options),
    namesOf: (header) =>
      columns ?? (header && namesKey(header, options) ? header.cells.map(nameIn) : undefined),
    // Without a key column to look for, a wrong separator fits too: as one column, or with a later header.
    rankOf: ({ names, titles }) => (!numbersRows ? 0 : names.length === 1 ? headerRowsMax : titles),
  }
}

function keyNames(names: readonly string[], { key = 'key', numbersRows }: CsvOptions): readonly string[] {
  return numbersRows
    ? []
    : keyFields(
        key,
        names.some((name) => isSameName(name, key)),
      )
}

function namesKey({ cells, error }: CsvRow, options: CsvOptions): boolean {
  const names = cells.map(nameIn)
  const isNamed = (key: string) =>
    key === '' ? names[0] === '' : names.some((name) => isSameName(name, key))
  return error === undefined && keyNames(names, options).every(isNamed)
}

function matchNames(row: CsvRow, options: CsvOptions): HeaderMatch {
  if (options.columns === undefined ? !namesKey(row, options) : !hasNames(row, options.columns))
    return undefined
  const names = row.cells.map(nameIn)
  return keyNames(names, options).every((key) => names.includes(key)) ? 'exact' : 'loose'
}

/** With no name to look for, the header is the first row that is not a single cell above wider rows. */
function matchFirstRow(row: CsvRow, below: readonly CsvRow[], above: readonly CsvRow[]): HeaderMatch {
  const isWide = 2 * below.filter((each) => filledCells(each) > 1).length > below.length
  const isTitle = (each: CsvRow) => isWide && filledCells(each) === 1 && each.cells[0] !== ''
  return !isTitle(row) && above.every(isTitle) ? 'loose' : undefined
}

/** Refuses a table whose first data row could just as well be its header, or the other way around. */
function checkFirstRow({ header, names, data: [row] }: Table, options: CsvOptions, rules: TableRules): void {
  const { key = 'key', numbersRows, columns } = options
  if (numbersRows && columns === undefined && header !== undefined && hasNumber(header)) {
    const remedy = `confirm it with --header ${header.line}, or name the columns with --columns`
    throw rules.fault(header.line, `this row contains numbers and may not be a header: ${remedy}`)
  }
  if (row === undefined || hasNumber(row)) return
  const cells = row.cells.map(nameIn)
  if (header === undefined) {
    if (!cells.some((cell, at) => cell !== '' && isSameName(cell, names[at]))) return
    const remedy = `skip it with --header ${row.line}, or import it with --header 0`
    throw rules.fault(row.line, `this row resembles --columns and could be a header: ${remedy}`)
  }
  const isRival = (cell: string, at: number) =>
    !isSameName(names[at], key) && (cell === key || (at === 0 && isSameName(cell, key)))
  if (key !== '' && !numbersRows && cells.some(isRival)) throw twoHeaders(header, row, rules)
}

function checkedNames({ header, names, index }: Table, options: CsvOptions, fault: Fault): string[] {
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
function columnOf({ names, header }: Table, name: string, option: 'key' | 'types', fault: Fault): number {
  if (names.includes(name)) return names.indexOf(name)
  const [first, second] = names.filter((each) => isSameName(each, name))
  if (first === undefined && option === 'key')
    throw fault(undefined, `--columns has no column ${describe(name)}: name the key column with --key`)
  if (first === undefined) {
    const known = names.slice(0, 20).map(describe).join(', ')
    throw fault(header?.line, `--types names the column ${describe(name)}, but the table has ${known}`)
  }
  if (second === undefined) return names.indexOf(first)
  const both = `${describe(first)} and ${describe(second)}`
  const what = option === 'key' ? 'the key column' : `the column ${describe(name)}`
  throw fault(header?.line, `both ${both} could be ${what}: give its exact name with --${option}`)
}

function withoutHeader(
  splits: readonly { readonly rows: readonly CsvRow[] }[],
  options: CsvOptions,
  fault: Fault,
): Error {
  const { header } = options
  const [row] = splits
    .flatMap(({ rows }) => rows.find(({ line }) => header === undefined || line === header) ?? [])
    .sort((a, b) => b.cells.length - a.cells.length)
  if (row === undefined) return fault(header, 'there is no complete header row in the first 256 KiB')
  if (row.error !== undefined) return fault(row.line, row.error)
  const key = keyNames([], options).find((name) => !namesKey(row, { key: name }))
  if (key === undefined) return fault(row.line, 'cannot find the header: add --header LINE or --columns')
  const lower = splits
    .flatMap(({ rows }) => rows.slice(0, headerRowsMax))
    .find((each) => namesKey(each, options))
  const sentences = [
    `no column is named ${describe(key)}; this row has ${row.cells.slice(0, 8).map(shown).join(', ')}`,
    `Name the key column, as in --key id${namesKey(row, { key: '' }) ? " (--key '' for the unnamed first column)" : ''}`,
    'If no column is unique, combine several, as in --key city,year, or use --row-number',
    'If the file has no header, list all columns, as in --columns id,name,city',
    ...(lower === undefined ? [] : [`If line ${lower.line} is the header, add --header ${lower.line}`]),
  ]
  return fault(row.line, sentences.join('. '))
}
