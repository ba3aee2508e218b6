// The cache calls that a socket client asks the holder to run (relayed-calls.ts), and their encoding.
//
//     call:     u8 kind, u8 flags, the cache and the key as strings, and then the fields of its kind
//     results:  u8 1 if they answer a batch, and for each call: varint number, u8 kind, and its fields
//
// Strings and bytes have a varint length. Both sides number the calls from 1, in the order of the socket.

import { Malformed, type Reader, type Writer } from '../../base/bytes.js'
import type { Millis } from '../../base/units.js'
import type { Lease, LeaseKey } from '../threads/leases.js'

interface KeyCall {
  readonly cache: string
  /** The stored key, with one character per byte. */
  readonly text: string
}

/** The lease that a read takes if its key must be loaded or refreshed. */
export interface LeaseTerms {
  readonly key: LeaseKey
  readonly msMax: Millis
  readonly stallMs: Millis
  /** Replaces `stallMs` if the entry is stale, so that no call will wait for the load. */
  readonly refreshStallMs: Millis
  /** The client's wall clock, which a test may have replaced. */
  readonly wall: Millis
}

export interface ReadCall extends KeyCall {
  readonly type: 'read'
  /** True to read the outcome of the key's last load instead of its entry. */
  readonly isOutcome: boolean
  readonly terms: LeaseTerms | undefined
}

/** Stores the result of a load, if its lease is still valid. */
export interface StoreCall extends KeyCall {
  readonly type: 'store'
  readonly isOutcome: boolean
  readonly lease: Lease
  readonly entry: Uint8Array
  /** False if the load has further steps, such as a write to its tier, and releases the lease itself. */
  readonly releases: boolean
  readonly removesOutcome: boolean
}

export interface ChangeCall extends KeyCall {
  readonly type: 'change'
  /** Empty for a delete. */
  readonly entry: Uint8Array
  /** For a set, false if the client has already learned of the invalidations that precede it. */
  readonly renumbers: boolean
  /** The invalidation slots of the cache and of the namespaces that contain the key. */
  readonly scopeSlots: readonly number[]
  /** For a delete, true if the key is usually missing. */
  readonly isRare: boolean
  /** It is read when the call is sent, because an elastic deadline moves while the call waits. */
  readonly deadline: { readonly endsAt: Millis; readonly timeoutMs: Millis; readonly isElastic: boolean }
}

export type CacheCall = ReadCall | StoreCall | ChangeCall

export type CallResult =
  /** The client must use messages to the nodes instead. */
  | { readonly type: 'declined' }
  /** The holder has not run a read, because the results of its batch are too large. */
  | { readonly type: 'batch-full' }
  /** `entry` is empty if the key has none. With a `lease`, the key has no outcome either. */
  | { readonly type: 'found'; readonly entry: Uint8Array; readonly lease: Lease | undefined }
  /**
   * A delete is `yes` if the key existed. A store is `no` if its lease had ended. `hasGivenUp` marks a change
   * that has ended without its node.
   */
  | { readonly type: 'yes' | 'no'; readonly hasGivenUp?: true }
  /** `failure` is the error as JSON. */
  | { readonly type: 'failed'; readonly failure: Uint8Array }

export const noBytes: Uint8Array = Buffer.alloc(0)
export const declined: CallResult = { type: 'declined' }
export const batchFull: CallResult = { type: 'batch-full' }

const callKinds = ['read', 'store', 'change'] as const
const resultKinds = ['declined', 'found', 'yes', 'no', 'failed', 'batch-full'] as const
/** This bit of a result's kind stands for `hasGivenUp`. */
const givenUpBit = 0x80

export function writeCall(writer: Writer, call: CacheCall): void {
  writer.u8(callKinds.indexOf(call.type))
  writer.u8(flagsOf(call))
  writeText(writer, call.cache)
  writeText(writer, call.text)
  if (call.type === 'read') {
    if (call.terms !== undefined) writeTerms(writer, call.terms)
    return
  }
  writeBytes(writer, call.entry)
  if (call.type === 'store') return writeLease(writer, call.lease)
  writer.f64(call.deadline.endsAt)
  writer.f64(call.deadline.timeoutMs)
  writer.varint(call.scopeSlots.length)
  for (const slot of call.scopeSlots) writer.u32(slot)
}

function flagsOf(call: CacheCall): number {
  if (call.type === 'read') return bits(call.isOutcome, call.terms !== undefined, false)
  if (call.type === 'store') return bits(call.isOutcome, call.releases, call.removesOutcome)
  return bits(call.renumbers, call.isRare, call.deadline.isElastic)
}

function bits(first: boolean, second: boolean, third: boolean): number {
  return (first ? 1 : 0) | (second ? 2 : 0) | (third ? 4 : 0)
}

/** The bytes of the call are views of the reader's. */
export function readCall(reader: Reader): CacheCall {
  const type = callKinds[reader.u8()]
  if (type === undefined) throw new Malformed('unknown cache call')
  const flags = reader.u8()
  const [first, second, third] = [(flags & 1) !== 0, (flags & 2) !== 0, (flags & 4) !== 0]
  const cache = reader.latin1(reader.varint())
  const text = reader.latin1(reader.varint())
  if (type === 'read')
    return { type, cache, text, isOutcome: first, terms: second ? readTerms(reader) : undefined }
  const entry = reader.raw(reader.varint())
  if (type === 'store') {
    const lease = readLease(reader)
    return { type, cache, text, entry, lease, isOutcome: first, releases: second, removesOutcome: third }
  }
  const deadline = { endsAt: reader.f64(), timeoutMs: reader.f64(), isElastic: third }
  const scopeSlots: number[] = []
  for (let left = reader.count(4); left > 0; left--) scopeSlots.push(reader.u32())
  return { type, cache, text, entry, deadline, scopeSlots, renumbers: first, isRare: second }
}

export function writeResult(writer: Writer, result: CallResult): void {
  writer.u8(resultKinds.indexOf(result.type) | ('hasGivenUp' in result ? givenUpBit : 0))
  if (result.type === 'failed') writeBytes(writer, result.failure)
  if (result.type !== 'found') return
  writeBytes(writer, result.entry)
  writer.u8(result.lease === undefined ? 0 : 1)
  if (result.lease !== undefined) writeLease(writer, result.lease)
}

export function readResult(reader: Reader): CallResult {
  const kind = reader.u8()
  const type = resultKinds[kind & ~givenUpBit]
  if (type === undefined) throw new Malformed('unknown result of a cache call')
  if (type === 'failed') return { type, failure: reader.raw(reader.varint()) }
  if (type === 'declined' || type === 'batch-full') return { type }
  if (type !== 'found') return kind & givenUpBit ? { type, hasGivenUp: true } : { type }
  const entry = reader.raw(reader.varint())
  return { type, entry, lease: reader.u8() === 1 ? readLease(reader) : undefined }
}

function writeText(writer: Writer, text: string): void {
  writer.varint(text.length)
  writer.latin1(text)
}

function writeBytes(writer: Writer, bytes: Uint8Array): void {
  writer.varint(bytes.length)
  writer.raw(bytes)
}

function writeLease(writer: Writer, { at, turn }: Lease): void {
  writer.u32(at)
  writer.u32(turn)
}

function readLease(reader: Reader): Lease {
  return { at: reader.u32(), turn: reader.u32(), isOwn: true }
}

function writeTerms(writer: Writer, { key, msMax, stallMs, refreshStallMs, wall }: LeaseTerms): void {
  writer.u32(key.low >>> 0)
  writer.u32(key.high >>> 0)
  writer.f64(msMax)
  writer.f64(stallMs)
  writer.f64(refreshStallMs)
  writer.f64(wall)
}

function readTerms(reader: Reader): LeaseTerms {
  const key = { low: reader.u32(), high: reader.u32() }
  return { key, msMax: reader.f64(), stallMs: reader.f64(), refreshStallMs: reader.f64(), wall: reader.f64() }
}
