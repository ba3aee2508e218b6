// `ringspun import`: fills a bucket from lines of JSON, a CSV file or a running Redis.
//
// Invariant: a file with a line that cannot be read changes nothing. What cannot be read twice is imported as far as it goes. In both cases
// every line that was not imported is named, or counted behind the first ones.

import { statSync } from 'node:fs'
import { RingspunError } from '../base/errors.js'
import { entryOf } from '../exchange/entries.js'
import { checkStoredBucket, type ImportReport } from '../exchange/import-lines.js'
import { type FileOptions, readLines, type SourceLine } from '../exchange/read-lines.js'
import { type Arguments, type Option, optionLines, readWithWord, UsageError } from './arguments.js'
import { RedisSource } from './import-redis.js'
import { print, printError, printJson } from './output.js'
import { duration } from './table.js'
import { openWayIn, type WayIn, wayOptions } from './ways-in.js'

const options: readonly Option[] = [
  {
    name: 'bucket',
    value: 'NAME',
    help: 'the bucket; @1 to @15 are the databases of SELECT, and default is 0',
  },
  {
    name: 'key',
    value: 'NAME',
    help: 'the column with the keys, or the property of JSON objects',
    default: 'key',
  },
  { name: 'columns', value: 'A,B,C', help: 'names of the columns, for a table without a header' },
  {
    name: 'encoding',
    value: 'NAME',
    help: 'such as windows-1252',
    default: 'UTF-8 or UTF-16, as the file says',
  },
  ...wayOptions,
]

const help = `Usage: ringspun import --bucket NAME [FILE] [OPTIONS]
       ringspun import --bucket NAME redis://HOST:PORT[/DATABASE] [OPTIONS]

Writes keys into a bucket, while requests go on: from lines of JSON as ringspun export writes them, from a CSV file, or from a
running Redis. Without FILE it reads standard input. A key that is there already gets the new value.
A file with a line that cannot be read is refused as a whole.

Options:
${optionLines(options)}

Examples:
  ringspun import --bucket users users.jsonl
  ringspun import --bucket users customers.csv --key id
  ringspun import --bucket default redis://127.0.0.1:6379`

/** Lines of one request to the server. */
const batchLines = 1000
const batchCharacters = 1024 * 1024
/** So many are named. */
const namedMax = 20

async function importFile(args: readonly string[]): Promise<number> {
  const { given, word: source = '-' } = readWithWord(args, options)
  if (given['bucket'] === undefined) throw new UsageError('name the bucket, such as: import --bucket users')
  const bucket = checkStoredBucket(String(given['bucket']))
  const begunAt = performance.now()
  if (source === '-' && process.stdin.isTTY)
    throw new UsageError('name the file, such as: import --bucket users users.jsonl')
  const redis = /^rediss?:\/\//.test(source) ? new RedisSource(source) : undefined
  const file = fileOptions(given)
  if (redis !== undefined && Object.values(file).some((option) => option !== undefined))
    throw new UsageError('--key, --columns and --encoding are for files: a Redis tells its keys')
  const open = () => redis?.lines() ?? readLines(source === '-' ? process.stdin : source, file)
  const result = new Result()
  // Standard input, a pipe and a Redis cannot be read twice.
  if (
    redis === undefined &&
    source !== '-' &&
    statSync(source, { throwIfNoEntry: false })?.isFile() !== false
  )
    await check(open(), result)
  if (result.faults === 0) {
    const way = await openWayIn(given)
    try {
      await write(open(), way, bucket, result)
    } finally {
      await way.close()
    }
  }
  const leftOut = redis?.leftOut ?? []
  const ms = Math.round(performance.now() - begunAt)
  if (given['json'] === true) printJson({ ...result, leftOut, ms })
  else result.print(bucket, leftOut, ms)
  return result.faults > 0 || leftOut.length > 0 ? 1 : 0
}

function fileOptions({ key, columns, encoding }: Arguments): FileOptions {
  const text = (value: Arguments[string]) => (value === undefined ? undefined : String(value))
  return {
    key: text(key),
    columns: text(columns)
      ?.split(',')
      .map((name) => name.trim()),
    encoding: text(encoding),
  }
}

async function check(lines: AsyncIterable<SourceLine>, result: Result): Promise<void> {
  for await (const line of lines) {
    try {
      if ('fault' in line) result.note(line.place, line.fault)
      else entryOf(line.entry)
    } catch (error) {
      result.note(line.place, (error as Error).message)
    }
  }
}

async function write(
  lines: AsyncIterable<SourceLine>,
  way: WayIn,
  bucket: string,
  result: Result,
): Promise<void> {
  let places: string[] = []
  let entries: string[] = []
  let characters = 0
  let isBegun = false
  const send = async () => {
    isBegun = true
    result.add(await way.importLines(bucket, entries), places)
    places = []
    entries = []
    characters = 0
  }
  try {
    for await (const line of lines) {
      if ('fault' in line) {
        result.note(line.place, line.fault)
        continue
      }
      places.push(line.place)
      entries.push(line.entry)
      characters += line.entry.length
      if (entries.length === batchLines || characters > batchCharacters) await send()
    }
    if (entries.length > 0) await send()
  } catch (error) {
    if (!(error instanceof RingspunError) || !isBegun) throw error
    const before = `${result.written.toLocaleString('en')} keys were imported before, and some more may be`
    throw new RingspunError(error.code, `${error.message}. ${before}: import all again`, error.details, error)
  }
}

class Result {
  written = 0
  replaced = 0
  expired = 0
  reduced = 0
  /** Lines that were not imported. */
  faults = 0
  /** The first of them. */
  readonly named: string[] = []

  add({ written, replaced, expired, reduced, faults }: ImportReport, places: readonly string[]): void {
    this.written += written
    this.replaced += replaced
    this.expired += expired
    this.reduced += reduced
    for (const { at, reason } of faults) this.note(places[at] as string, reason)
  }

  note(place: string, reason: string): void {
    if (this.faults++ < namedMax) this.named.push(`${place}: ${reason}`)
  }

  print(bucket: string, leftOut: readonly string[], ms: number): void {
    const { written, replaced, expired, reduced, faults, named } = this
    const also = [
      ...(replaced > 0 ? [`${count(replaced)} had a value before`] : []),
      ...(expired > 0 ? [`${count(expired)} more had expired`] : []),
      ...(reduced > 0 ? [`${count(reduced)} had siblings, of which the bucket keeps the last`] : []),
    ]
    const more = also.length === 0 ? '' : `. ${also.join(', ')}`
    print([`${count(written)} imported into bucket ${bucket}, ${duration(ms)}${more}`])
    const others = faults > named.length ? [`${(faults - named.length).toLocaleString('en')} more lines`] : []
    for (const each of [...named, ...others, ...leftOut]) printError([`not imported: ${each}`])
  }
}

function count(keys: number): string {
  return `${keys.toLocaleString('en')} ${keys === 1 ? 'key' : 'keys'}`
}

export const importCommand = { run: importFile, help }
