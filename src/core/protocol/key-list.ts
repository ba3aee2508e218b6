// The keys of a listing's page as bytes: of each key its length and its bytes, without the prefix of the bucket.

import { latin1Slice, Malformed, viewOf, Writer } from '../../base/bytes.js'
import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Millis, Partition } from '../../base/units.js'

/** Shorter keys are copied faster by a loop than by a native call. */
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

/** A list of keys that are binary strings. */
export function listOf(keys: readonly string[]): Buffer {
  const writer = new Writer()
  for (const key of keys) {
    writer.varint(key.length)
    writer.latin1(key)
  }
  return writer.copy()
}

/** Bytes of keys that share an ArrayBuffer: an application that keeps one key keeps no more. */
const sharedBytesMax = 4096

/** The keys, as Buffers of their own. */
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

/** The keys as binary strings. */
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

/** Whole keys of `sharedBytesMax` together, or one that is longer. */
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

/** Where the key at `at` begins and ends. The result is valid until the next call. */
function findKey(list: Uint8Array, at: number): { readonly start: number; readonly end: number } {
  let length = 0
  let start = at
  for (let shift = 0; ; shift += 7) {
    const byte = list[start++]
    if (byte === undefined || shift > 21) throw new Malformed('a list of keys is cut off')
    length |= (byte & 0x7f) << shift
    if (byte < 0x80) break
  }
  found.start = start
  found.end = start + length
  if (found.end > list.length) throw new Malformed('a list of keys is cut off')
  return found
}

// Counting a bucket without reading it: each node tells its accounts (runtime/accounts), and where r replicas tell the same, that is the
// count.
//
//   client --tally--> gateway --fetch-accounts--> hosts of the nodes
//          <--tally-answered | tally-failed--     <--accounts-fetched | accounts-failed--

/** Client to gateway: count the live keys of a bucket in these partitions. Answered by `tally-answered` or `tally-failed`. */
export interface Tally {
  readonly type: 'tally'
  /** With which all keys of the bucket begin. */
  readonly prefix: string
  /** In ascending order. */
  readonly partitions: readonly Partition[]
  readonly n: number
  readonly r: number
}

export interface TallyAnswered {
  readonly type: 'tally-answered'
  readonly keys: number
  /** How many of them expire, and the sum of the times at which they do. */
  readonly expires: number
  readonly expirySum: number
  /** Partitions with keys. */
  readonly live: readonly Partition[]
  /** Partitions that are not counted: fewer than r replicas agree. */
  readonly unknown: readonly Partition[]
}

export interface TallyFailed {
  readonly type: 'tally-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway to the host of a node. Answered by `accounts-fetched` or `accounts-failed`. */
export interface FetchAccounts {
  readonly type: 'fetch-accounts'
  readonly prefix: string
  /** The partitions of which the node is a replica, as runs in ascending order: the first of each run, and the one behind its last. */
  readonly runs: readonly number[]
  /** The copies of the bucket: a node tells nothing of a partition that others have taken over. */
  readonly n: number
  /** Keys that expire later are live. All nodes are asked for the same time, so that equal replicas tell the same. */
  readonly asOf: Millis
}

/** The numbers of one account in `AccountsFetched`: partition, keys, expires, sum of expiry times, two words of signatures. */
export const accountNumbers = 6
/** In place of the keys of a partition that the node does not serve in full, or has not counted. */
export const unknownKeys = -1

export interface AccountsFetched {
  readonly type: 'accounts-fetched'
  /**
   * `accountNumbers` 64-bit floats for each partition with live keys or with `unknownKeys`, in ascending order. As bytes, because the
   * first counts of a process would spend most of their time on packing single numbers.
   */
  readonly accounts: Uint8Array
}

export interface AccountsFailed {
  readonly type: 'accounts-failed'
  readonly code: ErrorCode
}
