// The order of a range: by key, or by fields of the values and then by key. An entry is one text with a character for each byte: a
// term for each field, and the key. Texts are compared by code units, so entries sort as the values of their fields do.
//
// Invariants: no term is the beginning of another. Nodes read fields from the stored MessagePack, so all agree on the entry of an object,
// whichever program has written it.

import { float64At, latin1Slice, latin1Write, onlyMalformed, viewOf } from '../base/bytes.js'
import { limits } from '../base/limits.js'
import { codecs } from '../types/numbers.js'
import { findLatest, findOnly, ValuePlace } from '../versions/encoded-object.js'
import { latestOf } from '../versions/merge.js'
import { codecOf } from '../versions/mode.js'
import { decodeVerified } from '../versions/object-codec.js'

/** The names that lead to a field, from the outermost object inwards, in UTF-8. */
export type Field = readonly Uint8Array[]

/** What a field may hold to be in an order. Values of different types sort in this order of types. */
const types = { no: 1, yes: 2, number: 3, date: 4, text: 5 } as const
const doubleBytes = 8
/** A NUL within a text is followed by this. Two of them end the text, so that a text sorts before all that begin with it. */
const escaped = 0xff
/** One more than a bound may have, so that a cut text never equals a bound. */
const textBytesKept = limits.indexedTextBytesMax + 1

/** Room for an entry: V8 keeps the parts of a text that was joined, which takes three times the memory. */
const room = Buffer.allocUnsafeSlow(
  limits.keyBytesMax + limits.indexFieldsMax * (2 * textBytesKept + 3 + doubleBytes),
)
const roomView = new DataView(room.buffer)
let used = 0

/** `address.city` as a field. */
export function fieldOf(path: string): Field {
  return path.split('.').map((name) => Buffer.from(name))
}

/** The entry of a key in the order of keys. A flat copy: a part of a text would keep the whole. */
export function keyEntry(key: string, start = 0): string {
  used = 0
  return withKey(key, start)
}

function withKey(key: string, start: number): string {
  const end = used + key.length - start
  latin1Write(room, start === 0 ? key : key.slice(start), used)
  return latin1Slice(room, 0, end)
}

const place = new ValuePlace()

/** The entry of an encoded object. Undefined: it is deleted, or lacks one of the fields. `keyStart`: where the user's key begins. */
export function objectEntry(
  bytes: Uint8Array,
  start: number,
  end: number,
  fields: readonly Field[],
  key: string,
  keyStart: number,
): string | undefined {
  const isLatest = findLatest(bytes, start, end, place)
  if (isLatest === false) return undefined
  if (isLatest || findOnly(bytes, start, end, place))
    return valueEntry(bytes, place.start, place.end, place.encoding, fields, key, keyStart)
  try {
    const latest = latestOf(decodeVerified(viewOf(bytes, start, end)))
    const { value, encoding, deleted, type } = latest
    if (deleted || type !== undefined) return undefined
    return valueEntry(value, 0, value.length, encoding, fields, key, keyStart)
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
}

/** The same for a value, with the encoding byte of its sibling. */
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
    let at = start
    for (const name of field) {
      at = propertyOf(bytes, at, end, name)
      if (at < 0) return undefined
    }
    if (!writeStored(bytes, at, end)) return undefined
  }
  return withKey(key, keyStart)
}

/** The terms of values that an application gives as bounds. Undefined: one of them has no place in an order. */
export function termsOf(values: readonly unknown[]): string | undefined {
  used = 0
  for (const value of values) if (!writeGiven(value)) return undefined
  return latin1Slice(room, 0, used)
}

/** The beginning that all terms of texts with this beginning have. */
export function beginningOf(text: string): string {
  return (termsOf([text]) as string).slice(0, -2)
}

/** Where the key begins in an entry with so many terms. */
export function keyAt(entry: string, terms: number): number {
  let at = 0
  for (let term = 0; term < terms; term++) {
    const type = entry.charCodeAt(at++)
    if (type === types.number || type === types.date) at += doubleBytes
    else if (type === types.text) {
      do at = entry.indexOf('\0', at) + 2
      while (entry.charCodeAt(at - 1) === escaped)
    }
  }
  return at
}

// -- terms ------------------------------------------------------------------------------------------------

const tagOf = Object.prototype.toString

function writeGiven(value: unknown): boolean {
  if (typeof value === 'string') {
    const bytes = Buffer.from(value)
    return writeText(bytes, 0, bytes.length)
  }
  if (typeof value === 'number') return writeDouble(types.number, value)
  if (typeof value === 'boolean') return writeType(value ? types.yes : types.no)
  if (typeof value === 'bigint') return writeInteger(value)
  // An invalid date is NaN.
  return tagOf.call(value) === '[object Date]' && writeDouble(types.date, Number(value))
}

function writeType(type: number): true {
  room[used++] = type
  return true
}

/** Eight bytes that sort as numbers do: of negative ones all bits are turned round, of others the first. */
function writeDouble(type: number, value: number): boolean {
  if (Number.isNaN(value)) return false
  room[used++] = type
  // -0 equals 0.
  roomView.setFloat64(used, value === 0 ? 0 : value)
  const isNegative = value < 0
  for (let i = 0; i < doubleBytes; i++) {
    const byte = room[used + i] as number
    room[used + i] = isNegative ? ~byte : i === 0 ? byte | 0x80 : byte
  }
  used += doubleBytes
  return true
}

/** Bigints that a number can hold are in one order with numbers. */
function writeInteger(value: bigint): boolean {
  const rounded = Number(value)
  return Number.isSafeInteger(rounded) && writeDouble(types.number, rounded)
}

function writeText(bytes: Uint8Array, start: number, end: number): true {
  room[used++] = types.text
  const stop = Math.min(end, start + textBytesKept)
  for (let at = start; at < stop; at++) {
    const byte = bytes[at] as number
    room[used++] = byte
    if (byte === 0) room[used++] = escaped
  }
  room[used++] = 0
  room[used++] = 0
  return true
}

// -- MessagePack ------------------------------------------------------------------------------------------
// Any program may have written the bytes: no count is believed beyond their end.

/** The MessagePack type of a timestamp, which is what dates are stored as. */
const timestamp = 0xff

/** A number of so many bytes, the highest first; NaN behind the end. */
function uintAt(bytes: Uint8Array, at: number, count: number, end: number): number {
  if (at + count > end) return Number.NaN
  let value = 0
  for (let i = 0; i < count; i++) value = value * 256 + (bytes[at + i] as number)
  return value
}

/** The place of a property's value; -1: there is no such property. */
function propertyOf(bytes: Uint8Array, from: number, end: number, name: Uint8Array): number {
  let at = from
  const type = bytes[at++] as number
  let count = type & 0x0f
  if (type === 0xde || type === 0xdf) {
    const width = type === 0xde ? 2 : 4
    count = uintAt(bytes, at, width, end)
    at += width
  } else if ((type & 0xf0) !== 0x80) return -1
  for (; count > 0 && at >= 0 && at < end; count--) {
    const value = skip(bytes, at, end)
    if (value < 0 || value >= end) return -1
    if (isText(bytes, at, value, name)) return value
    at = skip(bytes, value, end)
  }
  return -1
}

/** Whether the value from `at` to `end` is this text. */
function isText(bytes: Uint8Array, at: number, end: number, text: Uint8Array): boolean {
  const start = end - text.length
  const head = textHead(bytes[at] as number)
  if (head === 0 || at + head !== start) return false
  for (let i = 0; i < text.length; i++) if (bytes[start + i] !== text[i]) return false
  return true
}

/** How many bytes stand before a text; 0: it is none. */
function textHead(type: number): number {
  if ((type & 0xe0) === 0xa0) return 1
  return type >= 0xd9 && type <= 0xdb ? 1 + (1 << (type - 0xd9)) : 0
}

/** The place behind a value; -1: it does not end within the bytes. */
function skip(bytes: Uint8Array, from: number, end: number): number {
  let at = from
  for (let left = 1; left > 0; left--) {
    if (!(at < end)) return -1
    const type = bytes[at++] as number
    if (type < 0x80 || type >= 0xe0) continue
    if (type < 0x90) left += 2 * (type & 0x0f)
    else if (type < 0xa0) left += type & 0x0f
    else if (type < 0xc0) at += type & 0x1f
    else if (type >= 0xdc) {
      const width = (type & 1) === 0 ? 2 : 4
      left += uintAt(bytes, at, width, end) * (type >= 0xde ? 2 : 1)
      at += width
    } else {
      const [width, more] = sizes[type - 0xc0] as readonly [number, number]
      at += width + more + (width === 0 ? 0 : uintAt(bytes, at, width, end))
    }
  }
  return at <= end ? at : -1
}

/** From 0xc0 on: the bytes of a length, and the bytes that follow besides. */
const sizes: readonly (readonly [width: number, more: number])[] = [
  // nil, unused, false, true; bytes; extensions
  ...([
    [0, 0],
    [0, 0],
    [0, 0],
    [0, 0],
    [1, 0],
    [2, 0],
    [4, 0],
    [1, 1],
    [2, 1],
    [4, 1],
  ] as const),
  // floats, and integers without and with a sign
  ...([
    [0, 4],
    [0, 8],
    [0, 1],
    [0, 2],
    [0, 4],
    [0, 8],
    [0, 1],
    [0, 2],
    [0, 4],
    [0, 8],
  ] as const),
  // extensions of a fixed size; texts
  ...([
    [0, 2],
    [0, 3],
    [0, 5],
    [0, 9],
    [0, 17],
    [1, 0],
    [2, 0],
    [4, 0],
  ] as const),
]

/** Writes the term of a stored value. False: it has no place in an order. */
function writeStored(bytes: Uint8Array, at: number, end: number): boolean {
  const behind = skip(bytes, at, end)
  if (behind < 0) return false
  const type = bytes[at] as number
  if (type < 0x80) return writeDouble(types.number, type)
  if (type >= 0xe0) return writeDouble(types.number, type - 0x100)
  const head = textHead(type)
  if (head > 0) return writeText(bytes, at + head, behind)
  if (type === 0xc2 || type === 0xc3) return writeType(type === 0xc3 ? types.yes : types.no)
  if (type === 0xcb) return writeDouble(types.number, doubleAt(bytes, at + 1))
  if (type >= 0xcc && type <= 0xce)
    return writeDouble(types.number, uintAt(bytes, at + 1, 1 << (type - 0xcc), end))
  const view = () => new DataView(bytes.buffer, bytes.byteOffset + at, behind - at)
  if (type === 0xca) return writeDouble(types.number, view().getFloat32(1))
  if (type === 0xd0) return writeDouble(types.number, view().getInt8(1))
  if (type === 0xd1) return writeDouble(types.number, view().getInt16(1))
  if (type === 0xd2) return writeDouble(types.number, view().getInt32(1))
  if (type === 0xcf) return writeInteger(view().getBigUint64(1))
  if (type === 0xd3) return writeInteger(view().getBigInt64(1))
  return writeDate(view())
}

const turned = new Uint8Array(doubleBytes)

/** Highest byte first, in memory that need not be aligned. */
function doubleAt(bytes: Uint8Array, at: number): number {
  for (let i = 0; i < doubleBytes; i++) turned[i] = bytes[at + doubleBytes - 1 - i] as number
  return float64At(turned, 0)
}

/** A timestamp has one of three forms (client/values/pack.ts). */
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
