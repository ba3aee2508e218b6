// Turns a file or stream into export lines. It reads JSON Lines, JSON arrays and CSV.
//
// Invariant: every record of the input yields an entry or a fault. Only blank lines, and the titles,
// headers and skipped rows that the notes mention, yield nothing.

import { statSync } from 'node:fs'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import { attempt } from '../base/system/attempt.js'
import { describe } from '../client/arguments/keys.js'
import { encodeValue } from '../client/values/codec.js'
import { type CsvRow, peekSample, sampleOf, utf8Of } from '../tables/rows.js'
import { type Fault, readText, type Source } from '../tables/text.js'
import { type Csv, type CsvOptions, detectCsv } from './csv-columns.js'
import { dumpWarning } from './dump-records.js'
import { type BucketRules, jsonTextOf, notUtf8 } from './entries.js'
import { convert, IndexedStrings } from './field-types.js'
import { type JsonRecord, JsonSplitter } from './json-records.js'
import { isObject, type Json, parsePlainJson, refuse, toJson } from './json-values.js'
import { mistakenFormatOf } from './mistaken-formats.js'
import { EmptyKeyParts, findField, joinKey, keyFields, keyPartsIn } from './record-keys.js'
import type { ImportSource, SourceLine } from './source.js'
import { cellOf } from './totals.js'
import { type Row, TotalsFilter, type TotalsOptions } from './totals-filter.js'

/** For JSON, `key` names the property that holds the key, and each whole object becomes a value. */
export interface FileOptions extends CsvOptions, TotalsOptions {
  readonly encoding?: string | undefined
}

interface KeyedValue {
  readonly keyParts: readonly string[]
  readonly value: unknown
}

/** Chunks are parsed in steps of this size, which bounds the number of records in memory. */
const stepBytes = 32 * 1024

export class FileSource implements ImportSource {
  readonly isRereadable: boolean
  readonly reportsDuplicates = true
  readonly leftOut = []
  private csv: Csv | undefined
  private indexed: IndexedStrings | undefined
  private emptyParts = new EmptyKeyParts()
  private dumpWarning: string | undefined
  private totals = new TotalsFilter({})

  constructor(
    private readonly source: Source,
    private readonly options: FileOptions,
  ) {
    this.isRereadable = typeof source === 'string' && !isPipe(source)
  }

  async *lines(rules: BucketRules): AsyncGenerator<SourceLine> {
    const { source, options } = this
    this.emptyParts = new EmptyKeyParts()
    this.totals = new TotalsFilter(options)
    const name = typeof source === 'string' ? source : 'standard input'
    const fault: Fault = (line, reason) => {
      const place = line === undefined ? name : `${name}, line ${line}`
      return new RingspunError('import-invalid', `${place}: ${reason}`, { line })
    }
    const text = await peekSample(readText(source, options.encoding, fault))
    const format = formatOf(text.head, options, fault)
    if (format !== 'csv') return yield* this.jsonLines(jsonRecords(inSteps(text.all), format), rules, fault)
    // Quoting can double the size of a cell.
    const rowBytesMax = 2 * (rules.valueBytesMax + limits.keyBytesMax)
    const csv = detectCsv(sampleOf(text, fault), options, rowBytesMax, fault)
    this.csv = csv
    this.indexed = new IndexedStrings(
      rules,
      csv.names.filter((_, at) => csv.types.has(at)),
    )
    const columns = csv.names.flatMap((name, at) => (name === '' ? [] : at))
    yield* this.rowLines(csvRecords(csv.reader.rows(inSteps(text.all))), (row, position) => {
      if (row.error !== undefined) return { place: row.place, fault: row.error }
      const cells = csv.names.map((_, at) => utf8Of(row.cells[at] as string))
      const named = () => columns.map((at) => cellOf(at, cells[at], csv.keys))
      return this.totals.pass(row, named, () => this.lineOf(row.place, () => rowRecord(cells, position, csv)))
    })
  }

  get notes(): readonly string[] {
    return [
      ...(this.csv === undefined ? [] : csvNotes(this.csv)),
      ...(this.indexed?.warnings ?? []),
      ...this.totals.notes,
      ...this.emptyParts.warnings,
      ...(this.dumpWarning === undefined ? [] : [this.dumpWarning]),
    ]
  }

  /** The rows of every format pass through here, so a named row is left out before `read` can refuse it. */
  private async *rowLines<T extends JsonRecord | Row>(
    batches: AsyncIterable<Iterable<T>>,
    read: (row: T, position: number) => SourceLine | undefined,
  ): AsyncGenerator<SourceLine> {
    let position = 0
    for await (const rows of batches)
      for (const row of rows) {
        position++
        const line = this.totals.skips(row) ? undefined : read(row, position)
        if (line !== undefined) yield line
      }
    yield* this.totals.end()
  }

  private async *jsonLines(
    batches: AsyncIterable<Iterable<JsonRecord>>,
    rules: BucketRules,
    fault: Fault,
  ): AsyncGenerator<SourceLine> {
    const { key, numbersRows, types } = this.options
    const isExport = key === undefined && !numbersRows
    if (isExport && types !== undefined)
      throw fault(undefined, 'for JSON, --types requires --key or --row-number')
    const unused = new Set(types?.keys())
    this.indexed = new IndexedStrings(rules, [...unused])
    const keys = key === undefined ? [] : keyFields(key, false)
    let converted = 0
    const read = (value: unknown, position: number): KeyedValue => {
      const keyParts = key === undefined ? [String(position)] : keyPartsIn(value, key)
      for (const [path, type] of types ?? []) {
        const field = findField(value, path)
        if (field === undefined) continue
        unused.delete(path)
        field.parent[field.name] = convert(field.parent[field.name], type, path)
      }
      converted++
      // Type markers can make the entry much larger than the record, so the value is validated first.
      encodeValue(value, 'auto', rules.valueBytesMax)
      return { keyParts, value }
    }
    yield* this.rowLines(batches, (record, position) => {
      const { place } = record
      if ('fault' in record) return { place, fault: record.fault }
      if (isExport) return { place, entry: record.json }
      let value: unknown
      try {
        value = parsePlainJson(jsonTextOf(record.json, rules))
      } catch (error) {
        return faultOf(place, error)
      }
      const cells = () => fieldsOf(value).map(([name, field]) => cellOf(name, field, keys))
      return this.totals.pass(record, cells, () => this.lineOf(place, () => read(value, position)))
    })
    const [path] = unused
    if (converted > 0 && path !== undefined)
      throw fault(undefined, `--types names the property ${describe(path)}, which no record has`)
  }

  private lineOf(place: string, read: () => KeyedValue): SourceLine {
    try {
      const { keyParts, value } = read()
      const key = joinKey(keyParts)
      this.emptyParts.add(keyParts, place)
      this.indexed?.add(value)
      this.dumpWarning ??= dumpWarning(value)
      return { place, entry: Buffer.from(JSON.stringify({ key, value: toJson(value) })) }
    } catch (error) {
      return faultOf(place, error)
    }
  }
}

function faultOf(place: string, error: unknown): SourceLine {
  if (!(error instanceof RingspunError)) throw error
  return { place, fault: error.message }
}

/** A path that cannot be examined is not a pipe; reading it reports the problem. */
function isPipe(path: string): boolean {
  const found = attempt(() => statSync(path))
  return found !== undefined && !found.isFile() && !found.isDirectory()
}

/** A bracket alone does not make an array: SQL Server writes headers such as `[id],[name]`. */
function formatOf(
  head: Buffer,
  { columns, separator, header, quotes }: FileOptions,
  fault: Fault,
): 'lines' | 'array' | 'csv' {
  const start = head.toString('latin1').trimStart()
  if (start === '') return 'lines'
  if ([columns, separator, header, quotes].some((option) => option !== undefined)) return 'csv'
  if (start.startsWith('{')) return 'lines'
  const reason = mistakenFormatOf(start)
  if (reason !== undefined) throw fault(undefined, `${reason}. If the file is CSV, pass --separator`)
  return /^\[\s*(?:[{[\]"]|-?\d[\d.]*\s*,|$)/.test(start) ? 'array' : 'csv'
}

async function* inSteps(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  for await (const chunk of chunks)
    for (let at = 0; at < chunk.length; at += stepBytes) yield chunk.subarray(at, at + stepBytes)
}

async function* jsonRecords(
  chunks: AsyncIterable<Buffer>,
  format: 'lines' | 'array',
): AsyncGenerator<Iterable<JsonRecord>> {
  const splitter = new JsonSplitter(format)
  for await (const chunk of chunks) yield splitter.push(chunk)
  yield splitter.end()
}

async function* csvRecords(batches: AsyncIterable<CsvRow[]>): AsyncGenerator<(CsvRow & Row)[]> {
  for await (const rows of batches)
    yield rows.map((row) => ({ place: `line ${row.line}`, number: row.line, ...row }))
}

function fieldsOf(value: unknown): [string, unknown][] {
  return isObject(value as Json) && !ArrayBuffer.isView(value) ? Object.entries(value as object) : []
}

/** The key and the cells without a type keep their text, so `0017` keeps its zeros. */
function rowRecord(
  decoded: readonly (string | undefined)[],
  number: number,
  { names, keys, value, types }: Csv,
): KeyedValue {
  const cells = decoded.map((cell) => cell ?? refuse(notUtf8))
  const keyParts = keys.length === 0 ? [String(number)] : keys.map((at) => cells[at] as string)
  const fields: unknown[] = cells
  for (const [at, type] of types) fields[at] = convert(cells[at], type, names[at] as string)
  if (value !== undefined) return { keyParts, value: fields[value] }
  return {
    keyParts,
    value: Object.fromEntries(names.flatMap((name, at) => (name === '' ? [] : [[name, fields[at]]]))),
  }
}

function csvNotes({ reader, names, keys, value, index }: Csv): string[] {
  const keyNames = keys.map((at) => describe(names[at])).join(' and ')
  const choices = [
    keys.length === 0 ? 'row numbers as keys' : `key ${keys.length === 1 ? 'column' : 'columns'} ${keyNames}`,
    ...(value === undefined ? [] : [`value column ${describe(names[value])}`]),
  ]
  return [
    ...reader.notes(choices),
    ...(index === 'numbers' ? ['The unnamed first column holds row numbers and is not stored'] : []),
    ...(index === 'labels' ? [`The unnamed first column is read as ${describe(names[0])}`] : []),
  ]
}
