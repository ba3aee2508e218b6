// Encodes the context that a read returns as an opaque, signed string (Dynamo 4.1). It records the key and
// the events that the reader has seen. A context that was tampered with or belongs to another key is refused,
// because one that claimed events that never happened would make later writes vanish.
//
//     u8 version, u32 key hash, f64 timestamp, varint entries, the entries (clock-codec.ts), 8 bytes HMAC
//
// Version 1, which has no lines, is read but not written. Version 3 is for buckets with a home. It is signed
// with the home's secret, and uses a key hash that is the same on all hosts.

import { createHmac } from 'node:crypto'
import { Malformed, Reader, Writer } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { readClock, writeEntry } from './clock-codec.js'
import type { Context } from './object.js'
import { prune } from './vector.js'

const version = 2
const versionOfHomes = 3
const signatureBytes = 8
/** Greater than `siblingsMax`, yet small enough to fit in `contextBytesMax` with any counters. */
const entriesMax = 140
const versionWithoutLines = 1
const entriesMaxWithoutLines = 200
const writer = new Writer(256)

interface Issued {
  readonly token: string
  readonly keyHash: number
  readonly secret: readonly [number, number]
  readonly context: Context
}

/**
 * A direct-mapped cache, indexed by key hash, of the contexts that this thread has issued most recently. Most
 * come back with the put that follows the read, and their signatures then need not be computed again.
 */
const issued: (Issued | undefined)[] = Array.from({ length: 1024 }, () => undefined)
/** Contexts with more entries than this are not cached, because they would retain too much memory. */
const issuedEntriesMax = 8

/** Whether the token has version 3. The rest of it is not validated. */
export function isContextOfHome(token: string): boolean {
  return Buffer.from(token.slice(0, 2), 'base64url')[0] === versionOfHomes
}

/**
 * Encodes and signs a context. A clock that is too long has its oldest entries pruned. A put with such a
 * context may leave siblings next to its own value, which the next put can replace. `isOfHome` means that the
 * secret belongs to a home.
 */
export function encodeContext(
  context: Context,
  keyHash: number,
  secret: readonly [number, number],
  isOfHome = false,
): string {
  writer.reset()
  writer.u8(isOfHome ? versionOfHomes : version)
  writer.u32(keyHash)
  writer.f64(context.stamp)
  const clock = prune(context.clock, entriesMax, () => false)
  writer.varint(clock.length)
  for (const entry of clock) writeEntry(writer, entry)
  writer.raw(sign(writer.bytes.subarray(0, writer.length), secret))
  const token = writer.bytes.toString('base64url', 0, writer.length)
  if (clock.length <= issuedEntriesMax) {
    issued[keyHash & (issued.length - 1)] = {
      token,
      keyHash,
      secret,
      context: { clock, stamp: context.stamp },
    }
  }
  return token
}

/** Throws `context-invalid`, `context-mismatch` or `context-too-large`. */
export function decodeContext(token: string, keyHash: number, secret: readonly [number, number]): Context {
  if (typeof token !== 'string') throw new RingspunError('context-invalid', 'a context must be a string')
  const last = issued[keyHash & (issued.length - 1)]
  if (last?.token === token && last.keyHash === keyHash && last.secret === secret) return last.context
  if (token.length > Math.ceil((limits.contextBytesMax * 4) / 3)) {
    throw new RingspunError(
      'context-too-large',
      `a context must have at most ${limits.contextBytesMax} bytes`,
    )
  }
  const bytes = Buffer.from(token, 'base64url')
  const body = bytes.subarray(0, Math.max(0, bytes.length - signatureBytes))
  // Several base64 strings decode to the same bytes, but only the canonical one is valid.
  if (bytes.toString('base64url') !== token || !sign(body, secret).equals(bytes.subarray(body.length))) {
    throw new RingspunError(
      'context-invalid',
      'the context was not issued by this cluster, or has been modified',
    )
  }
  try {
    return read(new Reader(body), keyHash)
  } catch (error) {
    if (error instanceof Malformed)
      throw new RingspunError('context-invalid', `not a context: ${error.message}`)
    throw error
  }
}

function read(reader: Reader, keyHash: number): Context {
  const encodedVersion = reader.u8()
  const hasLines = encodedVersion === version || encodedVersion === versionOfHomes
  if (!hasLines && encodedVersion !== versionWithoutLines)
    throw new Malformed(`version ${encodedVersion} is not supported`)
  if (reader.u32() !== keyHash) {
    throw new RingspunError('context-mismatch', 'the context was read from another key or bucket')
  }
  const stamp = reader.f64()
  if (!Number.isSafeInteger(stamp) || stamp < 0) throw new Malformed('a timestamp out of range')
  const count = reader.varint()
  if (count > (hasLines ? entriesMax : entriesMaxWithoutLines)) throw new Malformed('too many entries')
  const clock = readClock(reader, count, hasLines)
  if (reader.rest !== 0) throw new Malformed('trailing bytes')
  return { stamp, clock }
}

const keys = new WeakMap<readonly [number, number], Buffer>()

function sign(bytes: Uint8Array, secret: readonly [number, number]): Buffer {
  let key = keys.get(secret)
  if (key === undefined) {
    key = Buffer.alloc(8)
    key.writeUInt32LE(secret[0] >>> 0, 0)
    key.writeUInt32LE(secret[1] >>> 0, 4)
    keys.set(secret, key)
  }
  return createHmac('sha256', key).update(bytes).digest().subarray(0, signatureBytes)
}
