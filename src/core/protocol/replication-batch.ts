// A replication batch carries the copies that one turn sends to one node, and one response acknowledges them.
// Dispatchers pack and unpack batches (runtime/batches/), so actors still send `replicate` and receive
// `replicated`.
//
//     a copy:              u16 partition, u32 request, u32 hash, varint length, key, varint length, object
//     an acknowledgement:  u16 partition, u32 request, `replicated` (replicated-codec.ts)
//
// The copies of a batch come either from the gateway, which then is the sender of the batch, or each from the
// vnode of its partition. In that case the sender is the dispatcher.
//
// Invariant: a batch means exactly the same as the envelopes that `splitBatch` returns.

import { Reader, Writer } from '../../base/bytes.js'
import type { ErrorCode } from '../../base/errors.js'
import type { Key, Partition, RequestId } from '../../base/units.js'
import { type Address, vnodeAddress } from './address.js'
import { levels, readReplicated, writeReplicated } from './replicated-codec.js'
import { Copy, type Level, type Replicate, type Replicated, type ReplicateFailed } from './write.js'

/** The recipient is a dispatcher. It may also respond to some of the copies one by one. */
export interface ReplicationBatch {
  readonly type: 'replicate-run'
  /** The level of each copy. They are sent separately, so that all replicas can get the same `copies`. */
  readonly levels: Uint8Array
  readonly copies: Uint8Array
}

export interface ReplicationBatchStored {
  readonly type: 'run-stored'
  /** The level of all acknowledgements. */
  readonly level: Level
  readonly acknowledgements: Uint8Array
}

/** The copies that these acknowledgements name were refused, or did not become durable. */
export interface ReplicationBatchFailed {
  readonly type: 'run-failed'
  readonly code: ErrorCode
  readonly acknowledgements: Uint8Array
}

/** A part of a batch or of its response. */
export type VisitPart<M> = (partition: Partition, request: RequestId, message: M) => void

export function writeCopy(
  writer: Writer,
  partition: Partition,
  request: RequestId,
  { key, hash, object }: Replicate,
): void {
  writer.u16(partition)
  writer.u32(request)
  writer.u32(hash)
  writer.varint(key.length)
  writer.latin1(key)
  writer.varint(object.length)
  writer.raw(object)
}

export function eachCopy(batch: ReplicationBatch, visit: VisitPart<Copy>): void {
  const reader = new Reader(batch.copies)
  for (let at = 0; at < batch.levels.length; at++) {
    const partition = reader.u16()
    const request = reader.u32()
    const hash = reader.u32()
    const key = reader.latin1(reader.varint()) as Key
    const level = levels[batch.levels[at] as number] as Level
    visit(partition, request, new Copy(key, hash, reader.raw(reader.varint()), level))
  }
}

/** Fills `hashes` with those of the batch's keys. */
export function readHashes(batch: ReplicationBatch, hashes: Uint32Array): void {
  const reader = new Reader(batch.copies)
  for (let at = 0; at < batch.levels.length; at++) {
    reader.skip(6)
    hashes[at] = reader.u32()
    reader.skip(reader.varint())
    reader.skip(reader.varint())
  }
}

export function writeAcknowledgement(
  writer: Writer,
  partition: Partition,
  request: RequestId,
  message: Replicated,
): void {
  writer.u16(partition)
  writer.u32(request)
  writeReplicated(writer, message)
}

export function eachResponse(
  batch: ReplicationBatchStored | ReplicationBatchFailed,
  visit: VisitPart<Replicated | ReplicateFailed>,
): void {
  const failure =
    batch.type === 'run-failed' ? ({ type: 'replicate-failed', code: batch.code } as const) : undefined
  for (const reader = new Reader(batch.acknowledgements); reader.rest > 0;) {
    const partition = reader.u16()
    const request = reader.u32()
    const stored = readReplicated(reader)
    visit(partition, request, failure ?? stored)
  }
}

export function refusalOfBatch(code: ErrorCode, batch: ReplicationBatch): ReplicationBatchFailed {
  const writer = new Writer()
  eachCopy(batch, (partition, request, { level }) =>
    writeAcknowledgement(writer, partition, request, { type: 'replicated', level }),
  )
  return { type: 'run-failed', code, acknowledgements: writer.copy() }
}

/** Returns the actor for which the sender or the recipient of a batch stands. */
export function actorAt(end: Address, partition: Partition): Address {
  return end.kind === 'gateway' ? end : vnodeAddress(end.node, partition)
}
