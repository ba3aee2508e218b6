// Encodes a node's statistics as a row in its store, so that the next incarnation does not have to recount.
// The last batch of a graceful shutdown writes this row.
//
// Invariant: the row is valid only for the batch that wrote it. Any later write invalidates it, even a write
// by an older version of ringspun that does not know the row.

import { Reader, Writer } from '../../base/bytes.js'
import { isSealed, sealed } from '../../base/crc.js'
import type { Incarnation, Millis } from '../../base/units.js'
import type { RowKey } from '../../storage/store.js'
import { BucketStats, never, type PartitionStats, Totals } from './partition-stats.js'

export const keyStatsRow: RowKey = 'm:accounts'

const format = 1

/** Identifies the batch that wrote the row, in the same way as the meta row does. */
export interface BatchId {
  readonly incarnation: Incarnation
  readonly sequence: number
}

export interface StoredKeyStats {
  readonly asOf: Millis
  readonly buckets: readonly BucketStats[]
}

/** `expiresFrom` is a lower bound on the expiry times of all keys. */
export function encodeKeyStats(
  { incarnation, sequence }: BatchId,
  partitions: number,
  { asOf, buckets }: StoredKeyStats,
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
    for (const stats of byPartition) if (stats !== undefined) count++
    writer.varint(count)
    byPartition.forEach((stats, partition) => {
      if (stats === undefined) return
      writer.varint(partition)
      writeStats(writer, stats, expiresFrom)
    })
  }
  return sealed(writer)
}

function writeStats(writer: Writer, stats: PartitionStats, expiresFrom: Millis): void {
  const { objects, keys, expires, expirySum, high, low, knownUntil } = stats
  writer.varint(objects)
  writer.varint(keys)
  writer.varint(expires)
  writer.f64(expirySum)
  // This field is unused.
  writer.f64(0)
  writer.f64(high)
  writer.f64(low)
  writer.f64(expires === 0 ? never : Math.min(knownUntil, expiresFrom))
}

/** Returns undefined if the row was written by a different batch, or is corrupt. */
export function decodeKeyStats(
  row: Uint8Array,
  batch: BatchId,
  partitions: number,
): StoredKeyStats | undefined {
  const reader = readerOf(row)
  if (reader === undefined) return undefined
  if (reader.f64() !== batch.incarnation || reader.f64() !== batch.sequence) return undefined
  if (reader.u32() !== partitions) return undefined
  const asOf = reader.f64()
  const buckets: BucketStats[] = []
  for (let left = reader.varint(); left > 0; left--) {
    const bucket = new BucketStats(reader.latin1(reader.varint()), partitions)
    const count = reader.varint()
    for (let read = 0; read < count; read++)
      bucket.objects += readStats(reader, bucket.at(reader.varint())).objects
    buckets.push(bucket)
  }
  return { asOf, buckets }
}

function readStats(reader: Reader, stats: PartitionStats): PartitionStats {
  stats.objects = reader.varint()
  stats.keys = reader.varint()
  stats.expires = reader.varint()
  stats.expirySum = reader.f64()
  reader.f64()
  stats.high = reader.f64()
  stats.low = reader.f64()
  stats.knownUntil = reader.f64()
  return stats
}

const totalsWriter = new Writer(128)

export function encodeTotals(totals: Totals): Uint8Array {
  const writer = totalsWriter
  writer.reset()
  writer.u8(format)
  writeStats(writer, totals, never)
  writer.u32(totals.allHigh >>> 0)
  writer.u32(totals.allLow >>> 0)
  return sealed(writer)
}

/** Returns undefined if the row is corrupt or has an unknown format. */
export function decodeTotals(row: Uint8Array): Totals | undefined {
  const reader = readerOf(row)
  if (reader === undefined) return undefined
  const totals = new Totals()
  readStats(reader, totals)
  totals.allHigh = reader.u32()
  totals.allLow = reader.u32()
  return totals
}

/** Returns a reader positioned after the format byte, or undefined if the checksum or format is wrong. */
function readerOf(row: Uint8Array): Reader | undefined {
  const end = row.length - 4
  if (end < 1 || !isSealed(row)) return undefined
  const reader = new Reader(row, 0, end)
  return reader.u8() === format ? reader : undefined
}
