// CRC-32 (ISO 3309, as in zlib, gzip and PNG). Short inputs, which include most objects, are computed here
// with lookup tables, eight or sixteen bytes at a time ("slicing", Kounavis and Berry 2005). For them,
// calling zlib and creating the view for it would take longer. Long inputs go to zlib.

import { crc32 as zlibCrc32 } from 'node:zlib'
import { int32At, type Writer } from './bytes.js'

/** The CRC-32 of any bytes followed by their own CRC-32. */
export const residue = 0x2144df1c

/**
 * The length from which zlib is faster. 145 bytes take 110 ns with tables and 219 ns with zlib, while 600
 * bytes take 410 ns and 323 ns.
 */
const longBytes = 320
/**
 * The threshold for a DataView, which is higher because it reads four bytes at once: 121 bytes take 70 ns
 * instead of 121 ns.
 */
const longViewBytes = 640

/**
 * Sixteen lookup tables, of which table i holds the CRC of each byte value followed by i zero bytes. They
 * share one array, because separate arrays would each cost a lookup.
 */
const table = new Int32Array(16 * 256)
for (let byte = 0; byte < 256; byte++) {
  let sum = byte
  for (let bit = 0; bit < 8; bit++) sum = (sum & 1) !== 0 ? (sum >>> 1) ^ 0xedb88320 : sum >>> 1
  table[byte] = sum
}
for (let at = 256; at < table.length; at++) {
  const sum = table[at - 256] as number
  table[at] = (sum >>> 8) ^ (table[sum & 0xff] as number)
}

/** Returns the CRC contribution of a little-endian word that is followed by `rows` more bytes. */
function slice(word: number, rows: number): number {
  const row = rows * 256
  return (
    (table[row + 768 + (word & 0xff)] as number) ^
    (table[row + 512 + ((word >>> 8) & 0xff)] as number) ^
    (table[row + 256 + ((word >>> 16) & 0xff)] as number) ^
    (table[row + (word >>> 24)] as number)
  )
}

/**
 * Returns the CRC of the bytes from `start` to `end`. `begin` is the CRC of the preceding bytes, or a seed. 0
 * <= result < 2^32.
 */
export function crc32(bytes: Uint8Array, begin = 0, start = 0, end = bytes.length): number {
  if (end - start >= longBytes) {
    return zlibCrc32(start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end), begin)
  }
  let sum = ~begin
  let at = start
  for (; at + 8 <= end; at += 8) {
    sum =
      slice(sum ^ int32At(bytes, at), 4) ^
      (table[768 + (bytes[at + 4] as number)] as number) ^
      (table[512 + (bytes[at + 5] as number)] as number) ^
      (table[256 + (bytes[at + 6] as number)] as number) ^
      (table[bytes[at + 7] as number] as number)
  }
  for (; at < end; at++) sum = (sum >>> 8) ^ (table[(sum ^ (bytes[at] as number)) & 0xff] as number)
  return ~sum >>> 0
}

/** Like `crc32`, for a DataView. */
export function crc32In(view: DataView, begin: number, start: number, end: number): number {
  if (end - start >= longViewBytes) {
    return zlibCrc32(new Uint8Array(view.buffer, view.byteOffset + start, end - start), begin)
  }
  let sum = ~begin
  let at = start
  for (; at + 16 <= end; at += 16) {
    sum =
      slice(sum ^ view.getInt32(at, true), 12) ^
      slice(view.getInt32(at + 4, true), 8) ^
      slice(view.getInt32(at + 8, true), 4) ^
      slice(view.getInt32(at + 12, true), 0)
  }
  for (; at + 4 <= end; at += 4) sum = slice(sum ^ view.getInt32(at, true), 0)
  for (; at < end; at++) sum = (sum >>> 8) ^ (table[(sum ^ view.getUint8(at)) & 0xff] as number)
  return ~sum >>> 0
}

/**
 * For each power of two, four tables of 256 entries that advance a CRC over that many zero bytes, without the
 * inversions. They are built on first use.
 */
const shifts: Int32Array[] = []

function shift(by: Int32Array, sum: number): number {
  return (
    (by[sum & 0xff] as number) ^
    (by[256 + ((sum >>> 8) & 0xff)] as number) ^
    (by[512 + ((sum >>> 16) & 0xff)] as number) ^
    (by[768 + (sum >>> 24)] as number)
  )
}

function shiftOf(power: number): Int32Array {
  const known = shifts[power]
  if (known !== undefined) return known
  const made = new Int32Array(4 * 256)
  for (let at = 0; at < made.length; at++) {
    const sum = (at & 0xff) << (8 * (at >>> 8))
    if (power === 0) made[at] = (sum >>> 8) ^ (table[sum & 0xff] as number)
    else {
      const half = shiftOf(power - 1)
      made[at] = shift(half, shift(half, sum))
    }
  }
  shifts[power] = made
  return made
}

/**
 * Converts the CRC of `length` bytes seeded with `begin` into the CRC seeded with `other`, without reading
 * the bytes. CRCs are linear, so the difference between the seeds is advanced over `length` zero bytes, as in
 * zlib's crc32_combine.
 */
export function crc32Reseeded(sum: number, begin: number, other: number, length: number): number {
  let difference = begin ^ other
  for (let power = 0, left = length; left > 0; power++, left >>>= 1)
    if ((left & 1) !== 0) difference = shift(shiftOf(power), difference)
  return (sum ^ difference) >>> 0
}

/** Appends the CRC of all that the writer holds, and returns a copy of the result. */
export function sealed(writer: Writer): Uint8Array {
  writer.u32(crc32(writer.bytes, 0, 0, writer.length))
  return writer.copy()
}

/** Whether the last four bytes are the CRC of the others. */
export function isSealed(bytes: Uint8Array): boolean {
  return bytes.length >= 4 && crc32(bytes) === residue
}
