// Reads the record format that RocksDB's write-ahead logs and manifests share, and resumes after corruption.
// A record is split into fragments, so that each block of 32 KiB starts with a header:
//
//     fragment:  masked CRC-32C of type and payload (4), length (2), type (1), payload
//
// A position counts the bytes of the file without the first header of each block, so a record is contiguous.
//
// Invariant: every written byte belongs to exactly one of the stretches that `readLog` yields.

import { blockBytes, headerBytes, lengthAt, typeAt } from '../../rocksdb/record-types.js'
import type { StoreFile } from '../inspection.js'

const fragmentType = { full: 1, first: 2, middle: 3, last: 4 } as const
const payloadBytes = blockBytes - headerBytes

export type Stretch =
  | { readonly kind: 'record'; readonly position: number; readonly bytes: Buffer }
  /** A `torn` stretch is an incomplete last record, which is normal after a crash. */
  | { readonly kind: 'corrupt' | 'torn'; readonly position: number; readonly length: number }

export function* readLog(file: StoreFile): Generator<Stretch> {
  /** The offsets at which the next record and the next fragment should start. */
  let recordAt = 0
  let fragmentAt = 0
  let record: { at: number; parts: Buffer[] } | undefined
  let hasSkipped = false
  const upTo = (at: number) => ({ position: positionOf(recordAt), length: at - recordAt })
  for (const { at, type, payload } of intactFragments(file)) {
    if (at !== fragmentAt) {
      record = undefined
      hasSkipped = true
    }
    if (type === fragmentType.full || type === fragmentType.first) record = { at, parts: [] }
    record?.parts.push(payload)
    fragmentAt = afterPadding(at + headerBytes + payload.length)
    if (record === undefined || type === fragmentType.first || type === fragmentType.middle) continue
    if (record.at > recordAt) yield { kind: 'corrupt', ...upTo(record.at) }
    yield { kind: 'record', position: positionOf(record.at), bytes: Buffer.concat(record.parts) }
    record = undefined
    recordAt = fragmentAt
    hasSkipped = false
  }
  if (recordAt < file.size)
    yield { kind: !hasSkipped && isTorn(file, fragmentAt) ? 'torn' : 'corrupt', ...upTo(file.size) }
}

/** Returns a function that reads part of a stretch when it is needed. */
export function lazyPayload(file: StoreFile, position: number, length: number): () => Buffer {
  return () => {
    const parts: Buffer[] = []
    for (let at = position, count = 0; at < position + length; at += count) {
      count = Math.min(position + length - at, payloadBytes - (at % payloadBytes))
      parts.push(file.read(at + (Math.floor(at / payloadBytes) + 1) * headerBytes, count))
    }
    return parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts)
  }
}

/** Returns the position of the payload whose header is at this offset. */
function positionOf(at: number): number {
  return at - Math.floor(at / blockBytes) * headerBytes
}

function afterPadding(at: number): number {
  const rest = blockBytes - (at % blockBytes)
  return rest < headerBytes ? at + rest : at
}

/** Whether the fragment at this offset was never completely written. */
function isTorn(file: StoreFile, at: number): boolean {
  const header = file.read(at, headerBytes)
  if (header.length < headerBytes || header.every((byte) => byte === 0)) return true
  return at + headerBytes + header.readUInt16LE(lengthAt) > file.size
}

function* intactFragments(file: StoreFile) {
  for (let start = 0; start < file.size; start += blockBytes) {
    const block = file.read(start, blockBytes)
    for (let at = 0; at + headerBytes <= block.length;) {
      const type = block[at + typeAt] as number
      const end = at + headerBytes + block.readUInt16LE(at + lengthAt)
      if (end <= block.length && fits(type, at, end) && block.readUInt32LE(at) === sumOf(block, at, end)) {
        yield { at: start + at, type, payload: block.subarray(at + headerBytes, end) }
        at = end
      } else at++
    }
  }
}

/** Whether a fragment of this type can occupy this part of a block. */
function fits(type: number, at: number, end: number): boolean {
  if (type === fragmentType.first) return end === blockBytes
  return (
    type === fragmentType.full || (at === 0 && (type === fragmentType.middle || type === fragmentType.last))
  )
}

const castagnoli = Int32Array.from({ length: 256 }, (_, byte) => {
  let sum = byte
  for (let bit = 0; bit < 8; bit++) sum = (sum >>> 1) ^ (-(sum & 1) & 0x82f63b78)
  return sum
})

function sumOf(block: Buffer, start: number, end: number): number {
  let sum = -1
  for (let at = start + typeAt; at < end; at++)
    sum = (sum >>> 8) ^ (castagnoli[(sum ^ (block[at] as number)) & 0xff] as number)
  return (((~sum >>> 15) | (~sum << 17)) + 0xa282ead8) >>> 0
}
