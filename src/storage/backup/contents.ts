// The contents of backup frames (frames.ts): the head, the buckets, and objects in their stored encoding.
//
// Invariant: an object's checksum is seeded with the hash of its key. Objects and contexts are therefore
// valid only in a cluster that uses the hash function and the seed from the head.

import { Malformed, onlyMalformed, Reader, Writer } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { HashSeed } from '../../core/ring/hash.js'
import type { RingHash } from '../../core/ring/ring.js'
import { type Frame, invalidBackup, jsonOf } from './frames.js'

export interface BackupHead {
  /** The version of ringspun that wrote the backup. */
  readonly by: string
  /** The backup contains every write that was acknowledged before this time (ISO 8601). */
  readonly begun: string
  /** An estimate of the number of keys that follow. */
  readonly keys: number
  readonly hash: RingHash
  readonly seed: HashSeed
  /** The cluster's nodes, partitions, memory and bucket defaults. */
  readonly options: Readonly<Record<string, unknown>>
  /** The number of nodes with which the cluster was created, if it has grown or shrunk since. */
  readonly nodesAtFirst?: number
}

export interface BackupBucket {
  readonly name: string
  /** The properties that were set explicitly. The cluster's defaults apply to the others. */
  readonly properties: Readonly<Record<string, unknown>>
}

const isUint32 = (part: unknown): boolean => typeof part === 'number' && part >>> 0 === part

export function headOf(frame: Frame): BackupHead {
  const head = jsonOf(frame) as unknown as BackupHead
  const { hash, seed, options, begun, nodesAtFirst = 1 } = head
  const isSeed = Array.isArray(seed) && seed.length === 2 && seed.every(isUint32)
  const isHash = hash === 'halfsip' || hash === 'md5'
  const isCount = Number.isInteger(nodesAtFirst) && nodesAtFirst >= 1 && nodesAtFirst <= limits.nodesMax
  const hasOptions = typeof options === 'object' && options !== null
  if (isSeed && isHash && isCount && hasOptions && typeof begun === 'string') return head
  throw invalidBackup('has a head that this version of ringspun cannot read')
}

export function bucketOf(frame: Frame): BackupBucket {
  const { name, properties } = jsonOf(frame)
  if (typeof name === 'string' && typeof properties === 'object' && properties !== null)
    return { name, properties: properties as BackupBucket['properties'] }
  throw invalidBackup('has a bucket that this version of ringspun cannot read')
}

/** The target size of a frame before compression. */
const frameBytes = 512 * 1024

/** Collects the objects of a frame. */
export class Rows {
  private readonly writer = new Writer(frameBytes)
  count = 0

  /** `key` is the user's key as a binary string. */
  add(key: string, object: Uint8Array): void {
    const { writer } = this
    writer.varint(key.length)
    writer.latin1(key)
    writer.varint(object.length)
    writer.raw(object)
    this.count++
  }

  get isFull(): boolean {
    return this.writer.length >= frameBytes
  }

  /** Returns the rows that were added since the last call. */
  take(): Buffer {
    const bytes = this.writer.copy()
    this.writer.shrink(frameBytes)
    this.count = 0
    return bytes
  }
}

export interface BackupRow {
  readonly key: string
  readonly object: Buffer
}

/** Yields the rows of a decompressed frame one at a time, because a small file can hold millions of them. */
export function* rowsIn(bytes: Uint8Array): Generator<BackupRow> {
  for (const reader = new Reader(bytes); reader.rest > 0;) yield readRow(reader)
}

function readRow(reader: Reader): BackupRow {
  try {
    const keyBytes = reader.varint()
    if (keyBytes > limits.keyBytesMax) throw new Malformed('a key is too long')
    return { key: reader.latin1(keyBytes), object: reader.raw(reader.varint()) }
  } catch (error) {
    onlyMalformed(error)
    throw invalidBackup('has unreadable objects')
  }
}
