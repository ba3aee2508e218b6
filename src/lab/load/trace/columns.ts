// Decides how a trace uses its columns. The user's list comes first, then the names in the header,
// and then the contents of the cells. The layout itself is detected as for an import, unless the file is a
// W3C log.
//
// Invariant: if two columns have an equal claim to a role, the file is refused.

import { closest } from '../../../base/closest.js'
import { limits } from '../../../base/limits.js'
import { type CsvRow, type Sample, shown } from '../../../tables/rows.js'
import {
  detectTable,
  filledCells,
  type HeaderMatch,
  type LayoutOptions,
  misfitOf,
  nameIn,
  separators,
  type Table,
  type TableRules,
  usualWidth,
} from '../../../tables/table.js'
import { TableReader } from '../../../tables/table-reader.js'
import type { Fault } from '../../../tables/text.js'
import { optionError } from '../option-error.js'
import { inferColumns, kindOf } from './infer-columns.js'
import { refuseLog } from './logs.js'
import { type Columns, columnsAdvice, type Role, roles } from './requests.js'
import { W3cReader } from './w3c.js'

export interface TraceTable {
  readonly reader: Pick<TableReader, 'rows' | 'notes'>
  readonly columns: Columns
  /** Describes the columns for the user. */
  readonly choices: readonly string[]
}

const httpMethodNames = ['requestmethod', 'httpmethod', 'csmethod']

/** Header names without spaces and punctuation. A name in an earlier group is preferred. */
const headerNames: Readonly<Record<Role, readonly (readonly string[])[]>> = {
  key: [
    ['key'],
    ['cachekey', 'anonymizedkey'],
    ['object', 'obj', 'objectid', 'objid', 'keyid'],
    ['id', 'path', 'url', 'uri'],
    ['requesturi', 'requesturl', 'csuristem'],
    ['csuri', 'csuripath'],
  ],
  size: [
    ['valuesize', 'valuebytes'],
    ['size'],
    ['objectsize', 'objsize'],
    ['bytes', 'length', 'responsesize'],
    ['bodybytessent'],
    ['bytessent', 'scbytes'],
  ],
  operation: [
    ['operation', 'op'],
    ['optype', 'operationtype'],
    ['command', 'cmd', 'method', 'verb'],
    ['type'],
    httpMethodNames,
  ],
  ttl: [['ttl', 'ttlseconds', 'timetolive']],
  count: [['opcount'], ['count']],
}

/** `list` is the value of the parameter `columns`. */
export function detectTrace(
  sample: Sample,
  options: LayoutOptions,
  list: string | undefined,
  fault: Fault,
): TraceTable {
  const listed = list === undefined ? undefined : parseList(list)
  const rules = rulesOf(listed, fault)
  // A single column stands for the whole line, whatever the format.
  const log = listed?.length === 1 ? undefined : W3cReader.detect(sample, options, rules)
  if (log !== undefined) return traceOfLog(log, listed, fault)
  const table = detectTable(sample, options, rules)
  if (table === undefined)
    throw fault(options.header || undefined, 'no table starts here: check header= and separator=')
  if (listed === undefined) refuseLog(sample, table, fault)
  const { header } = table
  const columns = listed
    ? columnsOfList(listed)
    : header
      ? columnsOfHeader(header, fault)
      : columnsOfCells(table, fault)
  return { reader: new TableReader(table, rules), columns, choices: choicesOf(columns, header) }
}

function traceOfLog(reader: W3cReader, listed: readonly string[] | undefined, fault: Fault): TraceTable {
  const { fields } = reader
  if (listed !== undefined && listed.length !== fields.cells.length)
    throw fault(
      fields.line,
      `#Fields names ${fields.cells.length} fields, but columns= names ${listed.length}`,
    )
  const columns = listed ? withMethods(columnsOfList(listed), fields) : columnsOfHeader(fields, fault)
  return { reader, columns, choices: choicesOf(columns, fields) }
}

function choicesOf(columns: Columns, header: CsvRow | undefined): string[] {
  return roles.flatMap((role) => {
    const at = columns[role]
    if (at === undefined) return []
    const name = header?.cells[at]
    return `${role} column ${name ? shown(name) : at + 1}`
  })
}

function rulesOf(listed: readonly string[] | undefined, fault: Fault): TableRules {
  return {
    separators:
      listed === undefined
        ? [undefined, ...separators, ' ']
        : listed.length === 1
          ? [undefined]
          : [...separators, ' '],
    rowBytesMax: 2 * limits.keyBytesMax,
    keepsBlanks: false,
    allowsTitlesWithoutHeader: true,
    fault,
    option: (name, value = '') => `${name}=${value}`,
    matchHeader,
    namesOf: (header, below) => namesOf(header, below, listed?.length),
    rankOf,
  }
}

/** A header names the key, or has words above columns of numbers, times or operations. */
function matchHeader(row: CsvRow, below: readonly CsvRow[]): HeaderMatch {
  const { cells } = row
  const named = roles.filter((role) => columnsNamed(role, row).length > 0)
  if (named.includes('key') && named.length > 1) return 'exact'
  const { width } = usualWidth(below)
  const data = below.filter(
    (each) => each.cells.length === width && each.cells.some((cell, at) => cell !== cells[at]),
  )
  const isData = cells.some((_, at) => isTyped([row], at) && kindOf(data, at) !== 'text')
  if (isData || (below.length > 0 && width < cells.length)) return undefined
  if (named.includes('key')) return 'loose'
  const hasLabel = cells.some((cell, at) => /[a-z]/i.test(cell) && isTyped(data, at))
  return hasLabel && width === cells.length && filledCells(row) >= Math.max(2, width - 1)
    ? 'loose'
    : undefined
}

function isTyped(rows: readonly CsvRow[], column: number): boolean {
  const kind = kindOf(rows, column)
  return kind !== 'text' && kind !== 'empty'
}

function namesOf(
  header: CsvRow | undefined,
  below: readonly CsvRow[],
  listed?: number,
): string[] | undefined {
  const { width, share } = usualWidth(below)
  const known = listed ?? header?.cells.length
  // Two columns need more evidence, because the separator may simply be part of many keys.
  if (known === undefined && share < (width === 2 ? 0.8 : 0.5)) return undefined
  // A row that equals the names is skipped as a header. Cells are trimmed, so none equals a name like ' 1'.
  return Array.from({ length: known ?? width }, (_, at) => nameIn(header?.cells[at] ?? '') || ` ${at}`)
}

/** Keys contain punctuation and times contain spaces, so some ways to split a line are only a last resort. */
function rankOf(table: Table): number {
  const { separator, header, names } = table
  if (separator === undefined) return 4
  const data = fittingRows(table)
  const isPlausible = header !== undefined || names.some((_, at) => isTyped(data, at))
  return (isPlausible ? 0 : 2) + (separator === ' ' ? 1 : 0)
}

function fittingRows(table: Table): CsvRow[] {
  return table.data.filter((row) => misfitOf(row, table) === undefined)
}

/** Returns the columns with the best claim to a role. */
function columnsNamed(role: Role, { cells }: CsvRow): number[] {
  const names = cells.map(plainName)
  const group = headerNames[role].find((each) => names.some((name) => each.includes(name))) ?? []
  return names.flatMap((name, at) => (group.includes(name) ? at : []))
}

/** Slashes stay, because a cell such as /path is a key, not a name. */
function plainName(cell: string): string {
  return cell.toLowerCase().replace(/[^a-z0-9/]/g, '')
}

function columnsOfHeader(header: CsvRow, fault: Fault): Columns {
  const { line, cells } = header
  if (cells.length === 1) return { key: 0 }
  const columns = columnsFrom((role) => {
    const found = columnsNamed(role, header)
    const [first, second] = found.map((at) => shown(cells[at] as string))
    if (second !== undefined)
      throw fault(line, `both ${first} and ${second} could be the ${role} column: ${columnsAdvice}`)
    if (first !== undefined || role !== 'key') return found[0]
    throw fault(
      line,
      `none of ${cells.slice(0, 12).map(shown).join(', ')} is a known name for the key: ${columnsAdvice}`,
    )
  })
  return withMethods(columns, header)
}

function withMethods(columns: Columns, { cells }: CsvRow): Columns {
  const hasMethods = httpMethodNames.includes(plainName(cells[columns.operation ?? -1] ?? ''))
  return hasMethods ? { ...columns, hasMethods } : columns
}

function columnsOfCells(table: Table, fault: Fault): Columns {
  const { length } = table.names
  const columns = inferColumns(fittingRows(table), length)
  if (columns !== undefined) return columns
  const reason = `cannot infer which of the ${length} columns hold keys, sizes and times`
  throw fault(
    table.data[0]?.line,
    `${reason}: add a header, or ${columnsAdvice}; columns=key takes the whole line`,
  )
}

function columnsOfList(names: readonly string[]): Columns {
  return columnsFrom((role) => (names.includes(role) ? names.indexOf(role) : undefined))
}

function columnsFrom(find: (role: Role) => number | undefined): Columns {
  return Object.fromEntries(roles.map((role) => [role, find(role)])) as Pick<Columns, Role>
}

/** Parses the user's list of column names, such as `time.key.size`. */
function parseList(text: string): string[] {
  const names = text.toLowerCase().split(/[^a-z]+/)
  const known = [...roles, 'time', 'other']
  const wrong = names.find((name) => !known.includes(name))
  const repeated = roles.find((role) => names.indexOf(role) !== names.lastIndexOf(role))
  if (wrong === undefined && repeated === undefined && names.includes('key')) return names
  const near = wrong === undefined ? undefined : closest(wrong, known)
  const rule =
    repeated === undefined
      ? `be a dot-separated list of ${known.join(', ')}, and must include key`
      : `name only one ${repeated} column`
  const reason = `columns must ${rule}, got ${JSON.stringify(text)}${near === undefined ? '' : `; did you mean ${near}?`}`
  throw optionError('columns', reason)
}
