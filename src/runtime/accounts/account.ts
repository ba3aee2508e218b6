// What a node holds of one bucket in one partition, as sums over its objects. Two replicas with equal sums hold equal live objects.
//
// Invariant: an account counts an object as live if its last value expires after `asOf`, the time of all accounts of the node. So the
// same objects have the same sums at the same time, whatever the order of their changes.

import { crc32 } from 'node:zlib'
import { Reader, Writer } from '../../base/bytes.js'
import type { Incarnation, Millis, Partition } from '../../base/units.js'
import type { Signature } from '../../merkle/tree.js'
import type { RowKey } from '../../storage/store.js'

export const never: Millis = Number.POSITIVE_INFINITY

export class Account {
  /** Keys with a live value. */
  keys = 0
  /** Of these, the keys that expire, and the sum of the times at which they do. */
  expires = 0
  expirySum = 0
  /** Of live objects: their keys and encoded values. */
  bytes = 0
  /** The exclusive or of the signatures of all live objects. */
  high = 0
  low = 0
  /** All objects, tombstones and expired ones included. */
  objects = 0
  /** When the first object expires that is in the store alone, where no hash finds it. */
  knownUntil = never

  /** An object that expires at this time is in the store alone. */
  limit(ends: Millis): void {
    if (ends < this.knownUntil) this.knownUntil = ends
  }

  /** A live object that does not expire replaces another, and is longer by `grown` bytes. */
  replace(grown: number, old: Signature, fresh: Signature): void {
    this.bytes += grown
    this.high ^= old.high ^ fresh.high
    this.low ^= old.low ^ fresh.low
  }

  /** Adds an object (`by` is 1), or removes it (-1). `ends`: when its last value expires. */
  change(by: 1 | -1, ends: Millis, asOf: Millis, bytes: number, signature: Signature): void {
    this.objects += by
    if (ends <= asOf) return
    this.keys += by
    this.bytes += by * bytes
    this.high ^= signature.high
    this.low ^= signature.low
    if (ends === never) return
    this.expires += by
    this.expirySum = this.expires === 0 ? 0 : this.expirySum + by * ends
  }
}

/** The accounts of one bucket. */
export class BucketAccounts {
  /** The bucket's name and NUL, with which all its keys begin. */
  readonly prefix: string
  readonly byPartition: (Account | undefined)[]
  /** All objects of the bucket. */
  objects = 0

  constructor(prefix: string, partitions: number) {
    this.prefix = prefix
    this.byPartition = new Array(partitions)
  }

  at(partition: Partition): Account {
    const known = this.byPartition[partition]
    if (known !== undefined) return known
    const account = new Account()
    this.byPartition[partition] = account
    return account
  }

  drop(partition: Partition): void {
    this.objects -= this.byPartition[partition]?.objects ?? 0
    this.byPartition[partition] = undefined
  }
}

// The accounts of a node as a row of its store, so that the next life need not count. The last batch of an orderly end writes it.
//
// Invariant: the row holds for the batch that wrote it, and for no other. A life that writes anything makes it void, also one of an
// older version, which does not know the row.

export const accountsRow: RowKey = 'm:accounts'

const format = 1

/** The batch that wrote the row, as the meta row names it. */
export interface Batch {
  readonly incarnation: Incarnation
  readonly sequence: number
}

export interface StoredAccounts {
  readonly asOf: Millis
  readonly buckets: readonly BucketAccounts[]
}

/** `expiresFrom`: no key expires earlier. */
export function encodeAccounts(
  { incarnation, sequence }: Batch,
  partitions: number,
  { asOf, buckets }: StoredAccounts,
  expiresFrom: Millis,
): Uint8Array {
  const writer = new Writer()
  writer.u8(format)
  writer.f64(incarnation)
  writer.f64(sequence)
  writer.u32(partitions)
  writer.f64(asOf)
  writer.varint(buckets.length)
  for (const { prefix, byPartition } of buckets) {
    writer.varint(prefix.length)
    writer.latin1(prefix)
    let count = 0
    for (const account of byPartition) if (account !== undefined) count++
    writer.varint(count)
    byPartition.forEach((account, partition) => {
      if (account !== undefined) writeAccount(writer, partition, account, expiresFrom)
    })
  }
  writer.u32(crc32(writer.bytes.subarray(0, writer.length)))
  return writer.copy()
}

function writeAccount(writer: Writer, partition: number, account: Account, expiresFrom: Millis): void {
  const { objects, keys, expires, expirySum, bytes, high, low, knownUntil } = account
  writer.varint(partition)
  writer.varint(objects)
  writer.varint(keys)
  writer.varint(expires)
  writer.f64(expirySum)
  writer.f64(bytes)
  writer.f64(high)
  writer.f64(low)
  writer.f64(expires === 0 ? never : Math.min(knownUntil, expiresFrom))
}

/** Undefined: the row does not hold for this batch, or is damaged. */
export function decodeAccounts(
  row: Uint8Array,
  batch: Batch,
  partitions: number,
): StoredAccounts | undefined {
  const end = row.length - 4
  if (end < 0 || new Reader(row, end).u32() !== crc32(row.subarray(0, end))) return undefined
  const reader = new Reader(row, 0, end)
  if (reader.u8() !== format) return undefined
  if (reader.f64() !== batch.incarnation || reader.f64() !== batch.sequence) return undefined
  if (reader.u32() !== partitions) return undefined
  const asOf = reader.f64()
  const buckets: BucketAccounts[] = []
  for (let left = reader.varint(); left > 0; left--) {
    const bucket = new BucketAccounts(reader.latin1(reader.varint()), partitions)
    const count = reader.varint()
    for (let read = 0; read < count; read++) readAccount(reader, bucket)
    buckets.push(bucket)
  }
  return { asOf, buckets }
}

function readAccount(reader: Reader, bucket: BucketAccounts): void {
  const account = bucket.at(reader.varint())
  account.objects = reader.varint()
  account.keys = reader.varint()
  account.expires = reader.varint()
  account.expirySum = reader.f64()
  account.bytes = reader.f64()
  account.high = reader.f64()
  account.low = reader.f64()
  account.knownUntil = reader.f64()
  bucket.objects += account.objects
}
