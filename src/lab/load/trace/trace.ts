// The requests of a trace file in memory, in few bytes: for each its size, its operation and the number of its key.
//
// Files may be larger than memory. So a limited number of requests is read, and the user is told when there are more.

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
  /** Names of the columns, such as `time.key.size`. Undefined: by the header, or by their look. */
  readonly columns?: string | undefined
  /** Undefined: UTF-8 or UTF-16. */
  readonly encoding?: string | undefined
  /** The most requests that are read, of all clients. */
  readonly requestsMax: number
  /** This client takes every so many-th request, beginning with its own number. */
  readonly client: number
  readonly clients: number
}

const operations: readonly TraceOperation[] = ['get', 'put', 'delete']

export class Trace {
  /** What the user should know: how columns were found, and that the file goes on. */
  readonly notes: string[] = []
  /** Requests of this client. */
  length = 0
  private readonly keys: string[] = []
  private readonly numbers = new Map<string, number>()
  private keyOfRequest = new Uint32Array(1024)
  /** One more than the size; 0: the file has none. */
  private sizes = new Float64Array(1024)
  private operations = new Uint8Array(1024)

  add({ key, size, operation }: TraceRequest): void {
    if (this.length === this.operations.length) this.grow()
    let number = this.numbers.get(key)
    if (number === undefined) {
      number = this.keys.length
      // A copy: the cell is a part of a long text, which would stay in memory with it.
      const copy = Buffer.from(key).toString()
      this.keys.push(copy)
      this.numbers.set(copy, number)
    }
    this.keyOfRequest[this.length] = number
    this.sizes[this.length] = size === undefined ? 0 : size + 1
    this.operations[this.length] = operations.indexOf(operation)
    this.length++
  }

  /** 0 <= index < length. */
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

// Which column of a trace has the keys, the sizes of the values and the operations: by the names in its header, by the look of its
// cells, or as the user says. Other columns, such as times, are not read: requests come in the order of the lines.

interface Columns {
  readonly count: number
  readonly key: number
  readonly size: number | undefined
  readonly operation: number | undefined
}

/** Names as they are found, without blanks and signs, the best first. */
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

/** Undefined: no cell is a name of the keys, so this row is no header. */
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

/** What the user says: names in the order of the columns, such as `time.key.size`. */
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
    `columns must name each column as key, size, operation, time or other, with a dot between, and one as key, got ` +
    `${JSON.stringify(text)}${near === undefined ? '' : `; did you mean ${near}?`}`
  throw new RingspunError('option-invalid', reason, { option: 'columns' })
}

type Look = 'empty' | 'operation' | 'date' | 'rising' | 'number' | 'text'

/** Columns without a header. Undefined: their cells do not tell. */
function columnsOfLook(rows: readonly Row[]): Columns | undefined {
  const count = rows[0]?.cells.length ?? 0
  if (count === 1) return { count, key: 0, size: undefined, operation: undefined }
  const looks = Array.from({ length: count }, (_, i) => lookOf(rows, i))
  const operation = only(looks, 'operation')
  const text = only(looks, 'text')
  if (isTwitter(looks)) return { count, key: 1, size: 3, operation }
  const numbers = looks.flatMap((look, i) => (look === 'number' ? [i] : []))
  const [first, second] = numbers
  if (text !== undefined) return numbers.length > 1 ? undefined : { count, key: text, size: first, operation }
  if (looks.includes('text') || first === undefined) return undefined
  if (numbers.length === 1 && looks[0] !== 'rising') return { count, key: first, size: undefined, operation }
  // Times, keys and sizes stand in this order, wherever all of them are numbers.
  const beginsWithTime = looks[0] === 'rising' || looks[0] === 'date'
  return numbers.length === 2 && beginsWithTime ? { count, key: first, size: second, operation } : undefined
}

/** The traces of Twitter's caches: time, key, size of the key, size of the value, client, operation, time to live. */
function isTwitter(looks: readonly Look[]): boolean {
  return (
    looks.filter((look) => look !== 'empty').length === 7 &&
    looks[5] === 'operation' &&
    only(looks, 'text') === 1
  )
}

function only(looks: readonly Look[], look: Look): number | undefined {
  const first = looks.indexOf(look)
  return first >= 0 && first === looks.lastIndexOf(look) ? first : undefined
}

function lookOf(rows: readonly Row[], column: number): Look {
  const cells = rows.map((row) => row.cells[column] ?? '').filter((cell) => cell !== '')
  if (cells.length === 0) return 'empty'
  if (cells.every((cell) => operationOf(cell) !== undefined)) return 'operation'
  if (cells.every((cell) => /^\d{4}-\d\d-\d\d([T ]\d\d:\d\d.*)?$/.test(cell))) return 'date'
  if (!cells.every((cell) => isNumber(cell))) return 'text'
  // A time never falls. Sizes may rise by chance in a short file, so a later column has to show more of it.
  const rises = cells.every((cell, i) => i === 0 || Number(cell) >= Number(cells[i - 1]))
  return rises && new Set(cells).size >= (column === 0 ? 3 : 20) ? 'rising' : 'number'
}

// How a trace file is laid out, found out from its first lines: separator, header and columns. What they do not tell is refused, with
// the way to say it.

interface TraceLayout extends Layout {
  readonly columns: Columns
  /** Requests begin at this line. A title, a header and Excel's `sep=;` stand above. */
  readonly firstLine: number
  /** For the user; undefined when the file has one key a line, or a header. */
  readonly note: string | undefined
}

/** Numbers as programs and spreadsheets print them: 120, 120.0 and 1.20E+02. */
function isNumber(cell: string): boolean {
  return /^\d{1,15}(\.\d+)?(e\+?\d\d?)?$/i.test(cell)
}

const separators = ['\t', ';', ',', '|', ' '] as const

/** A header stands among so many lines at the top. */
const headerLineMax = 10

/**
 * In a table, so many lines of a hundred have the same number of cells; the others are refused when they are read. Of two cells it
 * takes more lines: a separator may be a part of the keys.
 */
const alikePercentMin = 50
const alikePairsPercentMin = 80

const rowBytesMax = 2 * limits.keyBytesMax

/** The rows above the first malformed one, which is refused when it is read. */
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
  const found = columns ?? header ?? columnsOfLook(rows)
  if (found === undefined) {
    const reason =
      `the first lines do not tell which of the ${rows[0]?.cells.length} columns has the keys: add a header such as ` +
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
  return `without a header, its look tells: ${parts.join(', ')}`
}

function oneKeyPerLine(sample: Sample): TraceLayout {
  const layout = { separator: undefined, rowBytesMax }
  const hasHeader = columnsOfHeader(wellFormedRows(sample, undefined)[0]?.cells ?? []) !== undefined
  const columns = { count: 1, key: 0, size: undefined, operation: undefined }
  return { ...layout, columns, firstLine: hasHeader ? 2 : 1, note: undefined }
}

interface Table {
  readonly header: Columns | undefined
  /** Requests begin here, below titles and the header. */
  readonly firstLine: number
  /** By which columns are found: without a header, only those with the usual number of cells. */
  readonly rows: readonly Row[]
}

/** Undefined: these rows are no table of two columns or more. */
function tableOf(rows: readonly Row[]): Table | undefined {
  const withHeader = tableBelowHeader(rows)
  const lengths = new Map<number, number>()
  for (const { cells } of rows) lengths.set(cells.length, (lengths.get(cells.length) ?? 0) + 1)
  const [count, alike] = [...lengths].reduce((best, each) => (each[1] > best[1] ? each : best), [0, 0])
  const percentMin = count === 2 ? alikePairsPercentMin : alikePercentMin
  const isTable = count > 1 && alike * 100 >= rows.length * percentMin
  // Two names of a header are proof enough, in a short file with a title.
  const { size, operation } = withHeader?.header ?? {}
  if (!isTable && size === undefined && operation === undefined) return undefined
  if (withHeader !== undefined) return withHeader
  const firstLine = rows.find(({ cells }) => filledOf(cells) > 1)?.line ?? 1
  return { header: undefined, firstLine, rows: rows.filter(({ cells }) => cells.length === count) }
}

function filledOf(cells: readonly string[]): number {
  return cells.filter((cell) => cell !== '').length
}

/** Above a header stand only titles, which fill fewer cells. */
function tableBelowHeader(rows: readonly Row[]): Table | undefined {
  for (const [i, { line, cells }] of rows.slice(0, headerLineMax).entries()) {
    if (filledOf(cells) < 2) continue
    const header = columnsOfHeader(cells)
    return header && { header, firstLine: line + 1, rows: rows.slice(i + 1) }
  }
  return undefined
}

// What the operations of caches are called in traces.

type TraceOperation = 'get' | 'put' | 'delete'

const words: ReadonlyMap<string, TraceOperation> = new Map([
  ...['get', 'gets', 'read', 'r', 'lookup', 'head'].map((word) => [word, 'get'] as const),
  ...['set', 'put', 'write', 'w', 'add', 'insert', 'update', 'replace'].map((word) => [word, 'put'] as const),
  ...['cas', 'append', 'prepend', 'incr', 'decr', 'post'].map((word) => [word, 'put'] as const),
  ...['delete', 'del', 'remove', 'd'].map((word) => [word, 'delete'] as const),
])

function operationOf(word: string): TraceOperation | undefined {
  // Most files spell it in one way, which needs no change.
  return words.get(word) ?? words.get(word.toLowerCase())
}

// Reads the rows of a trace file as requests. A row that cannot be read is refused with its line and the reason.

interface TraceRequest {
  readonly key: string
  /** Bytes of the value; undefined where the file has none. */
  readonly size: number | undefined
  readonly operation: TraceOperation
}

function readRequest(columns: Columns, { line, cells }: Row, fault: Fault): TraceRequest {
  if (cells.length !== columns.count && !hasOnlyEmptyCellsMore(cells, columns.count)) {
    const found = cells.length === 1 ? '1 cell' : `${cells.length} cells`
    const reason = `the row has ${found}, and the table has ${columns.count} columns`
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
    throw fault(line, `the key has ${cell.length} bytes, and ${limits.keyBytesMax} are the most`)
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
  throw fault(line, `the operation must be one such as get, set or delete, got ${shown(cell)}`)
}
