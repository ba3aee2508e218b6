// Converts values to JSON and back without loss. A value that JSON cannot represent becomes a type marker: an
// object with a single property whose name starts with $.
//
//     {"$bytes":"/wAK"}  {"$date":"2026-01-01T00:00:00.000Z"}  {"$bigint":"1152921504606846976"}
//
// Invariant: `fromJson(parseJson(JSON.stringify(toJson(value))))` equals the value, even if the text passes
// through a program that reads all numbers as 64-bit floats, such as jq.

import { randomBytes } from 'node:crypto'
import { isBytes } from '../base/bytes.js'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import { describe } from '../client/arguments/keys.js'
import { markLongIntegers } from './json-text.js'

export type JsonObject = { readonly [name: string]: Json }
export type Json = null | boolean | number | string | readonly Json[] | JsonObject

/** The result shares every part of `value` that is plain JSON already. */
export function toJson(value: unknown): Json {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return value
    case 'number':
      return numberJson(value)
    case 'bigint':
      return { $bigint: String(value) }
    case 'undefined':
      return { $undefined: true }
    default:
      return value === null ? null : objectJson(value as object)
  }
}

/** Floats from 2^53 on get a marker, because in plain JSON they would look like 64-bit integers. */
function numberJson(value: number): Json {
  const isPlain = Number.isSafeInteger(value) || (Number.isFinite(value) && !Number.isInteger(value))
  if (isPlain && !Object.is(value, -0)) return value
  return { $number: Object.is(value, -0) ? '-0' : String(value) }
}

function objectJson(value: object): Json {
  if (isBytes(value)) return bytesJson(value)
  if (value instanceof Date) return { $date: value.toISOString() }
  if (Array.isArray(value)) {
    const items = Array.from(value, (item, at) => (at in value ? toJson(item) : { $hole: true }))
    return items.every((item, at) => item === value[at]) ? value : items
  }
  const original = value as JsonObject
  const entries = Object.entries(original).map(([name, part]) => [name, toJson(part)] as const)
  const isUnchanged = entries.every(([name, part]) => part === original[name])
  const fields = isUnchanged ? original : Object.fromEntries(entries)
  return markerOf(fields) === undefined ? fields : { $object: fields }
}

export function bytesJson(bytes: Uint8Array): Json {
  return { $bytes: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64') }
}

/** The name of the only property of an object, if it starts with $. */
export function markerOf(json: Json | undefined): string | undefined {
  const names = isObject(json) ? Object.keys(json) : []
  return names.length === 1 && names[0]?.startsWith('$') === true ? names[0] : undefined
}

export function isObject(json: Json | undefined): json is JsonObject {
  return typeof json === 'object' && json !== null && !Array.isArray(json)
}

export function refuse(reason: string): never {
  throw new RingspunError('import-invalid', reason)
}

type Readers = ReadonlyMap<string, (content: Json, depth: number) => unknown>

const hole = Symbol('hole')

/** Markers of other programs, such as {"$ref":"#/a"}, remain plain objects. */
const ownMarkers: Readers = new Map<string, (content: Json, depth: number) => unknown>([
  ['$bytes', bytesOf],
  ['$date', (content) => new Date(timeOf(content, '$date'))],
  ['$bigint', bigintOf],
  ['$number', numberOf],
  ['$undefined', (content) => (content === true ? undefined : refuseContent('$undefined', 'true', content))],
  ['$hole', (content) => (content === true ? hole : refuseContent('$hole', 'true', content))],
  [
    '$object',
    (content, depth) =>
      isObject(content)
        ? reviveFields(content, ownMarkers, depth)
        : refuseContent('$object', 'an object', content),
  ],
])

function refuseContent(what: string, expected: string, content: Json): never {
  return refuse(`${what} must be ${expected}, got ${describe(content)}`)
}

/** Resolves the type markers. It modifies `json` in place, so that a large value is in memory only once. */
export function fromJson(json: Json): unknown {
  const value = revive(json, ownMarkers, 0)
  return value === hole ? refuse('$hole is valid only inside an array') : value
}

function revive(json: Json, readers: Readers, depth: number): unknown {
  if (typeof json !== 'object' || json === null) return json
  // This only protects the stack. The encoder enforces the exact limit.
  if (depth > limits.nestingMax + 1) refuse(`the value is nested deeper than ${limits.nestingMax} levels`)
  if (isObject(json)) {
    const marker = markerOf(json) ?? ''
    const read = readers.get(marker)
    return read === undefined ? reviveFields(json, readers, depth) : read(json[marker] as Json, depth)
  }
  const items = json as unknown[]
  for (let at = 0; at < items.length; at++) {
    const value = revive(items[at] as Json, readers, depth + 1)
    if (value === hole) delete items[at]
    else items[at] = value
  }
  return items
}

function reviveFields(json: JsonObject, readers: Readers, depth: number): object {
  const fields = json as Record<string, unknown>
  for (const name of Object.keys(json)) {
    const value = revive(json[name] as Json, readers, depth + 1)
    fields[name] = value === hole ? undefined : value
  }
  return fields
}

function bigintOf(digits: Json): bigint {
  if (typeof digits !== 'string' || !/^-?\d+$/.test(digits))
    return refuseContent('$bigint', 'a string of digits', digits)
  const value = digits.length <= 21 ? BigInt(digits) : undefined
  if (value !== undefined && value >= -(2n ** 63n) && value < 2n ** 64n) return value
  return refuse(`the integer ${digits.slice(0, 40)} does not fit in 64 bits: write it as a string or a float`)
}

function numberOf(text: Json): number {
  const isNumber = typeof text === 'string' && text.trim() !== '' && !Number.isNaN(Number(text))
  return isNumber || text === 'NaN' ? Number(text) : refuseContent('$number', 'a number in a string', text)
}

export function bytesOf(base64: Json): Buffer {
  // `Buffer.from` would silently skip invalid characters.
  if (typeof base64 === 'string' && base64.length % 4 === 0) {
    const padding = base64.endsWith('==') ? 2 : base64.endsWith('=') ? 1 : 0
    if (!/[^A-Za-z0-9+/]/.test(base64.slice(0, base64.length - padding))) return Buffer.from(base64, 'base64')
  }
  return refuseContent('$bytes', 'base64', base64)
}

const isoTime =
  /^(\d{4}|[+-]\d{6})-(\d\d)-(\d\d)(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d{1,12})?)?(?:Z|[+-]\d\d:?\d\d))?$/

/** Reads an ISO 8601 date, a date and time with a time zone, or milliseconds since 1970. */
export function timeOf(value: Json, what: string): number {
  const parts = typeof value === 'string' ? isoTime.exec(value) : null
  const isTime = parts !== null || typeof value === 'number'
  const time = isTime ? new Date(value as string | number).getTime() : Number.NaN
  if (Number.isNaN(time)) return refuseContent(what, 'a time such as 2026-01-31T12:00:00Z', value)
  // `Date` turns February 30 into a day in March. The calendar repeats every 400 years.
  const [, year = 0, month = 1, day = 1] = parts?.map(Number) ?? []
  if (new Date(Date.UTC(2400 + (year % 400), month - 1, day)).getUTCDate() === day) return time
  return refuse(`${what} is a date that does not exist: ${describe(value)}`)
}

/** Integers that a float would round become `$bigint` markers. */
export function parseJson(text: string): Json {
  return parseWithMarker(text, '$bigint')
}

/** No input can contain this name by accident. */
const privateMarker = `$${randomBytes(8).toString('hex')}`
const privateMarkers: Readers = new Map([[privateMarker, bigintOf]])

/** Parses JSON from another program. Long integers become bigints, and nothing is a type marker. */
export function parsePlainJson(text: string): unknown {
  return revive(parseWithMarker(text, privateMarker), privateMarkers, 0)
}

function parseWithMarker(text: string, marker: string): Json {
  try {
    return JSON.parse(markLongIntegers(text, marker)) as Json
  } catch {
    return refuse(`invalid JSON: ${syntaxErrorOf(text)}`)
  }
}

/** Describes the original text, since the markers would shift the position in the message. */
function syntaxErrorOf(text: string): string {
  try {
    JSON.parse(text)
    return 'unexpected number'
  } catch (error) {
    return (error as Error).message
  }
}
