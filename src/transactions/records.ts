// Commit records. A transaction has at most one, and the first to be written decides its fate: the owner
// writes `committed` with the new values, and a client that has waited long enough writes `aborted`.
//
//     u8 outcome (1 aborted, 2 committed), then for each write:
//     varint key length, internal key, u8 codec (255 deletes),
//     and for a value: f64 expires, varint length, bytes
//
// Invariants: a record is only ever created, never overwritten. `committed` stays while a key that it writes
// is locked. `aborted` stays for longer than the owner may try to commit.

import { Reader, Writer } from '../base/bytes.js'
import { bucketPrefix } from '../base/internal-key.js'
import type { Key, Millis } from '../base/units.js'
import { type ExactKeys, type Value, valueIn } from './exact-keys.js'
import { recordsBucket } from './ports.js'

/** An owner may commit, and may trust the record that it reads, for this long after its first lock. */
export const commitWindowMs: Millis = 20_000

/** The new value of each key that a transaction changes. Undefined deletes the key. */
export type Writes = ReadonlyMap<Key, Value | undefined>

export interface CommitRecord {
  readonly isCommitted: boolean
  /** Empty for an aborted transaction. */
  readonly writes: Writes
}

export const aborted: CommitRecord = { isCommitted: false, writes: new Map() }

/**
 * The codec under which a record is stored if it makes no bucket larger, so that a node whose memory is full
 * accepts it (actors/vnode/room.ts). Readers ignore the codec.
 */
export const addsNothingEncoding = 1

const abortedTag = 1
const committedTag = 2
const deletion = 255

export function recordKey(transaction: string): Key {
  return (bucketPrefix(recordsBucket) + transaction) as Key
}

export function encodeRecord({ isCommitted, writes }: CommitRecord): Buffer {
  const writer = new Writer(256)
  writer.u8(isCommitted ? committedTag : abortedTag)
  for (const [key, value] of writes) {
    writer.varint(key.length)
    writer.latin1(key)
    writer.u8(value?.encoding ?? deletion)
    if (value === undefined) continue
    writer.f64(value.expires)
    writer.varint(value.bytes.length)
    writer.raw(value.bytes)
  }
  return writer.copy()
}

export function decodeRecord(bytes: Uint8Array): CommitRecord {
  const reader = new Reader(bytes)
  const isCommitted = reader.u8() === committedTag
  const writes = new Map<Key, Value | undefined>()
  while (reader.rest > 0) {
    const key = reader.latin1(reader.varint()) as Key
    const encoding = reader.u8()
    if (encoding === deletion) writes.set(key, undefined)
    else writes.set(key, { encoding, expires: reader.f64(), bytes: reader.raw(reader.varint()) })
  }
  return { isCommitted, writes }
}

export async function readRecord(
  keys: ExactKeys,
  transaction: string,
  deadline: Millis,
): Promise<CommitRecord | undefined> {
  const value = valueIn(await keys.read(recordKey(transaction), deadline))
  return value && decodeRecord(value.bytes)
}

/** Writes the record unless the transaction has one. Returns whether it was written. */
export async function createRecord(
  keys: ExactKeys,
  transaction: string,
  record: CommitRecord,
  deadline: Millis,
  addsData = true,
): Promise<boolean> {
  const value = { encoding: addsData ? 0 : addsNothingEncoding, bytes: encodeRecord(record), expires: 0 }
  return (await keys.write(recordKey(transaction), value, 'absent', undefined, deadline)) !== undefined
}

export async function deleteRecord(keys: ExactKeys, transaction: string, deadline: Millis): Promise<void> {
  await keys.write(recordKey(transaction), undefined, 'none', undefined, deadline)
}
