// Decodes MessagePack to plain data. Any program may have written the bytes, so nesting is bounded, and a
// count never allocates more than the remaining bytes could fill. The supported extensions are the timestamp,
// and the one that `pack` uses for undefined and holes.
//
// Invariant: the value shares no memory with the stored bytes.

import { Malformed, textOf } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'

const none: Uint8Array = Buffer.alloc(0)
const { slice } = Uint8Array.prototype
const timeStamp = 0xff
const undefinedMark = 0
const hole = Symbol('hole')

/** The input, the offset of the next value, and the end offset. */
let bytes = none
let at = 0
let end = 0

const wordBytes = new Uint8Array(8)
const words = new DataView(wordBytes.buffer)

/** A cache of recent property names, since most objects have the same ones. */
const names: string[] = Array.from({ length: 1024 }, () => '')
const nameLengthMax = 31

/** Decodes the single value from `start` to `stop`. Throws `Malformed`. */
export function unpack(stored: Uint8Array, start: number, stop: number): unknown {
  bytes = stored
  at = start
  end = stop
  try {
    const value = read(0)
    if (at !== end) throw new Malformed('bytes after the value')
    return value === hole ? undefined : value
  } finally {
    bytes = none
  }
}

/** Consumes `count` bytes, and returns their offset. */
function take(count: number): number {
  const start = at
  if (count > end - start) throw new Malformed('cut short')
  at = start + count
  return start
}

function byte(): number {
  return bytes[take(1)] as number
}

function short(): number {
  const from = take(2)
  return ((bytes[from] as number) << 8) | (bytes[from + 1] as number)
}

function long(): number {
  const from = take(4)
  const high = ((bytes[from] as number) << 8) | (bytes[from + 1] as number)
  return high * 0x10000 + (((bytes[from + 2] as number) << 8) | (bytes[from + 3] as number))
}

function read(depth: number): unknown {
  const type = byte()
  if (type < 0x80) return type
  if (type >= 0xe0) return type - 0x100
  if (type < 0x90) return object(type & 0x0f, depth)
  if (type < 0xa0) return array(type & 0x0f, depth)
  if (type < 0xc0) return text(type & 0x1f)
  switch (type) {
    case 0xc0:
      return null
    case 0xc2:
      return false
    case 0xc3:
      return true
    case 0xcb:
      return word(8).getFloat64(0)
    case 0xcc:
      return byte()
    case 0xcd:
      return short()
    case 0xce:
      return long()
    case 0xd9:
      return text(byte())
    case 0xda:
      return text(short())
    case 0xdb:
      return text(long())
    case 0xdc:
      return array(short(), depth)
    case 0xdd:
      return array(long(), depth)
    case 0xde:
      return object(short(), depth)
    case 0xdf:
      return object(long(), depth)
    default:
      return readRareType(type)
  }
}

function readRareType(type: number): unknown {
  switch (type) {
    case 0xc4:
      return binary(byte())
    case 0xc5:
      return binary(short())
    case 0xc6:
      return binary(long())
    case 0xca:
      return word(4).getFloat32(0)
    // `pack` uses the 64-bit integer types only for bigints.
    case 0xcf:
      return word(8).getBigUint64(0)
    case 0xd3:
      return word(8).getBigInt64(0)
    case 0xd0:
      return (byte() << 24) >> 24
    case 0xd1:
      return (short() << 16) >> 16
    case 0xd2:
      return long() | 0
    case 0xc7:
      return extension(byte())
    case 0xd4:
    case 0xd6:
    case 0xd7:
      return extension(1 << (type - 0xd4))
    default:
      throw new Malformed(`unknown type ${type}`)
  }
}

/** Consumes the next bytes, and returns them in a DataView. */
function word(width: 4 | 8): DataView {
  const from = take(width)
  for (let i = 0; i < width; i++) wordBytes[i] = bytes[from + i] as number
  return words
}

function text(length: number): string {
  const from = take(length)
  if (length > 1) return textOf(bytes, from, at)
  // V8 caches single-character strings.
  const code = bytes[from] as number
  return length === 0 ? '' : code < 0x80 ? String.fromCharCode(code) : '\ufffd'
}

function binary(length: number): Buffer {
  const from = take(length)
  return slice.call(bytes, from, at) as Buffer
}

/** Checks the depth, and that enough bytes remain for `inside` values of at least one byte each. */
function checkNested(inside: number, depth: number): void {
  if (depth > limits.nestingMax) throw new Malformed(`nested deeper than ${limits.nestingMax}`)
  if (inside > end - at) throw new Malformed('cut short')
}

function array(length: number, depth: number): unknown[] {
  checkNested(length, depth)
  const items = new Array<unknown>(length)
  for (let i = 0; i < length; i++) {
    const item = read(depth + 1)
    if (item !== hole) items[i] = item
  }
  return items
}

function object(size: number, depth: number): object {
  checkNested(size * 2, depth)
  const value: Record<string, unknown> = {}
  for (let i = 0; i < size; i++) {
    const key = name(depth)
    const part = read(depth + 1)
    // Assigning to __proto__ would change the prototype.
    value[key === '__proto__' ? '__proto_' : key] = part === hole ? undefined : part
  }
  return value
}

function name(depth: number): string {
  const type = bytes[at] as number
  const length = type - 0xa0
  // The negated comparison also catches NaN, which `length` is past the end of the input.
  if (!(length >= 1 && length <= nameLengthMax)) return otherName(depth)
  const from = take(1 + length) + 1
  const place = (length * 37 + (bytes[from] as number) * 5 + (bytes[at - 1] as number) * 129) & 1023
  const known = names[place] as string
  if (known.length === length) {
    let i = 0
    while (i < length && known.charCodeAt(i) === bytes[from + i]) i++
    if (i === length) return known
  }
  const fresh = textOf(bytes, from, at)
  // Only ASCII has as many characters as bytes.
  if (fresh.length === length) names[place] = fresh
  return fresh
}

/**
 * Reads a property name that is not a short string. Earlier versions wrote names of other types for a Map
 * returned by `toJSON`.
 */
function otherName(depth: number): string {
  const key = read(depth + 1)
  if (typeof key === 'object' && key !== null) throw new Malformed('the name of a property is not text')
  return key === hole ? 'undefined' : String(key)
}

function extension(length: number): unknown {
  const type = byte()
  if (type === undefinedMark && length === 1) return byte() === 1 ? hole : undefined
  if (type !== timeStamp) throw new Malformed(`unknown extension ${type}`)
  return date(length)
}

function date(length: number): Date {
  let seconds: number
  let nanoseconds = 0
  if (length === 4) seconds = long()
  else if (length === 8) {
    const high = long()
    nanoseconds = high >>> 2
    seconds = (high & 3) * 2 ** 32 + long()
  } else if (length === 12) {
    nanoseconds = long()
    seconds = Number(word(8).getBigInt64(0))
  } else throw new Malformed('unknown length of a time')
  const value = new Date(seconds * 1000 + Math.floor(nanoseconds / 1_000_000))
  if (Number.isNaN(value.getTime())) throw new Malformed('a time out of range')
  return value
}
