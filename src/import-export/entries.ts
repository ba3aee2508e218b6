// Parses one line of an export (format-entry.ts) into encoded values, and validates it against the rules of
// the target bucket. The command line runs this before it sends anything, and the server runs it again.
//
// Invariant: the bucket does not refuse an accepted entry because of its key, values or expiry. A line that
// is certain to be too large is refused before it is parsed.

import { isUtf8 } from 'node:buffer'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import { describe } from '../client/arguments/keys.js'
import { expiresMax, expiresMin } from '../client/bucket/change.js'
import { type EncodedValue, encodeValue } from '../client/values/codec.js'
import { memberItem, valueItem } from '../core/crdt/draft.js'
import { integerMax, integerMin } from '../core/crdt/numbers.js'
import { encodeOperation, type Operation } from '../core/crdt/operation.js'
import { noEvent, replacement } from '../core/crdt/replacement.js'
import { type DataType, dataTypes, type Item, kinds } from '../core/crdt/typed-value.js'
import type { Conflicts } from '../core/versions/object.js'
import { dumpAdvice, isExpiryName } from './dump-records.js'
import { checkJsonSize, detachSiblings } from './json-text.js'
import {
  bytesOf,
  fromJson,
  isObject,
  type Json,
  type JsonObject,
  markerOf,
  parseJson,
  refuse,
  timeOf,
} from './json-values.js'

/** What the target bucket accepts. This is plain data, which a server sends to the command line. */
export interface BucketRules {
  readonly valueBytesMax: number
  /** The limit for all siblings of a key together. */
  readonly objectBytesMax: number
  readonly conflicts: Conflicts
  /** True for a new bucket whose mode nobody has named. Nobody has then chosen to drop siblings either. */
  readonly isExactByDefault?: boolean
  /** False for a bucket with a home, which cannot hold counters, maps and sets. */
  readonly allowsDataTypes: boolean
  /** An exact bucket with a home accepts counters, but no other data type. */
  readonly allowsCounters?: boolean
  /** The fields of each index. */
  readonly indexes?: Readonly<Record<string, readonly string[]>>
}

export interface ImportEntry {
  readonly key: Buffer
  /** More than one version means siblings. */
  readonly versions: readonly ImportVersion[]
}

/** A value to put, or the operation that replaces the key with a counter, map or set. */
export type ImportVersion = { readonly expiresAt: Millis } & (
  | { readonly encoded: EncodedValue }
  | { readonly operation: Operation }
)

export const notUtf8 =
  'the text is not valid UTF-8: save the file as UTF-8, or name its encoding, as in --encoding windows-1252'

/** Decodes JSON that holds one value, unless that value is certain to exceed the limit. */
export function jsonTextOf(json: Buffer, { valueBytesMax }: BucketRules): string {
  checkJsonSize(json, valueBytesMax)
  return isUtf8(json) ? json.toString() : refuse(notUtf8)
}

const versionNames = ['value', 'type', 'expiresAt']
const keyHint = 'to store whole objects, name their key property, as in --key id'

/** Throws `import-invalid`, `value-invalid` or `value-too-large`. */
export function entryOf(line: Buffer, rules: BucketRules): ImportEntry {
  const isLong = line.length > rules.valueBytesMax
  const { rest, siblings: detached } = isLong ? detachSiblings(line) : { rest: line, siblings: [] }
  const json = parseJson(jsonTextOf(rest, rules))
  if (!isObject(json))
    return refuse(`expected an object such as {"key":"ann","value":1}, got ${describe(json)}`)
  const { key, siblings } = json
  if (key === undefined) return refuse(`the object has no "key": ${dumpAdvice(json) ?? keyHint}`)
  checkNames(json, siblings === undefined ? ['key', ...versionNames] : ['key', 'siblings'])
  if (siblings === undefined) return { key: keyOf(key), versions: [versionOf(json, rules)] }
  if (!Array.isArray(siblings) || siblings.length === 0) return refuseSiblings()
  const versions = siblings.map((placeholder: Json, at) => {
    const text = placeholder === 0 ? detached[at] : undefined
    const sibling = text === undefined ? placeholder : parseJson(jsonTextOf(text, rules))
    if (!isObject(sibling)) return refuseSiblings()
    checkNames(sibling, versionNames)
    return versionOf(sibling, rules)
  })
  if (versions.length > 1) checkSiblings(versions, rules)
  return { key: keyOf(key), versions }
}

/** The versions of an entry that have not expired at this time. */
export function liveVersions({ versions }: ImportEntry, now: Millis): readonly ImportVersion[] {
  return versions.filter(({ expiresAt }) => expiresAt === 0 || expiresAt > now)
}

function checkNames(json: JsonObject, allowed: readonly string[]): void {
  const unknown = Object.keys(json).find((name) => !allowed.includes(name))
  if (unknown === undefined) return
  const remedy = allowed.includes('siblings')
    ? 'move it into the siblings'
    : `move it into "value", or ${keyHint}`
  const caveat =
    isExpiryName(unknown) && unknown !== 'expiresAt' ? '; only "expiresAt" makes a key expire' : ''
  refuse(`unexpected property ${describe(unknown)}: ${dumpAdvice(json) ?? remedy + caveat}`)
}

function refuseSiblings(): never {
  return refuse('"siblings" must be an array of objects such as {"value":1}')
}

/** Upper bounds for the clock of a stored object, and for the header of each sibling. */
const [clockBytes, siblingHeaderBytes] = [2048, 64]

function checkSiblings(versions: readonly ImportVersion[], rules: BucketRules): void {
  const { conflicts, objectBytesMax } = rules
  let bytes = clockBytes
  for (const version of versions) {
    if (!('encoded' in version)) refuse('a counter, map or set cannot have siblings')
    bytes += siblingHeaderBytes + version.encoded.bytes.length
  }
  if (rules.isExactByDefault && versions.length > 1)
    refuse(
      "the key has siblings, but a new bucket is exact: to keep them, create the bucket with conflicts: 'siblings' or RS.BUCKET, or pass --conflicts siblings if the directory is closed; to keep the newest, pass --exact",
    )
  if (conflicts === 'last-write-wins') return
  if (versions.length > limits.siblingsMax)
    refuse(`the key has ${versions.length} siblings, and the limit is ${limits.siblingsMax}`)
  if (bytes > objectBytesMax) throw tooLarge('the list of siblings', bytes, objectBytesMax)
}

function tooLarge(what: string, bytes: number, limit: number): RingspunError {
  const reason = `${what} is too large: it needs at least ${bytes} bytes, and the limit is ${limit}`
  return new RingspunError('value-too-large', reason, { bytes, limit })
}

function keyOf(json: Json): Buffer {
  if (typeof json === 'number' || markerOf(json) === '$bigint')
    refuse('the key must be a string, got a number: put it in quotes, or store whole objects with --key key')
  const key = bytesOrString(json, 'the key')
  if (key.length === 0) refuse('the key is empty')
  if (key.length <= limits.keyBytesMax) return key
  return refuse(`the key has ${key.length} bytes, and the limit is ${limits.keyBytesMax}`)
}

function versionOf(json: JsonObject, rules: BucketRules): ImportVersion {
  const { value, type, expiresAt: expiry } = json
  if (value === undefined) return refuse('the object has no "value"')
  const expiresAt = expiry === undefined ? 0 : expiryOf(expiry)
  const { valueBytesMax } = rules
  switch (type) {
    case undefined:
      return { expiresAt, encoded: encodeValue(fromJson(value), 'auto', valueBytesMax) }
    case 'bytes':
      return { expiresAt, encoded: encodeValue(bytesOrString(value, 'the value'), 'auto', valueBytesMax) }
    case 'counter':
      return { expiresAt, operation: replacing(dataTypes.counter, [sumItem('', value)], rules) }
    case 'set': {
      const items = membersOf(value, rules).map((member) => memberItem(member, '', noEvent))
      return { expiresAt, operation: replacing(dataTypes.set, items, rules) }
    }
    case 'map':
    case 'hash':
      return { expiresAt, operation: replacing(dataTypes.map, mapItems(value, type, rules), rules) }
    default: {
      const advice = dumpAdvice(json)
      return refuse(
        `"type" must be bytes, counter, map, hash or set, got ${describe(type)}${advice ? `: ${advice}` : ''}`,
      )
    }
  }
}

/** The number 0 means "never", as in the result of a get. */
function expiryOf(json: Json): Millis {
  if (json === 0) return 0
  const time = timeOf(json, '"expiresAt"')
  if (time > expiresMax) refuse(`"expiresAt" is after the year 9999: ${describe(json)}`)
  if (typeof json === 'number' && time < expiresMin)
    refuse(
      `"expiresAt" must be in milliseconds since 1970, got ${json}, which looks like seconds or a duration`,
    )
  return Math.max(1, time)
}

function bytesOrString(json: Json, what: string): Buffer {
  if (markerOf(json) === '$bytes') return bytesOf((json as JsonObject)['$bytes'] as Json)
  if (typeof json !== 'string')
    return refuse(`${what} must be a string, or {"$bytes":"..."} with base64, got ${describe(json)}`)
  if (json.isWellFormed()) return Buffer.from(json)
  return refuse(`${what} contains a lone surrogate and cannot be encoded as UTF-8`)
}

function replacing(type: DataType, items: readonly Item[], rules: BucketRules): Operation {
  const { allowsDataTypes, allowsCounters, valueBytesMax } = rules
  if (!allowsDataTypes && !(allowsCounters && type === dataTypes.counter))
    refuse(`a bucket with a home cannot hold ${allowsCounters ? '' : 'counters, '}maps or sets`)
  const operation = { ...replacement(type, items), valueBytesMax }
  const { length } = encodeOperation(operation)
  if (length > valueBytesMax) throw tooLarge('the value', length, valueBytesMax)
  return operation
}

/** Each member of a set and each field of a map is stored with at least this many bytes. */
export const itemBytesMin = 12

function checkItemCount(count: number, { valueBytesMax }: BucketRules): void {
  if (count * itemBytesMin > valueBytesMax) throw tooLarge('the value', count * itemBytesMin, valueBytesMax)
}

function sumItem(name: string, json: Json): Item {
  const value = fromJson(json)
  const amount =
    typeof value === 'bigint' || Number.isSafeInteger(value) ? BigInt(value as number) : undefined
  if (amount === undefined || amount < integerMin || amount > integerMax)
    return refuse(`a counter must be a signed 64-bit integer, got ${describe(value)}`)
  return { ...memberItem(name, '', noEvent), kind: kinds.sum, amount }
}

/** The distinct members, as binary strings. */
function membersOf(json: Json, rules: BucketRules): string[] {
  if (!Array.isArray(json) || json.length === 0) return refuse('a set must be a non-empty array')
  checkItemCount(json.length, rules)
  return [...new Set(json.map((member: Json) => bytesOrString(member, 'a set member').toString('latin1')))]
}

function mapItems(json: Json, type: 'map' | 'hash', rules: BucketRules): Item[] {
  const pairs: readonly Json[] = isObject(json) ? Object.entries(json) : Array.isArray(json) ? json : []
  if (pairs.length === 0) refuse('a map must be an object with at least one field')
  const fields = new Map<string, readonly Item[]>()
  let count = 0
  for (const pair of pairs) {
    if (!Array.isArray(pair) || pair.length !== 2) return refuse('a map field must be a pair [name, value]')
    const name = bytesOrString(pair[0] as Json, 'a field name').toString('latin1')
    const items = fieldItems(name, pair[1] as Json, type, rules)
    count += items.length
    checkItemCount(count, rules)
    fields.set(name, items)
  }
  return [...fields.values()].flat()
}

function fieldItems(name: string, json: Json, type: 'map' | 'hash', rules: BucketRules): Item[] {
  const marker = markerOf(json)
  if (marker === '$counter') return [sumItem(name, (json as JsonObject)[marker] as Json)]
  if (marker === '$set')
    return membersOf((json as JsonObject)[marker] as Json, rules).map((each) =>
      memberItem(name, each, noEvent),
    )
  const value = type === 'hash' ? bytesOrString(json, 'a hash field') : fromJson(json)
  const { encoding, bytes } = encodeValue(value, 'auto', rules.valueBytesMax)
  return [valueItem(name, Buffer.concat([Buffer.from([encoding]), bytes]), noEvent)]
}
