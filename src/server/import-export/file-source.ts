// Turns a file or stream into export lines. It reads JSON Lines, JSON arrays and CSV.
//
// Invariant: every record of the input yields an entry or a fault. Only blank lines, and the titles and
// headers that the notes mention, yield nothing.

import { statSync } from 'node:fs'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { describe } from '../../client/keys.js'
import { encodeValue } from '../../client/values/codec.js'
import { type BucketRules, jsonTextOf, notUtf8 } from './entries.js'
import { type JsonRecord, JsonSplitter } from './json-records.js'
import { isObject, type Json, parsePlainJson, refuse, toJson } from './json-values.js'
import { peekSample, type Row, readRows, sampleOf, utf8Of } from './rows.js'
import type { ImportSource, SourceLine } from './source.js'
import { detectTable, misfitOf, repeatsHeader, type Table, type TableOptions } from './table.js'
import { type Fault, readText, type Source } from './text.js'

/** For JSON, `key` names the property that holds the key, and each whole object becomes a value. */
export interface FileOptions extends TableOptions {
  readonly encoding?: string | undefined
}

/** Chunks are parsed in steps of this size, which bounds the number of records in memory. */
const stepBytes = 32 * 1024

export class FileSource implements ImportSource {
  readonly isRereadable: boolean
  readonly reportsDuplicates = true
  readonly leftOut = []
  private readonly source: Source
  private readonly options: FileOptions
  private table: Table | undefined
  private repeatedHeaders = 0

  constructor(source: Source, options: FileOptions) {
    this.source = source
    this.options = options
    this.isRereadable = typeof source === 'string' && !isPipe(source)
  }

  async *lines(rules: BucketRules): AsyncGenerator<SourceLine> {
    const { source, options } = this
    const name = typeof source === 'string' ? source : 'standard input'
    const fault: Fault = (line, reason) => {
      const place = line === undefined ? name : `${name}, line ${line}`
      return new RingspunError('import-invalid', `${place}: ${reason}`, { line })
    }
    const text = await peekSample(readText(source, options.encoding, fault))
    const format = formatOf(text.head, options)
    if (format !== 'csv') return yield* jsonLines(inSteps(text.all), format, options.key, rules)
    // Quoting can double the size of a cell.
    const rowBytesMax = 2 * (rules.valueBytesMax + limits.keyBytesMax)
    const table = detectTable(sampleOf(text, fault), options, rowBytesMax, fault)
    this.table = table
    this.repeatedHeaders = 0
    for await (const rows of readRows(inSteps(text.all), table)) {
      for (const row of rows) {
        if (row.line < table.firstLine) continue
        if (repeatsHeader(row, table)) this.repeatedHeaders++
        else yield rowLine(row, table)
      }
    }
  }

  get notes(): readonly string[] {
    if (this.table === undefined) return []
    const { separator, header, names, key, value, titles, index } = this.table
    const choices = [
      `separator ${describe(separator)}`,
      header === undefined ? 'no header' : `header on line ${header.line}`,
      `key column ${describe(names[key])}`,
      ...(value === undefined ? [] : [`value column ${describe(names[value])}`]),
    ]
    return [
      `Read as CSV: ${choices.join(', ')}`,
      ...(titles > 0 ? [`Title rows skipped above the header: ${titles}`] : []),
      ...(this.repeatedHeaders > 0 ? [`Repeated headers skipped: ${this.repeatedHeaders}`] : []),
      ...(index === 'numbers' ? ['The unnamed first column holds row numbers and is not stored'] : []),
      ...(index === 'labels' ? [`The unnamed first column is read as ${describe(names[0])}`] : []),
    ]
  }
}

/** A path that cannot be examined is not a pipe; reading it reports the problem. */
function isPipe(path: string): boolean {
  try {
    const found = statSync(path)
    return !found.isFile() && !found.isDirectory()
  } catch {
    return false
  }
}

/** A bracket alone does not make an array: SQL Server writes headers such as `[id],[name]`. */
function formatOf(head: Buffer, { columns, separator, header }: FileOptions): 'lines' | 'array' | 'csv' {
  const start = head.toString('latin1').trimStart()
  if (start === '') return 'lines'
  if (columns !== undefined || separator !== undefined || header !== undefined) return 'csv'
  if (start.startsWith('{')) return 'lines'
  return /^\[\s*(?:[{[\]"]|-?\d[\d.]*\s*,|$)/.test(start) ? 'array' : 'csv'
}

async function* inSteps(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const chunk of chunks)
    for (let at = 0; at < chunk.length; at += stepBytes) yield chunk.subarray(at, at + stepBytes)
}

async function* jsonLines(
  chunks: AsyncIterable<Buffer>,
  format: 'lines' | 'array',
  key: string | undefined,
  rules: BucketRules,
): AsyncGenerator<SourceLine> {
  const splitter = new JsonSplitter(format)
  for await (const chunk of chunks)
    for (const record of splitter.push(chunk)) yield jsonLine(record, key, rules)
  for (const record of splitter.end()) yield jsonLine(record, key, rules)
}

function jsonLine(record: JsonRecord, key: string | undefined, rules: BucketRules): SourceLine {
  if ('fault' in record) return record
  const { place, json } = record
  if (key === undefined) return { place, entry: json }
  try {
    const value = parsePlainJson(jsonTextOf(json, rules))
    const name = keyIn(value, key)
    // Type markers can make the entry much larger than the record, so the value is validated first.
    encodeValue(value, 'auto', rules.valueBytesMax)
    return { place, entry: entryLine(name, value) }
  } catch (error) {
    if (!(error instanceof RingspunError)) throw error
    return { place, fault: error.message }
  }
}

function keyIn(value: unknown, property: string): string {
  if (!isObject(value as Json)) return refuse(`expected an object, got ${describe(value)}`)
  if (!Object.hasOwn(value as object, property)) refuse(`the object has no property ${describe(property)}`)
  const key = (value as Record<string, unknown>)[property]
  if (typeof key === 'string' || typeof key === 'bigint' || Number.isSafeInteger(key)) return String(key)
  return refuse(`the key ${describe(property)} must be a string or an integer, got ${describe(key)}`)
}

/** Cells remain strings, so `0017` keeps its zeros. */
function rowLine(row: Row, table: Table): SourceLine {
  const place = `line ${row.line}`
  const fault = misfitOf(row, table)
  if (fault !== undefined) return { place, fault }
  const { names, key, value } = table
  const cells = names.map((_, at) => utf8Of(row.cells[at] as string))
  if (cells.includes(undefined)) return { place, fault: notUtf8 }
  const fields = () => names.flatMap((name, at) => (name === '' ? [] : [[name, cells[at]] as const]))
  const stored = value === undefined ? Object.fromEntries(fields()) : cells[value]
  return { place, entry: entryLine(cells[key] as string, stored) }
}

function entryLine(key: string, value: unknown): Buffer {
  return Buffer.from(JSON.stringify({ key, value: toJson(value) }))
}
