// `ringspun buckets`, `keys` and `get`: show the data of an application, a server or a closed directory.

import { isUtf8 } from 'node:buffer'
import { inspect } from 'node:util'
import { RingspunError } from '../../base/errors.js'
import { cacheBucketPrefix } from '../../base/internal-key.js'
import { describe } from '../../client/arguments/keys.js'
import { textJson } from '../../import-export/format-entry.js'
import { fromJson } from '../../import-export/json-values.js'
import { bytes } from '../../monitor/format-number.js'
import type { BucketList, BucketSummary, KeyContents, KeyListPage } from '../../server/commands/inspect.js'
import { connectionOptions, type DataConnection, openDataConnection } from '../connect/data-connection.js'
import {
  type Arguments,
  integerOption,
  type Option,
  optionLines,
  readArguments,
  readWithBucket,
  UsageError,
} from '../terminal/arguments.js'
import { print, printError, printJson } from '../terminal/output.js'
import { plural, table } from '../terminal/table.js'

const keysDefault = 1000
/** The keys are sorted in memory. */
const keysMax = 1_000_000

const getOptions: readonly Option[] = [
  { name: 'cache', help: 'BUCKET names a cache, or one of its namespaces as CACHE/NAMESPACE' },
  { name: 'hex', help: 'keys and prefixes are in hexadecimal, for keys that are not text' },
  ...connectionOptions,
]

const keysOptions: readonly Option[] = [
  { name: 'prefix', value: 'TEXT', help: 'only keys that start with TEXT' },
  {
    name: 'limit',
    value: 'COUNT',
    help: `stop after this many keys, up to ${keysMax}`,
    default: String(keysDefault),
  },
  ...getOptions,
]

export const buckets = {
  run: showBuckets,
  help: `Usage: ringspun buckets [OPTIONS]

Lists the buckets and caches, with their properties and the number of their keys. The memory in use is
shown for those that have a memory budget.

Options:
${optionLines(connectionOptions)}

Examples:
  ringspun buckets --dir ./data`,
}

export const keys = {
  run: showKeys,
  help: `Usage: ringspun keys BUCKET [OPTIONS]

Lists the keys of a bucket or cache in sorted order, one per line. If more keys match than --limit
allows, the command prints a sample of them, and says so.

Options:
${optionLines(keysOptions)}

Examples:
  ringspun keys orders --prefix 2026- --dir ./data
  ringspun keys users --cache --dir ./data`,
}

export const get = {
  run: showKey,
  help: `Usage: ringspun get BUCKET KEY [OPTIONS]

Prints the value of a key, with its expiry and any siblings. The exit code is 1 if the key has no value.
Write a key that starts with a hyphen last, after --.

Options:
${optionLines(getOptions)}

Examples:
  ringspun get carts ann --dir ./data
  ringspun get users ann --cache --json --dir ./data`,
}

async function connected<T>(given: Arguments, read: (connection: DataConnection) => Promise<T>): Promise<T> {
  const connection = await openDataConnection(given)
  try {
    return await read(connection)
  } catch (error) {
    const isUsage = error instanceof RingspunError && /^(bucket|key)-/.test(error.code)
    throw isUsage ? new UsageError(error.message) : error
  } finally {
    await connection.close()
  }
}

function pathOf(name: string, given: Arguments): string {
  return given['cache'] === true ? cacheBucketPrefix + name : name
}

function keyOf(text: string, given: Arguments): Buffer {
  if (given['hex'] !== true) return Buffer.from(text)
  const digits = text.replace(/^0x/, '')
  if (/^(?:[0-9a-f]{2})*$/i.test(digits)) return Buffer.from(digits, 'hex')
  throw new UsageError(`with --hex, a key consists of pairs of hexadecimal digits, got ${describe(text)}`)
}

async function showBuckets(args: readonly string[]): Promise<number> {
  const given = readArguments(args, connectionOptions)
  const list = (await connected(given, (connection) => connection.report('RS.BUCKETS'))) as BucketList
  if (given['json'] === true) printJson(list)
  else print([...summaryLines('bucket', list.buckets), '', ...summaryLines('cache', list.caches)])
  return 0
}

function summaryLines(kind: string, summaries: readonly BucketSummary[]): string[] {
  if (summaries.length === 0) return [`There are no ${kind}s.`]
  const rows = summaries.map(({ name, keys, memoryBytes }) => [
    name,
    keys.toLocaleString('en'),
    memoryBytes === undefined ? '-' : bytes(memoryBytes),
  ])
  const last = ['properties', ...summaries.map(propertiesText)]
  return table([kind, 'keys', 'memory'], rows).map((line, at) => `${line}  ${last[at]}`)
}

function propertiesText({ properties }: BucketSummary): string {
  return Object.entries(fromJson(properties) as object)
    .map(([name, value]) => `${name}=${typeof value === 'object' ? JSON.stringify(value) : value}`)
    .join(' ')
}

async function showKeys(args: readonly string[]): Promise<number> {
  const { given, bucket: name } = readWithBucket(args, keysOptions)
  const prefix = keyOf(String(given['prefix'] ?? ''), given)
  const limit = integerOption(given, 'limit', 1, keysMax) ?? keysDefault
  const found: Buffer[] = []
  const nested = new Set<string>()
  await connected(given, async (connection) => {
    for (let cursor: string | undefined = ''; cursor !== undefined && found.length <= limit;) {
      const page = (await connection.report('RS.KEYS', pathOf(name, given), prefix, cursor)) as KeyListPage
      for (const key of page.keys) found.push(Buffer.from(fromJson(key) as string))
      for (const namespace of page.namespaces) nested.add(`${name}/${namespace}`)
      cursor = page.cursor
    }
  })
  const complete = found.length <= limit
  const shown = found.sort(Buffer.compare).slice(0, limit)
  const namespaces = [...nested].sort()
  if (given['json'] === true) printJson({ keys: shown.map(textJson), namespaces, complete })
  else {
    const isText = (key: Buffer) => given['hex'] !== true && isUtf8(key)
    if (shown.length > 0)
      print(shown.map((key) => (isText(key) ? key.toString() : `0x${key.toString('hex')}`)))
    if (namespaces.length > 0) printError([`More keys are in these namespaces: ${namespaces.join(', ')}`])
    if (!complete)
      printError([`This is a sample of ${plural(limit, 'key')}. Raise --limit, or use a longer --prefix.`])
  }
  return 0
}

async function showKey(args: readonly string[]): Promise<number> {
  const { given, bucket: name, words } = readWithBucket(args, getOptions, ['KEY'])
  const [text = ''] = words
  const key = keyOf(text, given)
  const read = (connection: DataConnection) => connection.report('RS.VALUE', pathOf(name, given), key)
  const contents = (await connected(given, read)) as KeyContents
  const exists = contents.values.length > 0
  if (given['json'] === true) printJson({ key: textJson(key), ...contents })
  else if (exists) print(contentLines(contents))
  else printError([`The key ${describe(text)} has no value in ${name}.`])
  return exists ? 0 : 1
}

const whole = { depth: null, maxArrayLength: null, maxStringLength: null, breakLength: 100 }

function contentLines({ values, expiresAt, state }: KeyContents): string[] {
  return [
    ...values.flatMap((value, at) => [
      ...(values.length > 1 ? [`Sibling ${at + 1} of ${values.length}:`] : []),
      ...inspect(withReadableBytes(fromJson(value)), whole).split('\n'),
    ]),
    `Expires: ${expiresAt ?? 'never'}`,
    ...(state === undefined ? [] : [`State: ${state}`]),
  ]
}

/** Redis clients store text as bytes, which `inspect` would print in hexadecimal and cut short. */
function withReadableBytes(value: unknown): unknown {
  if (Buffer.isBuffer(value)) {
    const text = isUtf8(value) ? inspect(value.toString(), whole) : `0x${value.toString('hex')}`
    return { [inspect.custom]: () => `<bytes ${text}>` }
  }
  if (Array.isArray(value)) return value.map(withReadableBytes)
  if (typeof value !== 'object' || value === null || value instanceof Date) return value
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, withReadableBytes(part)]))
}
