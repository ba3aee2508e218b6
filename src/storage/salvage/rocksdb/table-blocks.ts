// The blocks of a RocksDB table in format version 6, without compression, which is all that the store writes.
//
//     table:  data blocks; filter, index, range deletions and properties; the list of those; footer
//     block:  entries; offsets of the entries with a complete key (4 each), their count (4); 0, checksum (4)
//     entry:  bytes shared with the previous key, length of the rest, length of the value; rest of key; value
//
// The first offset is 0, and no entry starts with two zeros. A block's end can thus be found without the
// index.

import { latin1Slice, Reader, viewOf } from '../../../base/bytes.js'
import { limits } from '../../../base/limits.js'
import type { ReadBytes, StoreFile } from '../inspection.js'
import { varintAt } from '../remnants.js'
import { suffixBytes } from './internal-keys.js'
import { xxh3 } from './xxh3.js'

export const trailerBytes = 5
const entryHeaderBytesMax = 15
/** Index rows hold a field as well as a key, and may escape both. */
const rowBytesMax = 16 * limits.keyBytesMax
const footer = { bytes: 53, checksumAt: 5, saltAt: 9, listLengthAt: 13 } as const
const lastByteMultiplier = 0x6b9083d9

/** The position of a block, including its trailer. */
export interface Extent {
  readonly at: number
  readonly end: number
}

function entryAt(bytes: Buffer, at: number, previousKeyBytes: number) {
  const shared = varintAt(bytes, at)
  const rest = varintAt(bytes, shared.end)
  const value = varintAt(bytes, rest.end)
  const keyBytes = shared.value + rest.value
  if (shared.value > previousKeyBytes || keyBytes < suffixBytes || keyBytes > rowBytesMax) return undefined
  const valueAt = value.end + rest.value
  return { shared: shared.value, keyBytes, keyAt: value.end, valueAt, end: valueAt + value.value }
}

let key = Buffer.alloc(0)

/** Visits the entries from `start` on, until the bytes are no entry. `key` is valid only during the visit. */
export function readEntries(
  bytes: Buffer,
  start: number,
  visit: (key: Buffer, keyBytes: number, value: Buffer) => void,
): void {
  let entry = entryAt(bytes, start, 0)
  for (
    ;
    entry !== undefined && entry.end <= bytes.length;
    entry = entryAt(bytes, entry.end, entry.keyBytes)
  ) {
    if (key.length < entry.keyBytes) key = Buffer.concat([key], 2 * entry.keyBytes)
    for (let from = entry.keyAt, to = entry.shared; from < entry.valueAt;) key[to++] = bytes[from++] as number
    visit(key, entry.keyBytes, viewOf(bytes, entry.valueAt, entry.end))
  }
}

/** Returns the bytes at this offset if they have the structure of a block. The checksum is not verified. */
export function blockAt(read: ReadBytes, start: number): Buffer | undefined {
  let at = start
  let entries = 0
  for (let keyBytes = 0; ; entries++) {
    const entry = entryAt(read(at, entryHeaderBytesMax), 0, keyBytes)
    if (entry === undefined) break
    if (!Number.isFinite(entry.end)) return undefined
    keyBytes = entry.keyBytes
    at += entry.end
  }
  const tail = read(at, 4 * (entries + 1) + trailerBytes)
  for (let count = 1; 4 * (count + 1) + trailerBytes <= tail.length && tail.readUInt32LE(0) === 0; count++)
    if (tail.readUInt32LE(4 * count) === count)
      return read(start, at - start + 4 * (count + 1) + trailerBytes)
  return undefined
}

/** Returns the next offset after `after` that follows something like the end of a block, or else `end`. */
export function nextCandidate(file: StoreFile, after: number, end: number): number {
  const stepBytes = 8192
  // A count below 256, the compression type, a checksum, and an entry that shares nothing.
  const lead = 4 + trailerBytes
  for (let start = Math.max(0, after + 1 - lead); start + lead < end; start += stepBytes) {
    const bytes = file.read(start, Math.min(stepBytes + lead, end - start))
    for (let at = 0; at + lead < bytes.length; at++)
      if (bytes[at + lead] === 0 && bytes[at] !== 0 && bytes.readUInt32LE(at + 1) === 0)
        return start + at + lead
  }
  return end
}

/**
 * Each table salts its checksums with a random number and the block's offset. Returns the number for which
 * this block's checksum is correct.
 */
export function saltOf(block: Buffer, at: number): number {
  return saltFor(block.subarray(0, -4), block.readUInt32LE(block.length - 4), at)
}

function saltFor(bytes: Buffer, checksum: number, at: number): number {
  const plain = xxh3(bytes.subarray(0, -1)) ^ Math.imul(bytes.at(-1) as number, lastByteMultiplier)
  return ((checksum - plain) ^ (at + Math.floor(at / 2 ** 32))) >>> 0
}

export interface Layout {
  readonly salt: number | undefined
  /** The blocks that follow the data, by name. Undefined if the footer or their list is corrupt. */
  readonly metaBlocks: ReadonlyMap<string, Extent> | undefined
}

export function readLayout(file: StoreFile): Layout {
  const at = file.size - footer.bytes
  if (at < 0) return { salt: undefined, metaBlocks: undefined }
  const bytes = file.read(at)
  const salt = bytes.readUInt32LE(footer.saltAt)
  const checksum = bytes.readUInt32LE(footer.checksumAt)
  bytes.writeUInt32LE(0, footer.checksumAt)
  if (saltFor(bytes, checksum, at) !== salt) return { salt: inferSalt(file), metaBlocks: undefined }
  const listAt = at - trailerBytes - bytes.readUInt32LE(footer.listLengthAt)
  const list = file.read(listAt, at - listAt)
  if (saltOf(list, listAt) !== salt) return { salt, metaBlocks: undefined }
  const metaBlocks = new Map<string, Extent>()
  readEntries(list, 0, (name, length, value) => {
    const handle = new Reader(value)
    const start = handle.varint()
    metaBlocks.set(latin1Slice(name, 0, length), { at: start, end: start + handle.varint() + trailerBytes })
  })
  return { salt, metaBlocks }
}

/** Returns the first salt on which two blocks agree. */
function inferSalt(file: StoreFile): number | undefined {
  const read = file.sequential()
  const seen = new Set<number>()
  for (let at = 0; at < file.size; at = nextCandidate(file, at, file.size)) {
    const block = blockAt(read, at)
    if (block === undefined) continue
    const salt = saltOf(block, at)
    if (seen.has(salt)) return salt
    seen.add(salt)
  }
  return undefined
}
