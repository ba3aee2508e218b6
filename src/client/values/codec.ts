// Encodes values as bytes, and decodes them. Bytes and strings are stored as they are, and plain data as
// MessagePack (pack.ts, unpack.ts).

import { copyBytes, isBytes, Malformed, textOf, viewIn } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { lockCodec } from '../../core/versions/lock-version.js'
import { codecOf } from '../../core/versions/mode.js'
import type { Sibling } from '../../core/versions/object.js'
import { checkNotTransferred } from '../arguments/call-arguments.js'
import { describe } from '../arguments/keys.js'
import { packTransient } from './pack.js'
import { unpack } from './unpack.js'

/** The stored IDs of the encodings. Never reuse one. */
export const encodings = { bytes: 0, text: 1, messagePack: 2 } as const

/** `'strict'` is like `'auto'`, but refuses a tagged object, such as a URL, even if it has a `toJSON`. */
export type Codec = 'auto' | 'bytes' | 'strict'

export interface EncodedValue {
  readonly encoding: number
  readonly bytes: Uint8Array
}

/** Up to this size, a slab slice is under half the cost of a new Buffer: 50 versus 130 ns for 100 bytes. */
const smallBytesMax = 512

/** Encodes a value. It always returns a copy, because the caller may change the value before it is sent. */
export function encodeValue(value: unknown, codec: Codec, bytesMax: number): EncodedValue {
  const encoded = encodeTransient(value, codec, bytesMax)
  const { encoding, bytes } = encoded
  if (encoding === encodings.text) return encoded
  return { encoding, bytes: bytes.length <= smallBytesMax ? copyBytes(bytes) : Buffer.from(bytes) }
}

/** Like `encodeValue`, for a caller that copies the bytes immediately. */
export function encodeTransient(value: unknown, codec: Codec, bytesMax: number): EncodedValue {
  if (isBytes(value)) {
    checkLength(value.length, bytesMax)
    checkNotTransferred(value)
    return { encoding: encodings.bytes, bytes: value }
  }
  if (codec === 'bytes') {
    throw new RingspunError(
      'value-invalid',
      `a value of a bucket with codec 'bytes' must be a Uint8Array, got ${describe(value)}`,
    )
  }
  const isText = typeof value === 'string'
  if (isText && !value.isWellFormed()) {
    throw new RingspunError(
      'value-invalid',
      'the value contains a lone surrogate and cannot be encoded as UTF-8',
    )
  }
  const bytes = isText ? Buffer.from(value, 'utf8') : packTransient(value, bytesMax, codec === 'strict')
  checkLength(bytes.length, bytesMax)
  return { encoding: isText ? encodings.text : encodings.messagePack, bytes }
}

function checkLength(bytes: number, limit: number): void {
  if (bytes <= limit) return
  const reason = `the value has ${bytes} bytes, the limit is ${limit}`
  throw new RingspunError('value-too-large', reason, { bytes, limit })
}

export function decodeValue(
  { value, encoding }: Pick<Sibling, 'value' | 'encoding'>,
  codec: 'auto' | 'bytes',
  owned = false,
): unknown {
  if (!isRaw(encoding, codec)) return decodeBytes(value, 0, value.length, encoding)
  return owned ? alignedDown(value) : slice.call(value)
}

/** Returns true if the stored bytes are the value itself. `mode` is the sibling's encoding byte. */
export function isRaw(mode: number, codec: 'auto' | 'bytes'): boolean {
  const encoding = codecOf(mode)
  return (codec === 'bytes' && encoding !== lockCodec) || encoding === encodings.bytes
}

const { copyWithin, slice } = Uint8Array.prototype

/**
 * Moves the bytes down to an offset that is a multiple of 8, overwriting other parts of their sibling. No
 * other object may use that memory.
 */
function alignedDown(value: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = value
  const shift = byteOffset & 7
  if (shift === 0) return value
  const moved = viewIn(buffer, byteOffset - shift, byteOffset + length)
  copyWithin.call(moved, 0, shift)
  return viewIn(buffer, byteOffset - shift, byteOffset - shift + length)
}

/**
 * Decodes a non-raw value from `start` to `end`. The result shares no memory with the stored bytes.
 * `isCompact` trades time for memory, for a value that will be kept.
 */
export function decodeBytes(
  bytes: Uint8Array,
  start: number,
  end: number,
  mode: number,
  isCompact = false,
): unknown {
  const encoding = codecOf(mode)
  if (encoding === encodings.text) return textOf(bytes, start, end)
  if (encoding === encodings.messagePack) {
    try {
      return unpack(bytes, start, end, isCompact)
    } catch (error) {
      if (!(error instanceof Malformed)) throw error
      const reason = `the stored bytes are not MessagePack: ${error.message}`
      throw new RingspunError('value-undecodable', reason, {}, error)
    }
  }
  throw new RingspunError('value-undecodable', `unknown encoding ${encoding}`, { encoding })
}
