// Decodes MessagePack to plain data. Any program may have written the bytes, so nesting is bounded, and a
// count never allocates more than the remaining bytes could fill. The supported extensions are the timestamp,
// and the one that `pack` uses for undefined and holes.
//
// Invariants: the value shares no memory with the stored bytes, and does not depend on the shapes that are
// known (shapes.ts). A string keeps at most `windowBytes` of the value alive besides itself.

import { latin1Slice, Malformed, textOf } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import { codeAt, sliceOf } from '../../base/strings.js'
import { Frequencies, frequencyMax, mix } from './frequencies.js'
import { type Fields, learnShape, type NameNode, rootOf, type Shape, shapeSizeMax } from './shapes.js'

const none: Uint8Array = Buffer.alloc(0)
const { slice } = Uint8Array.prototype
const timeStamp = 0xff
const undefinedMark = 0
const hole = Symbol('hole')

/** The input, the offset of the next value, and the end offset. */
let bytes = none
let at = 0
let end = 0

const noView: DataView = new DataView(none.buffer)
/** A view of `bytes`. Most values come from the same buffer as the last one, so it is reused. */
let view = noView
/** An input in a larger allocation is released after the call. */
const inputBytesKept = 256 * 1024
let isInputKept = true

/**
 * A native call costs five times as much as slicing a string. ASCII strings are therefore cut from a window:
 * the next bytes of the input, decoded as Latin-1. In V8, a slice keeps its window alive.
 */
const windowBytes = 512
/** V8 copies a slice of up to this length. */
const copiedLengthMax = 12
let slicedLengthMax = 0
let windowText = ''
let windowStart = 0
let windowEnd = 0

/** Counts the objects that have no shape yet, by a hash of their names. */
const unknownShapes = new Frequencies(11)
/** The counts are halved after this many objects. */
const objectsPerPeriod = 32_768
let unknownObjects = 0

/** A cache of recent property names, since most objects have the same ones. */
const names: string[] = Array.from({ length: 1024 }, () => '')
const nameLengthMax = 31

/**
 * Decodes the single value from `start` to `stop`. Throws `Malformed`. With `isCompact`, decoding is slower,
 * but no string retains a window.
 */
export function unpack(stored: Uint8Array, start: number, stop: number, isCompact = false): unknown {
  if (stored !== bytes) {
    const { buffer } = stored
    view = new DataView(buffer, stored.byteOffset, stored.length)
    bytes = stored
    isInputKept = buffer.byteLength <= inputBytesKept
  }
  at = start
  end = stop
  windowEnd = 0
  slicedLengthMax = isCompact ? copiedLengthMax : windowBytes / 4
  try {
    const value = read(0)
    if (at !== end) throw new Malformed('bytes after the value')
    return value === hole ? undefined : value
  } finally {
    if (!isInputKept) {
      bytes = none
      view = noView
    }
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
  return view.getUint16(take(2))
}

function long(): number {
  return view.getUint32(take(4))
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
      return view.getFloat64(take(8))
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
      return view.getFloat32(take(4))
    // `pack` uses the 64-bit integer types only for bigints.
    case 0xcf:
      return view.getBigUint64(take(8))
    case 0xd3:
      return view.getBigInt64(take(8))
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

function text(length: number): string {
  const from = take(length)
  const to = from + length
  if (length === 0) return ''
  if (length > slicedLengthMax || !isAscii(view, from, to)) return textOf(bytes, from, to)
  if (to > windowEnd) {
    windowStart = from
    windowEnd = Math.min(end, from + windowBytes)
    windowText = latin1Slice(bytes, from, windowEnd)
  }
  return sliceOf(windowText, from - windowStart, to - windowStart)
}

function isAscii(input: DataView, from: number, to: number): boolean {
  let bits = 0
  if (to - from < 4) for (let i = from; i < to; i++) bits |= input.getUint8(i)
  else {
    bits = input.getInt32(to - 4, true)
    for (let i = from; i < to - 4; i += 4) bits |= input.getInt32(i, true)
  }
  return (bits & 0x8080_8080) === 0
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

function object(size: number, depth: number): Fields {
  checkNested(size * 2, depth)
  if (size === 0) return {}
  let node = rootOf(size)
  if (node === undefined) return addProperties({}, size, size, depth)
  const values = new Array<unknown>(size)
  for (let i = 0; i < size; i++) {
    const next: NameNode | undefined = node.match(view, at, end)
    if (next === undefined) return addProperties(partialObject(node, values, i), size - i, size, depth)
    node = next
    at += next.length
    values[i] = propertyValue(depth)
  }
  return (node.shape as Shape).create(values)
}

function propertyValue(depth: number): unknown {
  const value = read(depth + 1)
  return value === hole ? undefined : value
}

/** Returns an object with the `count` properties that lead to this node. */
function partialObject({ parent, name }: NameNode, values: readonly unknown[], count: number): Fields {
  if (parent === undefined) return {}
  const value = partialObject(parent, values, count - 1)
  value[name] = values[count - 1]
  return value
}

/** Reads the last `count` properties of an object without a shape, and learns the shape if it is frequent. */
function addProperties(value: Fields, count: number, size: number, depth: number): Fields {
  const mayLearn = size <= shapeSizeMax
  let hash = size
  for (let i = 0; i < count; i++) {
    const from = at
    const key = name(depth)
    if (mayLearn) hash = mix(hash, hashOf(view, from, at))
    // Assigning to __proto__ would change the prototype.
    value[key === '__proto__' ? '__proto_' : key] = propertyValue(depth)
  }
  if (mayLearn && isFrequent(hash)) learnShape(Object.keys(value))
  return value
}

function hashOf(input: DataView, from: number, to: number): number {
  let hash = 0
  let i = from
  for (; i + 4 <= to; i += 4) hash = mix(hash, input.getInt32(i, true))
  for (; i < to; i++) hash = mix(hash, input.getUint8(i))
  return hash
}

function isFrequent(hash: number): boolean {
  unknownObjects = (unknownObjects + 1) % objectsPerPeriod
  if (unknownObjects === 0) unknownShapes.halve()
  if (unknownShapes.count(hash) < frequencyMax) return false
  unknownShapes.removeLast()
  return true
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
    while (i < length && codeAt(known, i) === bytes[from + i]) i++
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
    seconds = Number(view.getBigInt64(take(8)))
  } else throw new Malformed('unknown length of a time')
  const value = new Date(seconds * 1000 + Math.floor(nanoseconds / 1_000_000))
  if (Number.isNaN(value.getTime())) throw new Malformed('a time out of range')
  return value
}
