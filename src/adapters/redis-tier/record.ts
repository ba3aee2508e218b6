// The format of a value in Redis: a header that records which process wrote it and with which tags, followed
// by the encoded value. A deleted value leaves its header behind for a while as a tombstone, so that other
// processes know who deleted it.
//
//     u32 magic number, 8 bytes writer, 8 bytes nonce;
//     u8 encoding, u8 unused, u16 bytes of tags, f64 expiry, u128 epoch (high half first);
//     tags as JSON; value
//
// Invariant: no two records have the same version (magic number, writer and nonce).

import { randomBytes } from 'node:crypto'
import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { decodeBytes, type EncodedValue, encodings } from '../../client/values/codec.js'

const mark = 0x0163_7372
const writerAt = 4
const nonceAt = 12
export const versionBytes = 20
const encodingAt = 20
const tagsBytesAt = 22
const expiryAt = 24
const epochAt = 32
const headBytes = 48
const removed = 0xff

export interface Head {
  /** 8 bytes that identify the writing process. */
  readonly writer: Buffer
  /** The expiry time, in milliseconds since 1970. */
  readonly expiresAt: Millis | undefined
  /** The ID of the last invalidation that the writer knew (invalidation-log.ts). */
  readonly epoch: bigint
  readonly tags: readonly string[]
}

export interface StoredRecord extends Omit<Head, 'writer'> {
  readonly value: unknown
}

/** Encodes a record. Without `encoded`, the record is a tombstone. */
export function encodeRecord({ writer, expiresAt, epoch, tags }: Head, encoded?: EncodedValue): Buffer {
  const names = Buffer.from(tags.length === 0 ? '' : JSON.stringify(tags))
  const head = Buffer.alloc(headBytes)
  head.writeUInt32LE(mark)
  head.set(writer, writerAt)
  head.set(randomBytes(versionBytes - nonceAt), nonceAt)
  head[encodingAt] = encoded?.encoding ?? removed
  head.writeUInt16LE(names.length, tagsBytesAt)
  head.writeDoubleLE(expiresAt ?? Number.POSITIVE_INFINITY, expiryAt)
  head.writeBigUInt64LE(epoch >> 64n, epochAt)
  head.writeBigUInt64LE(epoch & 0xffff_ffff_ffff_ffffn, epochAt + 8)
  return Buffer.concat([head, names, encoded?.bytes ?? Buffer.alloc(0)])
}

/** Decodes a record, or returns undefined for a tombstone. Throws `value-undecodable` for foreign data. */
export function decodeRecord(bytes: Buffer): StoredRecord | undefined {
  if (bytes.length < headBytes || bytes.readUInt32LE() !== mark) {
    throw new RingspunError('value-undecodable', 'another program has written this value in Redis')
  }
  const encoding = bytes[encodingAt] as number
  if (encoding === removed) return undefined
  const expiresAt = bytes.readDoubleLE(expiryAt)
  const start = headBytes + bytes.readUInt16LE(tagsBytesAt)
  const isRaw = encoding === encodings.bytes
  return {
    expiresAt: expiresAt === Number.POSITIVE_INFINITY ? undefined : expiresAt,
    epoch: (bytes.readBigUInt64LE(epochAt) << 64n) | bytes.readBigUInt64LE(epochAt + 8),
    tags: decodeTags(bytes.subarray(headBytes, start)),
    value: isRaw ? Buffer.from(bytes.subarray(start)) : decodeBytes(bytes, start, bytes.length, encoding),
  }
}

/** Decodes a JSON list of tags. Throws `value-undecodable`. */
export function decodeTags(bytes: Buffer): readonly string[] {
  if (bytes.length === 0) return []
  try {
    const tags: unknown = JSON.parse(bytes.toString())
    if (Array.isArray(tags) && tags.every((tag) => typeof tag === 'string')) return tags
  } catch {}
  throw new RingspunError('value-undecodable', 'the tags of this value in Redis cannot be read')
}

/** Whether `writer` wrote the record that starts with these bytes. */
export function isWrittenBy(writer: Buffer, version: Buffer): boolean {
  return (
    version.length >= nonceAt &&
    version.readUInt32LE() === mark &&
    version.subarray(writerAt, nonceAt).equals(writer)
  )
}
