// A lock version is a transaction's lock on a key (src/transactions). It is a value with codec 3:
//
//     u8 kind (1), 16 bytes transaction ID, f64 yieldsAt, the encoded object that it replaced (if any)
//
// Invariant: a lock version never expires and is never a tombstone, so nothing purges it. It does not say
// whether its transaction has committed, so replicas repair it like any other value.

import { float64At, latin1Slice, onlyMalformed, viewOf } from '../../base/bytes.js'
import type { Millis } from '../../base/units.js'
import { findOnly, type Located, ValuePlace } from './encoded-object.js'
import { codecOf } from './mode.js'
import type { Sibling, StoredObject } from './object.js'
import { decodeVerified } from './object-codec.js'
import { latestKind } from './object-layout.js'

export const lockCodec = 3
export const transactionIdBytes = 16

const lockKind = 1
const yieldsAtOffset = 1 + transactionIdBytes
const headerBytes = yieldsAtOffset + 8

export interface LockVersion {
  /** A binary string. */
  readonly transaction: string
  /** The wall clock time from which others may abort the transaction. */
  readonly yieldsAt: Millis
  /** The key's committed version, until the transaction commits. */
  readonly before: StoredObject | undefined
}

export function encodeLock(transaction: string, yieldsAt: Millis, before: Uint8Array | undefined): Buffer {
  const bytes = Buffer.allocUnsafe(headerBytes + (before?.length ?? 0))
  bytes[0] = lockKind
  bytes.write(transaction, 1, 'latin1')
  bytes.writeDoubleLE(yieldsAt, yieldsAtOffset)
  if (before !== undefined) bytes.set(before, headerBytes)
  return bytes
}

function isLockValue(encoding: number, bytes: Uint8Array, start: number, end: number): boolean {
  return codecOf(encoding) === lockCodec && end - start >= headerBytes && bytes[start] === lockKind
}

/** Exact buckets use last-write-wins, so a lock version is the only sibling of its object. */
export function isLocked(object: StoredObject | undefined): boolean {
  const only = object?.siblings[0]
  return only !== undefined && isLockValue(only.encoding, only.value, 0, only.value.length)
}

export function lockIn(object: StoredObject | undefined): LockVersion | undefined {
  if (object === undefined || !isLocked(object)) return undefined
  const { value } = object.siblings[0] as Sibling
  const bytes = viewOf(value, 0, value.length)
  return {
    transaction: latin1Slice(bytes, 1, yieldsAtOffset),
    yieldsAt: float64At(bytes, yieldsAtOffset),
    before: bytes.length === headerBytes ? undefined : decodeVerified(bytes.subarray(headerBytes)),
  }
}

const place = new ValuePlace()

/**
 * If the encoded object is a lock version, returns the location of the object that it replaced, which is
 * empty if there was none.
 */
export function replacedBy(bytes: Uint8Array, start: number, end: number): Located | undefined {
  // This test spares nearly every object the search.
  if (bytes[start + 1] === latestKind && codecOf(bytes[start + 3] as number) !== lockCodec) return undefined
  if (!findOnly(bytes, start, end, place)) return undefined
  if (!isLockValue(place.encoding, bytes, place.start, place.end)) return undefined
  return { bytes, start: place.start + headerBytes, end: place.end }
}

/**
 * Whether a write only locks a key, or unlocks it with the value that it had before. Readers notice neither.
 * `before` is the object that the write replaces.
 */
export function changesOnlyLock(before: Located | undefined, after: Uint8Array): boolean {
  if (replacedBy(after, 0, after.length) !== undefined) return true
  const replaced = before && replacedBy(before.bytes, before.start, before.end)
  if (replaced === undefined) return false
  try {
    return hasSameValue(replaced, after)
  } catch (error) {
    // The replaced copy is corrupt.
    onlyMalformed(error)
    return false
  }
}

function hasSameValue(replaced: Located, after: Uint8Array): boolean {
  const [fresh] = decodeVerified(after).siblings as [Sibling]
  if (replaced.start === replaced.end) return fresh.deleted
  const [old] = decodeVerified(viewOf(replaced.bytes, replaced.start, replaced.end)).siblings as [Sibling]
  if (old.deleted || fresh.deleted) return old.deleted === fresh.deleted
  const isSameKind = codecOf(old.encoding) === codecOf(fresh.encoding) && old.expires === fresh.expires
  return isSameKind && Buffer.compare(old.value, fresh.value) === 0
}
