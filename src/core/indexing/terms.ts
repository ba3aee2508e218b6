// Index entries. A range is ordered by key, or by fields of the values and then by key. An entry is a string
// with one character per byte: one term per field, followed by the key. Comparing two entries as strings
// compares their fields.
//
// Invariants: no term is a prefix of another term. A value is left out of an index only if one of the fields
// is missing, null or undefined. Nodes read the fields from the stored bytes, so they all compute the same
// entry for an object, whichever program wrote it.

import { float64At, latin1Slice, latin1Write, onlyMalformed, viewOf } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import { codecs } from '../crdt/numbers.js'
import { fieldOf as fieldOfMap } from '../crdt/read.js'
import { dataTypes } from '../crdt/typed-value.js'
import { findLatest, findOnly, ValuePlace } from '../versions/encoded-object.js'
import { replacedBy } from '../versions/lock-version.js'
import { isLater } from '../versions/merge.js'
import { codecOf } from '../versions/mode.js'
import type { Sibling } from '../versions/object.js'
import { decodeVerified } from '../versions/object-codec.js'
import { propertyOf, skip, textHead, uintAt } from './packed-fields.js'

/** The names that lead to a field, from the outermost object inwards, in UTF-8. */
type Path = readonly Buffer[]

/** The paths to try, in order: `a.b` is the property `b` of `a`, or else a property with the name `a.b`. */
export type Field = readonly Path[]

/**
 * The first byte of a term, and so the order of types. `unordered` stands for NaN, arrays, objects and sets.
 * Byte arrays count as strings, as they do in keys.
 */
const types = { unordered: 0, no: 1, yes: 2, number: 3, date: 4, text: 5 } as const
/** The smallest term of a value that can be compared with a bound. */
export const firstOrdered = String.fromCharCode(types.no)
const doubleBytes = 8
/** Doubles skip integers from this magnitude on, so a term ends with the integer's offset from its double. */
const inexactMin = 2 ** 53
const distanceBytes = 2
/** Follows a NUL within a string. Two NULs end a string, so that it sorts before its extensions. */
const escaped = 0xff
/** One byte more than a bound may have, so that a truncated string never equals a bound. */
const textBytesKept = limits.indexedTextBytesMax + 1

/** The scratch buffer for building entries. A concatenated V8 string retains its parts, tripling its size. */
const scratch = Buffer.allocUnsafeSlow(
  limits.keyBytesMax + limits.indexFieldsMax * (2 * textBytesKept + 3 + doubleBytes),
)
const scratchView = new DataView(scratch.buffer)
let used = 0

/** Parses the name of a field, such as `address.city`. */
export function fieldOf(name: string): Field {
  const nested = name.split('.').map((part) => Buffer.from(part))
  return nested.length === 1 ? [nested] : [nested, [Buffer.from(name)]]
}

/** Identifies an order within its bucket. */
export function nameOf(fields: readonly string[]): string {
  return fields.length === 0 ? '[]' : JSON.stringify(fields)
}

/** Returns a key's entry for key order as a flat copy, because a substring would retain the whole string. */
export function keyEntry(key: string, start = 0): string {
  used = 0
  return withKey(key, start)
}

function withKey(key: string, start: number): string {
  const end = used + key.length - start
  latin1Write(scratch, start === 0 ? key : key.slice(start), used)
  return latin1Slice(scratch, 0, end)
}

const place = new ValuePlace()

/**
 * Returns the entry of an encoded object, or undefined if the object is deleted or is missing one of the
 * fields. `keyStart` is the offset of the user's key within `key`.
 */
export function objectEntry(
  bytes: Uint8Array,
  start: number,
  end: number,
  fields: readonly Field[],
  key: string,
  keyStart: number,
): string | undefined {
  // A key that a transaction has locked stays at the position of its committed value.
  const replaced = replacedBy(bytes, start, end)
  if (replaced !== undefined) {
    const hasValue = replaced.start < replaced.end
    return hasValue ? objectEntry(bytes, replaced.start, replaced.end, fields, key, keyStart) : undefined
  }
  const isLatest = findLatest(bytes, start, end, place)
  if (isLatest === false) return undefined
  if (isLatest || findOnly(bytes, start, end, place))
    return valueEntry(bytes, place.start, place.end, place.encoding, fields, key, keyStart)
  try {
    const { siblings } = decodeVerified(viewOf(bytes, start, end))
    return siblingsEntry(siblings, fields, key, keyStart)
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
}

/** The entry of the latest sibling that is not a tombstone. */
export function siblingsEntry(
  siblings: readonly Sibling[],
  fields: readonly Field[],
  key: string,
  keyStart = 0,
): string | undefined {
  let latest: Sibling | undefined
  for (const sibling of siblings)
    if (!sibling.deleted && (latest === undefined || isLater(sibling, latest))) latest = sibling
  if (latest === undefined) return undefined
  const { value, encoding, type } = latest
  if (type === undefined) return valueEntry(value, 0, value.length, encoding, fields, key, keyStart)
  used = 0
  const isIndexed =
    type === dataTypes.map && fields.every((field) => field.some((path) => writeOfMap(value, path)))
  return isIndexed ? withKey(key, keyStart) : undefined
}

/** The entry of a plain value. `encoding` is the encoding byte of its sibling. */
export function valueEntry(
  bytes: Uint8Array,
  start: number,
  end: number,
  encoding: number,
  fields: readonly Field[],
  key: string,
  keyStart = 0,
): string | undefined {
  if (codecOf(encoding) !== codecs.messagePack) return undefined
  used = 0
  for (const field of fields) {
    let isWritten = false
    for (const path of field) isWritten ||= writeAt(bytes, start, end, path)
    if (!isWritten) return undefined
  }
  return withKey(key, keyStart)
}

/** Encodes the values of a bound as terms. Returns undefined if one of them cannot be compared. */
export function termsOf(values: readonly unknown[]): string | undefined {
  used = 0
  for (const value of values) if (!writeGiven(value)) return undefined
  return latin1Slice(scratch, 0, used)
}

/** The common prefix of the terms of all strings that start with `text`. */
export function prefixTermOf(text: string | Uint8Array): string {
  return (termsOf([text]) as string).slice(0, -2)
}

/** The key of an entry with this number of terms, without the bucket's prefix. */
export function keyOfEntry(entry: string, terms: number): string {
  return entry.slice(keyAt(entry, terms))
}

/** The offset of the key in an entry with this number of terms. */
export function keyAt(entry: string, terms: number): number {
  let at = 0
  for (let term = 0; term < terms; term++) {
    const type = entry.charCodeAt(at++)
    if (type === types.number || type === types.date)
      at += doubleBytes + (hasDistance(entry, at) ? distanceBytes : 0)
    else if (type === types.text) {
      do at = entry.indexOf('\0', at) + 2
      while (entry.charCodeAt(at - 1) === escaped)
    }
  }
  return at
}

/** Whether the encoded double at this offset has a magnitude of at least `inexactMin`. */
function hasDistance(entry: string, at: number): boolean {
  const exponent = (entry.charCodeAt(at) << 8) | entry.charCodeAt(at + 1)
  return exponent >= 0xc340 || exponent <= 0x3cbf
}

export type TermType = 'unordered' | 'boolean' | 'number' | 'date' | 'string'

const typeNames: readonly TermType[] = ['unordered', 'boolean', 'boolean', 'number', 'date', 'string']

/** The type of the first term. */
export function typeOfTerm(terms: string): TermType {
  return typeNames[terms.charCodeAt(0)] as TermType
}

/** The bounds of all terms of one type. */
export function termsOfType(type: TermType): { readonly from: string; readonly to: string } {
  return {
    from: String.fromCharCode(typeNames.indexOf(type)),
    to: String.fromCharCode(typeNames.lastIndexOf(type) + 1),
  }
}

// -- terms ------------------------------------------------------------------------------------------------

const tagOf = Object.prototype.toString

function writeGiven(value: unknown): boolean {
  if (typeof value === 'string') {
    const bytes = Buffer.from(value)
    return value.isWellFormed() && writeText(bytes, 0, bytes.length)
  }
  if (typeof value === 'boolean') return writeType(value ? types.yes : types.no)
  if (typeof value === 'bigint') return writeInteger(value)
  const tag = tagOf.call(value)
  if (tag === '[object Uint8Array]') return writeText(value as Uint8Array, 0, (value as Uint8Array).length)
  const type = typeof value === 'number' ? types.number : tag === '[object Date]' ? types.date : undefined
  // An invalid date is NaN, too.
  return type !== undefined && !Number.isNaN(Number(value)) && writeDouble(type, Number(value))
}

function writeType(type: number): true {
  scratch[used++] = type
  return true
}

/**
 * Writes eight bytes that sort as the numbers do: all bits of a negative double are inverted, and only the
 * sign bit of any other.
 */
function writeDouble(type: number, value: number, distance = 0): true {
  if (Number.isNaN(value)) return writeType(types.unordered)
  scratch[used++] = type
  // -0 equals 0.
  scratchView.setFloat64(used, value === 0 ? 0 : value)
  const isNegative = value < 0
  for (let i = 0; i < doubleBytes; i++) {
    const byte = scratch[used + i] as number
    scratch[used + i] = isNegative ? ~byte : i === 0 ? byte | 0x80 : byte
  }
  used += doubleBytes
  if (Math.abs(value) < inexactMin) return true
  scratchView.setUint16(used, distance)
  used += distanceBytes
  return true
}

const distanceMax = 0xffffn

/** Bigints share one order with numbers. The term is the greatest double that is not above the bigint. */
function writeInteger(value: bigint): true {
  let floor = Number(value)
  if (floor > value) {
    // Neighboring doubles have neighboring bit patterns.
    scratchView.setFloat64(used, floor)
    scratchView.setBigUint64(used, scratchView.getBigUint64(used) + (floor > 0 ? -1n : 1n))
    floor = scratchView.getFloat64(used)
  }
  // Stored bigints have 64 bits, so their distance is below 2,048. Only a bound can be farther away.
  const distance = Number.isFinite(floor) ? value - BigInt(floor) : distanceMax
  return writeDouble(types.number, floor, Number(distance < distanceMax ? distance : distanceMax))
}

function writeText(bytes: Uint8Array, start: number, end: number): true {
  scratch[used++] = types.text
  const stop = Math.min(end, start + textBytesKept)
  for (let at = start; at < stop; at++) {
    const byte = bytes[at] as number
    scratch[used++] = byte
    if (byte === 0) scratch[used++] = escaped
  }
  scratch[used++] = 0
  scratch[used++] = 0
  return true
}

// -- stored values ----------------------------------------------------------------------------------------

/** Writes the term of a field of a map, as `get` returns it. Returns false if the field is absent. */
function writeOfMap(map: Uint8Array, [name, ...inner]: Path): boolean {
  const field = fieldOfMap(map, (name as Buffer).toString('latin1'))
  if (field === undefined) return false
  if (field.type === 'value' && field.codec === codecs.messagePack)
    return writeAt(field.bytes, 0, field.bytes.length, inner)
  if (inner.length > 0) return false
  if (field.type === 'value') return writeText(field.bytes, 0, field.bytes.length)
  return field.type === 'number' ? writeInteger(field.number) : writeType(types.unordered)
}

/** Writes the term of a field within a MessagePack value. Returns false if the field is absent. */
function writeAt(bytes: Uint8Array, start: number, end: number, path: Path): boolean {
  let at = start
  for (const name of path) {
    at = propertyOf(bytes, at, end, name)
    if (at < 0) return false
  }
  return writeStored(bytes, at, end)
}

const nil = 0xc0
/** With extension type 0, this stands for undefined (client/values/pack.ts). */
const undefinedMark = 0xd4
/** The extension type of a timestamp, which is how dates are stored. */
const timestamp = 0xff

function writeStored(bytes: Uint8Array, at: number, end: number): boolean {
  const valueEnd = skip(bytes, at, end)
  if (valueEnd < 0) return false
  const type = bytes[at] as number
  if (type < 0x80) return writeDouble(types.number, type)
  if (type >= 0xe0) return writeDouble(types.number, type - 0x100)
  const head = textHead(type)
  if (head > 0) return writeText(bytes, at + head, valueEnd)
  if (type >= 0xc4 && type <= 0xc6) return writeText(bytes, at + 1 + (1 << (type - 0xc4)), valueEnd)
  if (type === nil || (type === undefinedMark && bytes[at + 1] === 0)) return false
  if (type === 0xc2 || type === 0xc3) return writeType(type === 0xc3 ? types.yes : types.no)
  if (type === 0xcb) return writeDouble(types.number, doubleAt(bytes, at + 1))
  if (type >= 0xcc && type <= 0xce)
    return writeDouble(types.number, uintAt(bytes, at + 1, 1 << (type - 0xcc), end))
  const view = () => new DataView(bytes.buffer, bytes.byteOffset + at, valueEnd - at)
  if (type === 0xca) return writeDouble(types.number, view().getFloat32(1))
  if (type === 0xd0) return writeDouble(types.number, view().getInt8(1))
  if (type === 0xd1) return writeDouble(types.number, view().getInt16(1))
  if (type === 0xd2) return writeDouble(types.number, view().getInt32(1))
  if (type === 0xcf) return writeInteger(view().getBigUint64(1))
  if (type === 0xd3) return writeInteger(view().getBigInt64(1))
  return writeDate(view()) || writeType(types.unordered)
}

const swapped = new Uint8Array(doubleBytes)

/** Reads a big-endian double from memory that need not be aligned. */
function doubleAt(bytes: Uint8Array, at: number): number {
  for (let i = 0; i < doubleBytes; i++) swapped[i] = bytes[at + doubleBytes - 1 - i] as number
  return float64At(swapped, 0)
}

/** Writes the term of a MessagePack timestamp, which has one of three forms (client/values/pack.ts). */
function writeDate(view: DataView): boolean {
  const type = view.getUint8(0)
  if (type === 0xd6 && view.getUint8(1) === timestamp)
    return writeDouble(types.date, view.getUint32(2) * 1_000)
  if (type === 0xd7 && view.getUint8(1) === timestamp) {
    const high = view.getUint32(2)
    const seconds = (high % 4) * 2 ** 32 + view.getUint32(6)
    return writeDouble(types.date, seconds * 1_000 + Math.floor(high / 4 / 1_000_000))
  }
  if (type !== 0xc7 || view.byteLength !== 15 || view.getUint8(2) !== timestamp) return false
  const milliseconds = Math.floor(view.getUint32(3) / 1_000_000)
  return writeDouble(types.date, Number(view.getBigInt64(7)) * 1_000 + milliseconds)
}
