// A key with its values as one line of JSON, for people and other programs (docs/operations/export.md), and back.
//
// Invariant: a line has all that a write can make again: siblings, types, expiry, and which text is bytes. Clocks and contexts are not in it:
// an import writes new versions.

import { isUtf8 } from 'node:buffer'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import { describe } from '../client/keys.js'
import { decodeValue, encodeValue } from '../client/values/codec.js'
import type { Field } from '../types/map.js'
import { codecs, integerMax, integerMin } from '../types/numbers.js'
import { type Operation, operation } from '../types/operation.js'
import { fieldsOf, namesOf, numberOfCounter } from '../types/read.js'
import { dataTypes } from '../types/typed-value.js'
import { isLater } from '../versions/merge.js'
import { codecOf } from '../versions/mode.js'
import type { Sibling } from '../versions/object.js'
import {
  bytesJson,
  bytesOf,
  fromJson,
  isFields,
  type Json,
  parseJson,
  refuse,
  timeOf,
  toJson,
} from './json-values.js'

/** How a value is stored, where its JSON does not tell. `bytes`, `hash`: its texts are bytes, as Redis clients write them. */
type Type = 'bytes' | 'counter' | 'map' | 'hash' | 'set'

/** `key`: as a binary string. `siblings`: live ones. The last written comes at the end. */
export function lineOf(key: string, siblings: readonly Sibling[]): string {
  const versions = [...siblings].sort((a, b) => (isLater(a, b) ? 1 : -1)).map(versionJson)
  const [only = {}] = versions
  return JSON.stringify({ key: binaryJson(key), ...(versions.length > 1 ? { siblings: versions } : only) })
}

function versionJson(sibling: Sibling): { readonly [name: string]: Json } {
  const { expires } = sibling
  return { ...valueJson(sibling), ...(expires !== 0 && { expiresAt: new Date(expires).toISOString() }) }
}

function valueJson({ type, encoding, value }: Sibling): { readonly value: Json; readonly type?: Type } {
  if (type === dataTypes.counter)
    return { value: toJson(plainNumber(numberOfCounter(value))), type: 'counter' }
  if (type === dataTypes.set) return { value: namesOf(value).map(binaryJson), type: 'set' }
  if (type === dataTypes.map) return mapJson(fieldsOf(value))
  if (codecOf(encoding) === codecs.bytes) return { value: textJson(value), type: 'bytes' }
  return { value: toJson(decodeValue({ value, encoding }, 'auto')) }
}

function plainNumber(number: bigint): number | bigint {
  const rounded = Number(number)
  return Number.isSafeInteger(rounded) ? rounded : number
}

/** Text for bytes that are UTF-8. */
export function textJson(bytes: Uint8Array): Json {
  return isUtf8(bytes) ? Buffer.from(bytes).toString() : bytesJson(bytes)
}

/** `binary`: one character a byte. */
function binaryJson(binary: string): Json {
  return textJson(Buffer.from(binary, 'latin1'))
}

function mapJson(fields: readonly (readonly [name: string, field: Field])[]): { value: Json; type: Type } {
  const isHash = fields.every(([, field]) => field.type !== 'value' || field.codec === codecs.bytes)
  const pairs = fields.map(([name, field]) => [binaryJson(name), fieldJson(field, isHash)] as const)
  return { value: pairsJson(pairs), type: isHash ? 'hash' : 'map' }
}

/** An object, where all names are text. */
export function pairsJson(pairs: readonly (readonly [name: Json, value: Json])[]): Json {
  const areNamesText = pairs.every(([name]) => typeof name === 'string')
  return areNamesText ? Object.fromEntries(pairs as readonly (readonly [string, Json])[]) : pairs
}

function fieldJson(field: Field, isHash: boolean): Json {
  if (field.type === 'number') return { $counter: toJson(plainNumber(field.number)) }
  if (field.type === 'set') return { $set: field.members.map(binaryJson) }
  if (isHash) return textJson(field.bytes)
  return toJson(decodeValue({ value: field.bytes, encoding: field.codec }, 'auto'))
}

export interface Entry {
  readonly key: string | Uint8Array
  /** Several: siblings. */
  readonly versions: readonly Version[]
}

/** A value to put, or operations that make one of a key that has none. */
export type Version = { readonly expiresAt: Millis } & (
  | { readonly value: unknown; readonly operations?: undefined }
  | { readonly operations: readonly Operation[] }
)

const entryNames = ['key', 'value', 'type', 'expiresAt', 'siblings']

/** Throws `import-invalid`. */
export function entryOf(line: string): Entry {
  const json = parseJson(line)
  if (!isFields(json))
    return refuse(`it must be an object such as {"key":"ann","value":1}, got ${describe(json)}`)
  const { key, siblings } = json
  if (key === undefined) refuse('it has no "key"')
  const unknown = Object.keys(json).find((name) => !entryNames.includes(name))
  if (unknown !== undefined)
    refuse(`it has ${JSON.stringify(unknown)} beside "key": put all data into "value"`)
  const own = { key: keyOf(key as Json) }
  if (siblings === undefined) return { ...own, versions: [versionOf(json)] }
  if (!Array.isArray(siblings) || siblings.length === 0 || !siblings.every(isFields))
    return refuse('"siblings" must be an array of objects such as {"value":1}')
  const versions = siblings.map(versionOf)
  if (versions.length > 1 && versions.some(({ operations }) => operations !== undefined))
    refuse('a counter, map or set has no siblings')
  return { ...own, versions }
}

function keyOf(json: Json): string | Uint8Array {
  const key = bytesOrText(json, 'the key')
  const length = Buffer.byteLength(key)
  if (length > 0 && length <= limits.keyBytesMax) return key
  return refuse(length === 0 ? 'its key is empty' : `its key has ${length} bytes, of ${limits.keyBytesMax}`)
}

function versionOf({ value, type, expiresAt }: { readonly [name: string]: Json }): Version {
  if (value === undefined) return refuse('it has no "value"')
  const expiry = { expiresAt: expiresAt === undefined ? 0 : timeOf(expiresAt, '"expiresAt"') }
  switch (type) {
    case undefined:
      return { ...expiry, value: fromJson(value) }
    case 'bytes':
      return { ...expiry, value: Buffer.from(bytesOrText(value, 'a value of type bytes')) }
    case 'counter':
      return { ...expiry, operations: [operation('add', [], { amount: integerOf(value) })] }
    case 'set':
      return { ...expiry, operations: [operation('add-members', membersOf(value))] }
    case 'map':
    case 'hash':
      return { ...expiry, operations: fieldOperations(value, type === 'hash') }
    default:
      return refuse(`"type" must be bytes, counter, map, hash or set, got ${describe(type)}`)
  }
}

function bytesOrText(json: Json, what: string): string | Uint8Array {
  // Otherwise the half of a surrogate pair would become another character.
  if (typeof json === 'string')
    return json.isWellFormed() ? json : refuse(`${what} has half of a surrogate pair`)
  if (isFields(json) && json['$bytes'] !== undefined) return bytesOf(json['$bytes'])
  return refuse(`${what} must be text, or {"$bytes":"..."} with base64, got ${describe(json)}`)
}

function integerOf(json: Json): bigint {
  const value = fromJson(json)
  const isWhole = typeof value === 'bigint' || Number.isSafeInteger(value)
  const number = isWhole ? BigInt(value as bigint | number) : undefined
  if (number !== undefined && number >= integerMin && number <= integerMax) return number
  return refuse(`a counter must be a whole number of 64 bits, got ${describe(value)}`)
}

function membersOf(json: Json | undefined): Uint8Array[] {
  if (!Array.isArray(json) || json.length === 0) return refuse('a set must be an array of one member or more')
  return json.map((member: Json) => Buffer.from(bytesOrText(member, 'a member of a set')))
}

/** Plain fields in one operation, and each number and set of the map in one more. */
function fieldOperations(json: Json, isHash: boolean): Operation[] {
  const pairs: readonly Json[] = isFields(json) ? Object.entries(json) : Array.isArray(json) ? json : []
  if (pairs.length === 0) refuse('a map must be an object with one field or more')
  const plain: Uint8Array[] = []
  const others: Operation[] = []
  for (const pair of pairs) {
    if (!Array.isArray(pair) || pair.length !== 2) return refuse('a field of a map must be [name, value]')
    const [name, value] = pair as unknown as readonly [Json, Json]
    const field = Buffer.from(bytesOrText(name, 'the name of a field'))
    const { $counter, $set } = isFields(value) ? value : {}
    if ($counter !== undefined)
      others.push(operation('add-to-field', [field], { amount: integerOf($counter) }))
    else if ($set !== undefined) others.push(operation('add-members-to-field', [field, ...membersOf($set)]))
    else plain.push(field, fieldBytes(value, isHash))
  }
  return plain.length === 0 ? others : [operation('put-fields', plain), ...others]
}

/** The codec and the bytes of a field. */
function fieldBytes(json: Json, isHash: boolean): Uint8Array {
  const value = isHash ? Buffer.from(bytesOrText(json, 'a field of a hash')) : fromJson(json)
  const { encoding, bytes } = encodeValue(value, 'auto', Number.POSITIVE_INFINITY)
  return Buffer.concat([Buffer.from([encoding]), bytes])
}
