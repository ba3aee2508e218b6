// The encoding of the keys in a page of a listing. Each key is written as its length followed by its bytes,
// without the bucket prefix.

import { latin1Slice, Malformed, viewOf, Writer } from '../../base/bytes.js'
import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Millis, Partition } from '../../base/units.js'
import type { Conflicts } from '../versions/object.js'

/** For keys shorter than this, a loop copies faster than a native call. */
const shortKey = 24

/** Appends the key that lies in `bytes` from `start` to `end`. */
export function appendKey(writer: Writer, bytes: Buffer, start: number, end: number): void {
  const length = end - start
  writer.varint(length)
  writer.reserve(length)
  const { bytes: target, length: at } = writer
  if (length < shortKey) for (let i = 0; i < length; i++) target[at + i] = bytes[start + i] as number
  else bytes.copy(target, at, start, end)
  writer.length = at + length
}

/** Encodes a list of keys given as binary strings. */
export function listOf(keys: readonly string[]): Buffer {
  const writer = new Writer()
  for (const key of keys) {
    writer.varint(key.length)
    writer.latin1(key)
  }
  return writer.copy()
}

/**
 * The maximum size of an ArrayBuffer shared by several keys. An application that holds on to one key retains
 * no more than this.
 */
const sharedBytesMax = 4096

/** Decodes the keys into Buffers that do not refer to `list`. */
export function keysIn(list: Uint8Array): Buffer[] {
  const keys: Buffer[] = []
  for (let start = 0; start < list.length; ) {
    const end = endOfGroup(list, start)
    const group = new Uint8Array(list.subarray(start, end))
    for (let at = 0; at < group.length; ) {
      const key = findKey(group, at)
      keys.push(viewOf(group, key.start, key.end))
      at = key.end
    }
    start = end
  }
  return keys
}

/** Decodes the keys as binary strings. */
export function textsIn(list: Uint8Array): string[] {
  const bytes = viewOf(list, 0, list.length)
  const texts: string[] = []
  for (let at = 0; at < list.length; ) {
    const { start, end } = findKey(list, at)
    texts.push(latin1Slice(bytes, start, end))
    at = end
  }
  return texts
}

/** Returns the end of a group of whole keys that fit in `sharedBytesMax`, or of a single longer key. */
function endOfGroup(list: Uint8Array, start: number): number {
  let end = findKey(list, start).end
  while (end < list.length) {
    const next = findKey(list, end).end
    if (next - start > sharedBytesMax) break
    end = next
  }
  return end
}

const found = { start: 0, end: 0 }

/** Returns the start and end of the key at `at`. The result is valid until the next call. */
function findKey(list: Uint8Array, at: number): { readonly start: number; readonly end: number } {
  let length = 0
  let start = at
  for (let shift = 0; ; shift += 7) {
    const byte = list[start++]
    if (byte === undefined || shift > 21) throw new Malformed('incomplete key list')
    length |= (byte & 0x7f) << shift
    if (byte < 0x80) break
  }
  found.start = start
  found.end = start + length
  if (found.end > list.length) throw new Malformed('incomplete key list')
  return found
}

// The messages for counting a bucket without reading it. Each node reports its accounts, the per-partition
// key statistics of runtime/accounts. A partition's count is the one on which r replicas agree.
//
//     client --tally--> gateway --fetch-accounts--> dispatchers of the nodes
//            <--tally-answered | tally-failed--     <--accounts-fetched | accounts-failed--

/**
 * Client to gateway: count a bucket's live keys in these partitions. The response is `tally-answered` or
 * `tally-failed`.
 */
export interface Tally {
  readonly type: 'tally'
  /** The bucket's mode, which decides whether older siblings count (runtime/accounts/shadowed-values.ts). */
  readonly conflicts?: Conflicts | undefined
  /** The prefix of all keys in the bucket. */
  readonly prefix: string
  /** In ascending order. */
  readonly partitions: readonly Partition[]
  readonly n: number
  readonly r: number
}

export interface TallyAnswered {
  readonly type: 'tally-answered'
  readonly keys: number
  /** How many of the keys have an expiry, and the sum of their expiry times. */
  readonly expires: number
  readonly expirySum: number
  /** The partitions that have keys. */
  readonly live: readonly Partition[]
  /** The partitions that were not counted, because fewer than r replicas agree. */
  readonly unknown: readonly Partition[]
}

export interface TallyFailed {
  readonly type: 'tally-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway to a node's dispatcher. The response is `accounts-fetched` or `accounts-failed`. */
export interface FetchAccounts {
  readonly type: 'fetch-accounts'
  readonly conflicts?: Tally['conflicts']
  readonly prefix: string
  /** The partitions that the node replicates, as ascending runs. Each run is a start and an exclusive end. */
  readonly runs: readonly number[]
  /** The bucket's replica count. A node reports no statistics for a partition that others have taken over. */
  readonly n: number
  /**
   * Keys that expire after this time count as live. All nodes get the same time, so that equal replicas
   * report equal counts.
   */
  readonly asOf: Millis
}

/**
 * The number of fields per account in `AccountsFetched`: the partition, its keys, its expiring keys, the sum
 * of their expiry times, and two signature words.
 */
export const accountNumbers = 6
/** The key count reported for a partition that the node does not fully serve or has not counted. */
export const unknownKeys = -1

export interface AccountsFetched {
  readonly type: 'accounts-fetched'
  /**
   * `accountNumbers` 64-bit floats for each partition with live keys or `unknownKeys`, in ascending order.
   * They are sent as raw bytes, because a process's first counts would otherwise spend most of their time
   * packing individual numbers.
   */
  readonly accounts: Uint8Array
}

export interface AccountsFailed {
  readonly type: 'accounts-failed'
  readonly code: ErrorCode
}
