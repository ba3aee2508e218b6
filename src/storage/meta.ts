// The meta row of a node's store, written with every batch. The next life reads from it which life wrote last, how many batches there
// were, and from when on writes may be missing (recovery.ts).

import { crc32 } from 'node:zlib'
import { Malformed, Reader, Writer } from '../base/bytes.js'
import type { Incarnation, Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import type { RowKey } from './store.js'

export interface Meta {
  readonly incarnation: Incarnation
  /** Batches committed so far, in all lives. */
  readonly sequence: number
  /** Everything received before this wall clock time was in the store. */
  readonly storedUntil: Millis
  /** The next life gives only later stamps: the latest wall clock time seen, or the latest stamp written. */
  readonly stampFloor: Timestamp
  /** `stampFloor` covers the wall clock only: an older version wrote the row. */
  readonly isClockOnly?: true
  /** The node was closed in order, with nothing unflushed. */
  readonly clean: boolean
  /** Set while the node catches up: it may lack writes from this stamp on. */
  readonly lacksSince: Timestamp | undefined
  /** By node number: the last batch that each other node has reported as fsynced. */
  readonly peers: readonly number[]
}

/** Sorts before every object. */
export const metaRow: RowKey = 'm:node'

/** The history of members that this node knows (core/membership/history.ts). */
export const membershipRow: RowKey = 'm:membership'

/** Format 1 differs in `isClockOnly` alone, and is read as well. */
const format = 2
const writer = new Writer(64)

export function encodeMeta(meta: Meta): Uint8Array {
  writer.reset()
  writer.u8(format)
  writer.u8(meta.clean ? 1 : 0)
  writer.f64(meta.incarnation)
  writer.f64(meta.sequence)
  writer.f64(meta.storedUntil)
  writer.f64(meta.stampFloor)
  writer.f64(meta.lacksSince ?? -1)
  writer.varint(meta.peers.length)
  for (let node = 0; node < meta.peers.length; node++) writer.varint(meta.peers[node] ?? 0)
  writer.u32(crc32(writer.bytes.subarray(0, writer.length)))
  return writer.copy()
}

/** Throws `Malformed` if the bytes are damaged. */
export function decodeMeta(bytes: Uint8Array): Meta {
  const reader = new Reader(bytes)
  const found = reader.u8()
  if (found !== format && found !== 1) throw new Malformed('unknown format of the meta row')
  const clean = reader.u8() === 1
  const incarnation = reader.f64()
  const sequence = reader.f64()
  const storedUntil = reader.f64()
  const stampFloor = reader.f64()
  const lacksSince = reader.f64()
  const peers: number[] = []
  const count = reader.varint()
  if (count > reader.rest) throw new Malformed('meta row cut off')
  for (let node = 0; node < count; node++) peers.push(reader.varint())
  const body = bytes.subarray(0, bytes.length - 4)
  if (reader.u32() !== crc32(body) || reader.rest !== 0) throw new Malformed('damaged meta row')
  const meta = { incarnation, sequence, storedUntil, stampFloor, clean, peers }
  return {
    ...meta,
    lacksSince: lacksSince < 0 ? undefined : lacksSince,
    ...(found === 1 && { isClockOnly: true }),
  }
}
