// A reader and a growable writer for the binary formats of objects, contexts and messages. Numbers are
// little-endian, and lengths precede contents. The reader never reads past its end, and never allocates based
// on an unchecked length. It throws `Malformed` for invalid input.

/** Thrown for input that is truncated or out of range. Callers translate it into their own errors. */
export class Malformed extends Error {}

/** Rethrows any error other than `Malformed`. Use it in a `catch` that handles corruption. */
export function onlyMalformed(error: unknown): asserts error is Malformed {
  if (!(error instanceof Malformed)) throw error
}

// Methods that every Buffer has but Node's types omit. For short strings they are several times faster than
// `toString` and `write`.
interface TextBuffer extends Buffer {
  latin1Slice(start: number, end: number): string
  latin1Write(text: string, start: number, length: number): number
  utf8Slice(start: number, end: number): string
  utf8Write(text: string, start: number, length: number): number
}

const { latin1Slice: decodeLatin1, utf8Slice, utf8Write } = Buffer.prototype as TextBuffer

/** Decodes bytes as Latin-1, one character per byte. */
export function latin1Slice(bytes: Uint8Array, start: number, end: number): string {
  return decodeLatin1.call(bytes, start, end)
}

/** Writes a string as Latin-1, one byte per character. */
export function latin1Write(bytes: Buffer, text: string, start: number): void {
  ;(bytes as TextBuffer).latin1Write(text, start, text.length)
}

/** Decodes UTF-8. */
export function textOf(bytes: Uint8Array, start: number, end: number): string {
  return utf8Slice.call(bytes, start, end)
}

/** Writes a string as UTF-8, in at most `bytesMax` bytes, and returns their number. */
export function writeText(bytes: Buffer, text: string, start: number, bytesMax: number): number {
  return utf8Write.call(bytes, text, start, bytesMax)
}

const set = Uint8Array.prototype.set
const fill: (source: Uint8Array, start: number, end: number) => void = Buffer.prototype.fill

/** From this length on, the fixed cost of `fill` is less than the cost of copying byte by byte. */
const filledBytesMin = 1024

/**
 * Like `target.set(source, at)`, for ranges that do not overlap. If either is in shared memory and they are
 * aligned differently, V8's `set` copies byte by byte. `fill` always uses memcpy, which is far faster.
 */
export function setBytes(target: Uint8Array, source: Uint8Array, at: number): void {
  if (source.length < filledBytesMin) set.call(target, source, at)
  else fill.call(target, source, at, at + source.length)
}

/** Reads a little-endian 32-bit integer, without a bounds check. */
export function int32At(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  )
}

const float = new Float64Array(1)
const floatBytes = new Uint8Array(float.buffer)

/** Reads a double, without a bounds check. */
export function float64At(bytes: Uint8Array, at: number): number {
  for (let i = 0; i < 8; i++) floatBytes[i] = bytes[at + i] as number
  return float[0] as number
}

/** The internal class of Buffers, whose constructor is faster than `subarray`. */
const BufferView = (
  Buffer as unknown as {
    readonly [Symbol.species]: new (of: ArrayBufferLike, at: number, length: number) => Buffer
  }
)[Symbol.species]

/** Returns a view of a range, which must lie within `bytes`. */
export function viewOf(bytes: Uint8Array, start: number, end: number): Buffer {
  return new BufferView(bytes.buffer, bytes.byteOffset + start, end - start)
}

/**
 * Like `viewOf`, for an ArrayBuffer. It avoids reading a Buffer's `buffer` property, which takes as long as
 * creating the view.
 */
export function viewIn(memory: ArrayBufferLike, start: number, end: number): Buffer {
  return new BufferView(memory, start, end - start)
}

/** Copies a range into an allocation of its own, which starts at offset 0 and retains nothing else. */
export function copyOf(bytes: Uint8Array, start: number, end: number): Buffer {
  const copy = Buffer.allocUnsafeSlow(end - start)
  setBytes(copy, viewOf(bytes, start, end), 0)
  return copy
}

const slabBytes = 64 * 1024
/** Below this many bytes, copying word by word is faster than the native copy plus the view that it needs. */
const wordCopyMax = 256
let slab = Buffer.allocUnsafeSlow(slabBytes).buffer
let slabView = new DataView(slab)
let slabUsed = 0

/**
 * Allocates uninitialized memory, which the caller must fill immediately. Small allocations share slabs, and
 * each keeps its whole slab alive, so use this for messages but not for stored objects.
 */
export function freshBytes(length: number): Buffer {
  if (length > slabBytes / 8) return Buffer.allocUnsafeSlow(length)
  if (slabUsed + length > slabBytes) {
    slab = Buffer.allocUnsafeSlow(slabBytes).buffer
    slabView = new DataView(slab)
    slabUsed = 0
  }
  slabUsed += length
  return viewIn(slab, slabUsed - length, slabUsed)
}

/** Copies bytes into memory from `freshBytes`. */
export function copyBytes(source: Uint8Array): Buffer {
  const copy = freshBytes(source.length)
  setBytes(copy, source, 0)
  return copy
}

export class Writer {
  bytes: Buffer
  length = 0
  private view: DataView

  constructor(capacity = 1024) {
    this.bytes = Buffer.allocUnsafeSlow(capacity)
    this.view = new DataView(this.bytes.buffer)
  }

  /** Empties the writer and releases memory beyond `capacity`. */
  shrink(capacity: number): void {
    this.length = 0
    if (this.bytes.length > capacity) this.use(Buffer.allocUnsafeSlow(capacity))
  }

  private use(bytes: Buffer): void {
    this.bytes = bytes
    this.view = new DataView(bytes.buffer)
  }

  reset(): void {
    this.length = 0
  }

  /** Ensures capacity for `count` more bytes. */
  reserve(count: number): void {
    if (this.length + count <= this.bytes.length) return
    const grown = Buffer.allocUnsafeSlow(Math.max(this.bytes.length * 2, this.length + count))
    this.bytes.copy(grown, 0, 0, this.length)
    this.use(grown)
  }

  u8(value: number): void {
    this.reserve(1)
    this.bytes[this.length++] = value
  }

  u16(value: number): void {
    this.reserve(2)
    this.bytes[this.length++] = value
    this.bytes[this.length++] = value >>> 8
  }

  u32(value: number): void {
    this.reserve(4)
    this.view.setUint32(this.length, value, true)
    this.length += 4
  }

  /** Writes a double, which represents integers up to 2^53 exactly. */
  f64(value: number): void {
    this.reserve(8)
    this.view.setFloat64(this.length, value, true)
    this.length += 8
  }

  /** Writes an integer with 0 <= value < 2^53 as 1 to 8 groups of seven bits, least significant first. */
  varint(value: number): void {
    this.reserve(8)
    let rest = value
    while (rest >= 0x80) {
      this.bytes[this.length++] = (rest & 0x7f) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    this.bytes[this.length++] = rest
  }

  raw(source: Uint8Array): void {
    this.reserve(source.length)
    setBytes(this.bytes, source, this.length)
    this.length += source.length
  }

  /** Writes a string with one byte per character and no length prefix. */
  latin1(text: string): void {
    this.reserve(text.length)
    latin1Write(this.bytes, text, this.length)
    this.length += text.length
  }

  /** Returns a copy of all bytes written. */
  copy(): Buffer {
    const { view, length } = this
    if (length > wordCopyMax) return copyBytes(viewOf(this.bytes, 0, length))
    const copy = freshBytes(length)
    const start = slabUsed - length
    let at = 0
    for (; at + 4 <= length; at += 4) slabView.setInt32(start + at, view.getInt32(at, true), true)
    for (; at < length; at++) slabView.setUint8(start + at, view.getUint8(at))
    return copy
  }
}

export class Reader {
  readonly bytes: Buffer
  at: number
  end: number
  /** The ArrayBuffer behind `bytes` and the offset into it, cached when the first view is created. */
  private memory: ArrayBufferLike | undefined
  private offset = 0

  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.bytes = Buffer.isBuffer(bytes)
      ? bytes
      : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    this.at = start
    this.end = end
  }

  private take(count: number): number {
    const at = this.at
    if (count > this.end - at) throw new Malformed('unexpected end of data')
    this.at = at + count
    return at
  }

  get rest(): number {
    return this.end - this.at
  }

  skip(count: number): void {
    this.take(count)
  }

  u8(): number {
    return this.bytes[this.take(1)] as number
  }

  u16(): number {
    const at = this.take(2)
    return (this.bytes[at] as number) | ((this.bytes[at + 1] as number) << 8)
  }

  u32(): number {
    const at = this.take(4)
    return int32At(this.bytes, at) >>> 0
  }

  f64(): number {
    return float64At(this.bytes, this.take(8))
  }

  varint(): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < 8; i++) {
      const byte = this.u8()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) throw new Malformed('number too large')
        return value
      }
      scale *= 0x80
    }
    throw new Malformed('number too long')
  }

  /** Reads a count of items of at least `bytesMin` bytes each. Throws `Malformed` if too few bytes remain. */
  count(bytesMin: number): number {
    const count = this.varint()
    if (count * bytesMin > this.rest) throw new Malformed('unexpected end of data')
    return count
  }

  /** Returns a view of the next `count` bytes. */
  raw(count: number): Buffer {
    const at = this.take(count)
    if (this.memory === undefined) {
      this.memory = this.bytes.buffer
      this.offset = this.bytes.byteOffset
    }
    return viewIn(this.memory, this.offset + at, this.offset + at + count)
  }

  latin1(count: number): string {
    const at = this.take(count)
    return latin1Slice(this.bytes, at, at + count)
  }
}

/** True for a Uint8Array of any realm. Under jsdom, a Buffer is not an instance of the global class. */
export function isBytes(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && (value as Uint8Array)[Symbol.toStringTag] === 'Uint8Array'
}
