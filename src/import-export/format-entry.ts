// Formats a key and its values as one line of JSON (docs/operations/export.md). entries.ts parses such lines.
//
// Invariant: a line holds everything that a write can recreate: siblings, types, expiry, and whether a string
// stands for bytes. It holds no clocks or contexts, because an import writes new versions.

import { isUtf8 } from 'node:buffer'
import { Malformed } from '../base/bytes.js'
import { decodeValue } from '../client/values/codec.js'
import type { Field } from '../core/crdt/map.js'
import { codecs } from '../core/crdt/numbers.js'
import { fieldsOf, namesOf, numberOfCounter } from '../core/crdt/read.js'
import { dataTypes } from '../core/crdt/typed-value.js'
import { isLater } from '../core/versions/merge.js'
import { codecOf } from '../core/versions/mode.js'
import type { Sibling } from '../core/versions/object.js'
import { bytesJson, type Json, toJson } from './json-values.js'

/** The stored type, where the JSON does not imply it. With `bytes` and `hash`, strings stand for bytes. */
type Type = 'bytes' | 'counter' | 'map' | 'hash' | 'set'

/** `key` is a binary string, and `siblings` are the live versions. The line lists the newest one last. */
export function lineOf(key: string, siblings: readonly Sibling[]): string {
  const versions = [...siblings].sort((a, b) => (isLater(a, b) ? 1 : -1)).map(versionJson)
  const [only = {}] = versions
  return JSON.stringify({ key: binaryJson(key), ...(versions.length > 1 ? { siblings: versions } : only) })
}

function versionJson(sibling: Sibling): { readonly [name: string]: Json } {
  const { expires } = sibling
  if (Number.isNaN(new Date(expires).getTime())) throw new Malformed('the expiry is out of range')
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

/** A string if the bytes are valid UTF-8, and a `$bytes` marker otherwise. */
export function textJson(bytes: Uint8Array): Json {
  return isUtf8(bytes) ? Buffer.from(bytes).toString() : bytesJson(bytes)
}

/** `binary` has one character per byte. */
function binaryJson(binary: string): Json {
  return textJson(Buffer.from(binary, 'latin1'))
}

function mapJson(fields: readonly (readonly [name: string, field: Field])[]): { value: Json; type: Type } {
  const isHash = fields.every(([, field]) => field.type !== 'value' || field.codec === codecs.bytes)
  const pairs = fields.map(([name, field]) => [binaryJson(name), fieldJson(field, isHash)] as const)
  return { value: pairsJson(pairs), type: isHash ? 'hash' : 'map' }
}

/** An object if all names are strings, and an array of pairs otherwise. */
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
