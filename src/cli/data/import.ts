// `ringspun import`: fills a bucket from JSON, from CSV or from a running Redis.
//
// Invariant: a file with an invalid record changes nothing, because it is validated completely before the
// first write. A source that cannot be read twice has all its valid records imported. In both cases, every
// record that was not imported is reported.

import { existsSync, statSync } from 'node:fs'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { BucketRules } from '../../import-export/entries.js'
import { dateTypes } from '../../import-export/field-dates.js'
import { numberTypes } from '../../import-export/field-numbers.js'
import { type FieldTypes, fieldTypes } from '../../import-export/field-types.js'
import { type FileOptions, FileSource } from '../../import-export/file-source.js'
import { checkStoredBucket } from '../../import-export/import-lines.js'
import type { ImportSource } from '../../import-export/source.js'
import { isRedisUrl, withoutCredentials } from '../../redis-client/address.js'
import { quotings } from '../../tables/rows.js'
import { separators } from '../../tables/table.js'
import {
  closedOptions,
  connectionOptions,
  type DataConnection,
  openDataConnection,
} from '../connect/data-connection.js'
import {
  type Arguments,
  choiceOption,
  integerOption,
  listOption,
  type Option,
  optionLines,
  readWithBucket,
  UsageError,
} from '../terminal/arguments.js'
import { RecordCheck } from './import-check.js'
import { RedisSource } from './import-redis.js'
import { type CheckedLine, ImportSummary } from './import-summary.js'

const fileOptions: readonly Option[] = [
  {
    name: 'key',
    value: 'NAME',
    help: 'column or property with the key, such as id, user.id or city,year',
    default: 'key',
  },
  { name: 'row-number', help: 'use the position of each record as its key, starting at 1' },
  { name: 'last-wins', help: 'let a record replace a different one with the same key or row number' },
  {
    name: 'skip-totals',
    value: 'N,...',
    help: 'leave out these lines, or these elements of a JSON array',
    isRepeatable: true,
  },
  { name: 'keep-totals', help: 'import the other rows that look like totals as records' },
  {
    name: 'types',
    value: 'A=TYPE,...',
    help: 'convert columns or properties to the types listed below',
    isRepeatable: true,
  },
  { name: 'columns', value: 'A,B,C', help: 'column names, for a CSV file without a header' },
  { name: 'separator', value: 'CHAR', help: 'CSV separator: , ; | or tab', default: 'detected' },
  { name: 'header', value: 'LINE', help: 'line of the CSV header, or 0 for none', default: 'detected' },
  {
    name: 'quotes',
    value: 'MODE',
    help: 'double (""), backslash (\\"), or none if quotes are part of the data',
    default: 'detected',
  },
  {
    name: 'encoding',
    value: 'NAME',
    help: 'text encoding, such as windows-1252',
    default: 'by the byte order mark, or UTF-8',
  },
]

const options: readonly Option[] = [
  { name: 'dry-run', help: 'validate the input and report what would be imported, without writing' },
  { name: 'exact', help: 'create the bucket as an exact one, for transactions' },
  ...fileOptions,
  ...closedOptions,
  ...connectionOptions,
]

const help = `Usage: ringspun import BUCKET [FILE] [OPTIONS]
       ringspun import BUCKET redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE] [OPTIONS]

Writes keys into a bucket while the cluster keeps serving requests. Existing keys are replaced.
The input is JSON Lines (as written by ringspun export), a JSON array, CSV, or a running Redis,
Valkey or Redis Cluster. Without FILE, the command reads standard input.

A file is validated first. If any record is invalid, nothing is written. From standard input and
from Redis, the valid records are imported and the others are listed. The exit code is 0 only if
everything was imported. Different records with the same key, and rows of totals, are invalid
unless --last-wins, --skip-totals or --keep-totals settles them.

Options:
${optionLines(options)}

Types:
  string, boolean, ${numberTypes.join(', ')},
  ${dateTypes.join(', ')}

Examples:
  ringspun import users users.jsonl
  ringspun import users customers.csv --key id --dry-run
  ringspun import prices prices.csv --key shop,sku --types price=number,since=date
  ringspun import default redis://127.0.0.1:6379`

/** The size of one request to the server. */
const batchLines = 1000
const batchBytes = 1024 * 1024

async function runImport(args: readonly string[]): Promise<number> {
  const { given, bucket: name, words } = readImportArguments(args)
  // A file name is also a valid bucket name, and would silently import standard input into a new bucket.
  if (given['bucket'] === undefined && words.length === 0 && (isRedisUrl(name) || isFile(name))) {
    const shown = withoutCredentials(name)
    throw new UsageError(`missing BUCKET before ${shown}; to read standard input, use: import BUCKET -`)
  }
  // A URL may be in the place of the bucket. No valid name looks like credentials.
  const bucket = checkStoredBucket(withoutCredentials(name))
  const source = sourceOf(words[0] ?? '-', given)
  const isDryRun = given['dry-run'] === true
  const isExact = given['exact'] === true
  const summary = new ImportSummary(bucket, source, { isDryRun, isJson: given['json'] === true })
  const check = new RecordCheck(source, summary, given['last-wins'] === true)
  let connection: DataConnection | undefined
  try {
    connection = await openDataConnection(given).catch((error) => validateWithoutTarget(error, check))
    if (connection !== undefined) {
      const { rules, notes } = await connection.prepareImport(bucket, isExact)
      summary.notes.push(...notes)
      if (given['row-number'] === true) await check.protectStoredRows(connection, bucket)
      if (isDryRun) await dryRun(check, rules)
      else if (!source.isRereadable || (await validate(check, rules))) {
        if (isExact) await connection.createExact(bucket)
        await write(check, rules, (lines) => (connection as DataConnection).importLines(bucket, lines))
      }
    }
  } finally {
    summary.flushFaults()
    await connection?.close()
  }
  summary.print()
  return summary.isComplete ? 0 : 1
}

/** The extension also reveals a misspelled file name. */
function isFile(path: string): boolean {
  return /\.(jsonl?|ndjson|[ct]sv|txt|gz)$/i.test(path) || (existsSync(path) && statSync(path).isFile())
}

/** A usage error may quote an argument, and an argument may be a URL with a password. */
function readImportArguments(args: readonly string[]): ReturnType<typeof readWithBucket> {
  try {
    return readWithBucket(args, options, ['[FILE]'])
  } catch (error) {
    readWithBucket(args.map(withoutCredentials), options, ['[FILE]'])
    throw error
  }
}

function sourceOf(word: string, given: Arguments): ImportSource {
  const file = fileOptionsOf(given)
  if (isRedisUrl(word)) {
    const name = fileOptions.find((option) => given[option.name] !== undefined)?.name
    if (name !== undefined) throw new UsageError(`--${name} applies only to files, not to Redis`)
    return new RedisSource(word)
  }
  const shown = withoutCredentials(word)
  if ((shown !== word || word.includes('://')) && !existsSync(word))
    throw new UsageError(`${shown} is neither a file nor a redis://, rediss://, valkey:// or valkeys:// URL`)
  if (word === '-' && process.stdin.isTTY)
    throw new UsageError('missing input file, as in: import users users.jsonl')
  return new FileSource(word === '-' ? process.stdin : word, file)
}

function fileOptionsOf(given: Arguments): FileOptions {
  const text = (name: string) => (given[name] === undefined ? undefined : String(given[name]))
  const isTab = ['tab', '\\t', '\t'].includes(text('separator') ?? '')
  const choices = separators.map((each) => (each === '\t' ? 'tab' : each))
  const separator = isTab ? 'tab' : choiceOption(given, 'separator', choices)
  const columns = text('columns')
    ?.split(',')
    .map((name) => name.trim())
  const header = integerOption(given, 'header', 0, 1000)
  if (header === 0 && columns === undefined) throw new UsageError('--header 0 requires --columns')
  const numbersRows = given['row-number'] === true
  if (numbersRows && given['key'] !== undefined) throw new UsageError('use either --key or --row-number')
  return {
    key: text('key'),
    numbersRows,
    types: typesOf(listOption(given, 'types')),
    columns,
    separator: separator === 'tab' ? '\t' : separator,
    header,
    quotes: choiceOption(given, 'quotes', quotings),
    encoding: text('encoding'),
    skippedTotals: listOption(given, 'skip-totals').flatMap(rowNumbersOf),
    keepsTotals: given['keep-totals'] === true,
  }
}

function rowNumbersOf(list: string): number[] {
  if (/^\d+(?:, *\d+)*$/.test(list)) return list.split(',').map(Number)
  const got = JSON.stringify(withoutCredentials(list))
  throw new UsageError(`--skip-totals takes numbers such as 4,7, got ${got}`)
}

/** Only a comma after a type ends a pair, so a column name may contain commas. */
function typesOf(lists: readonly string[]): FieldTypes | undefined {
  const pairs = lists
    .flatMap((list) => list.split(/(?<==[\w\s-]*),/))
    .map((pair) => {
      const [, name = '', word] = /^(.+)=(.*)$/.exec(pair) ?? []
      const type = fieldTypes.find((each) => each === word?.trim())
      if (type !== undefined) return [name.trim(), type] as const
      const got = JSON.stringify(withoutCredentials(pair))
      throw new UsageError(
        `--types takes pairs such as price=number, got ${got}; the types are ${fieldTypes.join(', ')}`,
      )
    })
  return pairs.length === 0 ? undefined : new Map(pairs)
}

const defaultRules: BucketRules = {
  valueBytesMax: limits.valueBytesMaxDefault,
  objectBytesMax: Number.POSITIVE_INFINITY,
  conflicts: 'siblings',
  allowsDataTypes: true,
}

/** Reports the invalid records of a file even if the target is unavailable. Rethrows if there are none. */
async function validateWithoutTarget(error: unknown, check: RecordCheck): Promise<undefined> {
  const { source, summary } = check
  if (!(error instanceof RingspunError) || !source.isRereadable) throw error
  if (await validate(check, defaultRules)) throw error
  summary.notes.push(`The default limits were used, because the target is unavailable: ${error.message}`)
  return undefined
}

/** Resolves with whether every record is valid. */
async function validate(check: RecordCheck, rules: BucketRules): Promise<boolean> {
  for await (const _line of check.lines(rules));
  return check.summary.refuseIfFaulty()
}

async function dryRun(check: RecordCheck, rules: BucketRules): Promise<void> {
  const { source, summary } = check
  for await (const line of check.lines(rules)) summary.count(line)
  if (source.isRereadable) summary.refuseIfFaulty()
}

async function write(
  check: RecordCheck,
  rules: BucketRules,
  send: (lines: readonly Buffer[]) => ReturnType<DataConnection['importLines']>,
): Promise<void> {
  const { summary } = check
  let hasSent = false
  try {
    for await (const batch of batchesOf(check.lines(rules), summary)) {
      hasSent = true
      summary.addBatch(batch, await send(batch.map(({ text }) => text)))
    }
  } catch (error) {
    if (!(error instanceof RingspunError) || !hasSent) throw error
    const progress = `The import stopped after at least ${summary.describeWritten()}; it is safe to repeat`
    throw new RingspunError(error.code, `${error.message}. ${progress}`, error.details, error)
  }
}

/** If the source fails, the records before the failure are still delivered. */
async function* batchesOf(
  lines: AsyncIterable<CheckedLine>,
  summary: ImportSummary,
): AsyncGenerator<CheckedLine[]> {
  const batch: CheckedLine[] = []
  let bytes = 0
  try {
    for await (const line of lines) {
      if (line.isExpired) {
        summary.count(line)
        continue
      }
      batch.push(line)
      bytes += line.text.length
      if (batch.length < batchLines && bytes < batchBytes) continue
      bytes = 0
      yield batch.splice(0)
    }
  } finally {
    if (batch.length > 0) yield batch
  }
}

export const importCommand = { run: runImport, help }
