// Loads the requests of a trace file into a compact in-memory form: a size, an operation and a key number per
// request.
//
// A file may be larger than memory, so only a limited number of requests is read. The user is notified if
// there are more.

import { closest } from '../../../base/closest.js'
import { RingspunError } from '../../../base/errors.js'
import { limits } from '../../../base/limits.js'
import {
  type Layout,
  peekSample,
  type Row,
  readRows,
  type Sample,
  sampleOf,
  sampleRows,
  shown,
  utf8Of,
} from '../../../server/import-export/rows.js'
import { type Fault, readText } from '../../../server/import-export/text.js'

export interface TraceOptions {
  /**
   * The column names, such as `time.key.size`. If undefined, they come from the header or are inferred from
   * the contents.
   */
  readonly columns?: string | undefined
  /** The text encoding. If undefined, it is UTF-8 or UTF-16. */
  readonly encoding?: string | undefined
  /** The maximum number of requests to read, over all clients. */
  readonly requestsMax: number
  /** This client takes the requests whose position modulo `clients` equals `client`. */
  readonly client: number
  readonly clients: number
}

const operations: readonly TraceOperation[] = ['get', 'put', 'delete']

export class Trace {
  /** Notes for the user: how the columns were inferred, and whether the file was truncated. */
  readonly notes: string[] = []
  /** The number of requests for this client. */
  length = 0
  private readonly keys: string[] = []
  private readonly numbers = new Map<string, number>()
  private keyOfRequest = new Uint32Array(1024)
  /** Each value's size plus one, or 0 if the file gives no size. */
  private sizes = new Float64Array(1024)
  private operations = new Uint8Array(1024)

  add({ key, size, operation }: TraceRequest): void {
    if (this.length === this.operations.length) this.grow()
    let number = this.numbers.get(key)
    if (number === undefined) {
      number = this.keys.length
      // The key is copied, because as a substring it would keep a much longer string in memory.
      const copy = Buffer.from(key).toString()
      this.keys.push(copy)
      this.numbers.set(copy, number)
    }
    this.keyOfRequest[this.length] = number
    this.sizes[this.length] = size === undefined ? 0 : size + 1
    this.operations[this.length] = operations.indexOf(operation)
    this.length++
  }

  /** Returns the request at `0 <= index < length`. */
  at(index: number): TraceRequest {
    const size = this.sizes[index] as number
    return {
      key: this.keys[this.keyOfRequest[index] as number] as string,
      size: size === 0 ? undefined : size - 1,
      operation: operations[this.operations[index] as number] as TraceOperation,
    }
  }

  private grow(): void {
    const length = this.length * 2
    const grown = <A extends Uint32Array | Float64Array | Uint8Array>(array: A, larger: A): A => {
      larger.set(array)
      return larger
    }
    this.keyOfRequest = grown(this.keyOfRequest, new Uint32Array(length))
    this.sizes = grown(this.sizes, new Float64Array(length))
    this.operations = grown(this.operations, new Uint8Array(length))
  }
}

export async function loadTrace(file: string, options: TraceOptions): Promise<Trace> {
  const { columns, encoding, requestsMax, client, clients } = options
  const fault: Fault = (line, reason) => {
    const place = line === undefined ? file : `${file}, line ${line}`
    return new RingspunError('trace-invalid', `${place}: ${reason}`, { file, line })
  }
  const trace = new Trace()
  let requests = 0
  const text = await peekSample(readText(file, encoding, fault))
  const layout = findLayout(sampleOf(text, fault), columns, fault)
  if (layout.note !== undefined) trace.notes.push(`${file}: ${layout.note}`)
  for await (const rows of readRows(text.all, layout)) {
    for (const row of rows) {
      if (row.error !== undefined) throw fault(row.line, row.error)
      if (row.line < layout.firstLine) continue
      if (requests === requestsMax) {
        trace.notes.push(`${file} has more than ${requestsMax} requests: the run uses the first of them`)
        return trace
      }
      const request = readRequest(layout.columns, row, fault)
      if (requests++ % clients === client) trace.add(request)
    }
  }
  if (requests === 0) throw fault(undefined, 'has no requests')
  return trace
}

// The positions of the key, value size and operation columns. They come from the header, from the contents of
// the cells, or from the user. Other columns, such as timestamps, are ignored: requests are replayed in line
// order.

interface Columns {
  readonly count: number
  readonly key: number
  readonly size: number | undefined
  readonly operation: number | undefined
}

/** The recognized header names, without spaces and punctuation, in order of preference. */
const namesOf = {
  key: [
    'key',
    'cachekey',
    'anonymizedkey',
    'object',
    'obj',
    'objectid',
    'objid',
    'id',
    'keyid',
    'path',
    'url',
    'uri',
  ],
  size: ['valuesize', 'size', 'objectsize', 'objsize', 'bytes', 'valuebytes', 'length', 'responsesize'],
  operation: ['operation', 'op', 'optype', 'operationtype', 'command', 'cmd', 'method', 'verb', 'type'],
} as const

function plain(name: string): string {
  return name.toLowerCase().replace(/[^a-z0-9]/g, '')
}

/** Returns undefined if no cell names the key column, which means that the row is not a header. */
function columnsOfHeader(cells: readonly string[]): Columns | undefined {
  const names = cells.map(plain)
  const find = (wanted: readonly string[]) => {
    const name = wanted.find((each) => names.includes(each))
    return name === undefined ? undefined : names.indexOf(name)
  }
  const key = find(namesOf.key)
  if (key === undefined) return undefined
  return { count: cells.length, key, size: find(namesOf.size), operation: find(namesOf.operation) }
}

/** Parses the user's list of column names, such as `time.key.size`. */
function columnsOfNames(text: string): Columns {
  const names = text.split(/[^a-z]+/i).map((name) => name.toLowerCase())
  const known = ['key', 'size', 'operation', 'time', 'other']
  const wrong = names.find((name) => !known.includes(name))
  const at = (name: string) => (names.includes(name) ? names.indexOf(name) : undefined)
  const key = at('key')
  if (wrong === undefined && key !== undefined) {
    return { count: names.length, key, size: at('size'), operation: at('operation') }
  }
  const near = wrong === undefined ? undefined : closest(wrong, known)
  const reason =
    `columns must be a dot-separated list of key, size, operation, time or other, and must include key, got ` +
    `${JSON.stringify(text)}${near === undefined ? '' : `; did you mean ${near}?`}`
  throw new RingspunError('option-invalid', reason, { option: 'columns' })
}

type ColumnKind = 'empty' | 'operation' | 'date' | 'rising' | 'number' | 'text'

/** Infers the columns of a file without a header. Returns undefined if the cells are ambiguous. */
function inferColumns(rows: readonly Row[]): Columns | undefined {
  const count = rows[0]?.cells.length ?? 0
  if (count === 1) return { count, key: 0, size: undefined, operation: undefined }
  const kinds = Array.from({ length: count }, (_, i) => columnKindOf(rows, i))
  const operation = only(kinds, 'operation')
  const text = only(kinds, 'text')
  if (isTwitter(kinds)) return { count, key: 1, size: 3, operation }
  const numbers = kinds.flatMap((kind, i) => (kind === 'number' ? [i] : []))
  const [first, second] = numbers
  if (text !== undefined) return numbers.length > 1 ? undefined : { count, key: text, size: first, operation }
  if (kinds.includes('text') || first === undefined) return undefined
  if (numbers.length === 1 && kinds[0] !== 'rising') return { count, key: first, size: undefined, operation }
  // If all columns are numeric, they are assumed to be in the order time, key, size.
  const beginsWithTime = kinds[0] === 'rising' || kinds[0] === 'date'
  return numbers.length === 2 && beginsWithTime ? { count, key: first, size: second, operation } : undefined
}

/** Recognizes Twitter's cache traces: time, key, key size, value size, client, operation, time to live. */
function isTwitter(kinds: readonly ColumnKind[]): boolean {
  return (
    kinds.filter((kind) => kind !== 'empty').length === 7 &&
    kinds[5] === 'operation' &&
    only(kinds, 'text') === 1
  )
}

function only(kinds: readonly ColumnKind[], kind: ColumnKind): number | undefined {
  const first = kinds.indexOf(kind)
  return first >= 0 && first === kinds.lastIndexOf(kind) ? first : undefined
}

function columnKindOf(rows: readonly Row[], column: number): ColumnKind {
  const cells = rows.map((row) => row.cells[column] ?? '').filter((cell) => cell !== '')
  if (cells.length === 0) return 'empty'
  if (cells.every((cell) => operationOf(cell) !== undefined)) return 'operation'
  if (cells.every((cell) => /^\d{4}-\d\d-\d\d([T ]\d\d:\d\d.*)?$/.test(cell))) return 'date'
  if (!cells.every((cell) => isNumber(cell))) return 'text'
  // Timestamps never decrease. Sizes may also ascend by chance in a short file, so later columns need more
  // distinct values.
  const rises = cells.every((cell, i) => i === 0 || Number(cell) >= Number(cells[i - 1]))
  return rises && new Set(cells).size >= (column === 0 ? 3 : 20) ? 'rising' : 'number'
}

// The layout of a trace file (separator, header and columns), detected from its first lines. If those are
// ambiguous, the file is rejected with instructions for specifying the layout.

interface TraceLayout extends Layout {
  readonly columns: Columns
  /** The line of the first request. A title, a header and Excel's `sep=;` line may precede it. */
  readonly firstLine: number
  /** A note for the user. Undefined if the file has a header or just one key per line. */
  readonly note: string | undefined
}

/** Accepts numbers as programs and spreadsheets print them: 120, 120.0 and 1.20E+02. */
function isNumber(cell: string): boolean {
  return /^\d{1,15}(\.\d+)?(e\+?\d\d?)?$/i.test(cell)
}

const separators = ['\t', ';', ',', '|', ' '] as const

/** A header must be within this many lines from the top. */
const headerLineMax = 10

/**
 * A file counts as a table if at least this percentage of its lines have the same number of cells. The other
 * lines are rejected when they are read. Two columns need a higher percentage, because the separator may
 * simply be part of the keys.
 */
const alikePercentMin = 50
const alikePairsPercentMin = 80

const rowBytesMax = 2 * limits.keyBytesMax

/** Returns the rows before the first malformed row, which is rejected later when it is read. */
function wellFormedRows(sample: Sample, separator: Layout['separator']): readonly Row[] {
  const rows = sampleRows(sample, { separator, rowBytesMax })
  const end = rows.findIndex(({ error }) => error !== undefined)
  return end < 0 ? rows : rows.slice(0, end)
}

/** `named` is the value of the option `columns`. */
function findLayout(sample: Sample, named: string | undefined, fault: Fault): TraceLayout {
  const { declared } = sample
  const columns = named === undefined ? undefined : columnsOfNames(named)
  const candidates = columns?.count === 1 ? [] : declared === undefined ? separators : [declared]
  const tables = candidates.flatMap((separator) => {
    const table = tableOf(wellFormedRows(sample, separator))
    return table === undefined ? [] : [{ separator, ...table }]
  })
  const table = tables.find(({ header }) => header !== undefined) ?? tables[0]
  if (table === undefined) return oneKeyPerLine(sample)
  const { separator, header, rows, firstLine } = table
  const found = columns ?? header ?? inferColumns(rows)
  if (found === undefined) {
    const reason =
      `cannot infer which of the ${rows[0]?.cells.length} columns has the keys: add a header such as ` +
      'time,key,size,operation, or set columns, such as columns=time.key.size; columns=key takes the whole line'
    throw fault(firstLine, reason)
  }
  const note = columns === undefined && header === undefined ? noteOn(found) : undefined
  return { separator, rowBytesMax, columns: found, firstLine, note }
}

function noteOn({ key, size, operation }: Columns): string {
  const parts = [
    `keys in column ${key + 1}`,
    ...(size === undefined ? [] : [`sizes in ${size + 1}`]),
    ...(operation === undefined ? [] : [`operations in ${operation + 1}`]),
  ]
  return `there is no header, so the columns were inferred: ${parts.join(', ')}`
}

function oneKeyPerLine(sample: Sample): TraceLayout {
  const layout = { separator: undefined, rowBytesMax }
  const hasHeader = columnsOfHeader(wellFormedRows(sample, undefined)[0]?.cells ?? []) !== undefined
  const columns = { count: 1, key: 0, size: undefined, operation: undefined }
  return { ...layout, columns, firstLine: hasHeader ? 2 : 1, note: undefined }
}

interface Table {
  readonly header: Columns | undefined
  /** The line of the first request, below any titles and the header. */
  readonly firstLine: number
  /**
   * The rows from which the columns are inferred. Without a header, these are only the rows with the most
   * common cell count.
   */
  readonly rows: readonly Row[]
}

/** Returns undefined if the rows do not form a table of at least two columns. */
function tableOf(rows: readonly Row[]): Table | undefined {
  const withHeader = tableBelowHeader(rows)
  const lengths = new Map<number, number>()
  for (const { cells } of rows) lengths.set(cells.length, (lengths.get(cells.length) ?? 0) + 1)
  const [count, alike] = [...lengths].reduce((best, each) => (each[1] > best[1] ? each : best), [0, 0])
  const percentMin = count === 2 ? alikePairsPercentMin : alikePercentMin
  const isTable = count > 1 && alike * 100 >= rows.length * percentMin
  // In a short file with a title, two recognized header names are sufficient evidence of a table.
  const { size, operation } = withHeader?.header ?? {}
  if (!isTable && size === undefined && operation === undefined) return undefined
  if (withHeader !== undefined) return withHeader
  const firstLine = rows.find(({ cells }) => filledOf(cells) > 1)?.line ?? 1
  return { header: undefined, firstLine, rows: rows.filter(({ cells }) => cells.length === count) }
}

function filledOf(cells: readonly string[]): number {
  return cells.filter((cell) => cell !== '').length
}

/** Finds the header. Only titles, which fill fewer than two cells, may precede it. */
function tableBelowHeader(rows: readonly Row[]): Table | undefined {
  for (const [i, { line, cells }] of rows.slice(0, headerLineMax).entries()) {
    if (filledOf(cells) < 2) continue
    const header = columnsOfHeader(cells)
    return header && { header, firstLine: line + 1, rows: rows.slice(i + 1) }
  }
  return undefined
}

// Traces use many names for the three cache operations.

type TraceOperation = 'get' | 'put' | 'delete'

const words: ReadonlyMap<string, TraceOperation> = new Map([
  ...['get', 'gets', 'read', 'r', 'lookup', 'head'].map((word) => [word, 'get'] as const),
  ...['set', 'put', 'write', 'w', 'add', 'insert', 'update', 'replace'].map((word) => [word, 'put'] as const),
  ...['cas', 'append', 'prepend', 'incr', 'decr', 'post'].map((word) => [word, 'put'] as const),
  ...['delete', 'del', 'remove', 'd'].map((word) => [word, 'delete'] as const),
])

function operationOf(word: string): TraceOperation | undefined {
  // Most files use lowercase, so try that before converting the word.
  return words.get(word) ?? words.get(word.toLowerCase())
}

// Converts the rows of a trace file to requests. An invalid row is rejected with its line number and the
// reason.

interface TraceRequest {
  readonly key: string
  /** The value size in bytes, or undefined if the file gives none. */
  readonly size: number | undefined
  readonly operation: TraceOperation
}

function readRequest(columns: Columns, { line, cells }: Row, fault: Fault): TraceRequest {
  if (cells.length !== columns.count && !hasOnlyEmptyCellsMore(cells, columns.count)) {
    const found = cells.length === 1 ? '1 cell' : `${cells.length} cells`
    const reason = `the row has ${found}, but the table has ${columns.count} columns`
    throw fault(line, `${reason}: quote a key that contains a separator`)
  }
  return {
    key: keyOf(cells[columns.key] as string, line, fault),
    size: columns.size === undefined ? undefined : sizeOf(cells[columns.size] as string, line, fault),
    operation:
      columns.operation === undefined ? 'get' : wordOf(cells[columns.operation] as string, line, fault),
  }
}

function hasOnlyEmptyCellsMore(cells: readonly string[], count: number): boolean {
  return cells.length > count && cells.slice(count).every((cell) => cell === '')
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

function sizeOf(cell: string, line: number, fault: Fault): number | undefined {
  if (cell === '') return undefined
  const size = isNumber(cell) ? Number(cell) : Number.NaN
  if (Number.isSafeInteger(size)) return size
  throw fault(line, `the size must be a whole number of bytes, got ${shown(cell)}`)
}

function wordOf(cell: string, line: number, fault: Fault): TraceOperation {
  if (cell === '') return 'get'
  const operation = operationOf(cell)
  if (operation !== undefined) return operation
  throw fault(line, `the operation must be get, set, delete or a synonym, got ${shown(cell)}`)
}
