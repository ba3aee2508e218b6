// The messages for counting a bucket without reading it. Each node reports the key statistics of its
// partitions, from runtime/key-stats. A partition's count is the one on which r replicas agree.
//
//     client --tally--> gateway --fetch-accounts--> dispatchers of the nodes
//            <--tally-answered | tally-failed--     <--accounts-fetched | accounts-failed--

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Millis, Partition } from '../../base/units.js'
import type { Conflicts } from '../versions/object.js'

/** Client to gateway: count a bucket's live keys. The response is `tally-answered` or `tally-failed`. */
export interface CountRequest {
  readonly type: 'tally'
  /** The bucket's mode, which decides whether older siblings count (runtime/key-stats/shadowed-values.ts). */
  readonly conflicts?: Conflicts | undefined
  /** The prefix of all keys in the bucket. */
  readonly prefix: string
  /** The partitions to count, in ascending order. */
  readonly partitions: readonly Partition[]
  readonly n: number
  readonly r: number
}

export interface CountResponse {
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

export interface CountFailed {
  readonly type: 'tally-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway to a node's dispatcher. The response is `accounts-fetched` or `accounts-failed`. */
export interface FetchKeyStats {
  readonly type: 'fetch-accounts'
  readonly conflicts?: CountRequest['conflicts']
  readonly prefix: string
  /** The partitions that the node replicates, as ascending ranges, each a start and an exclusive end. */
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
 * The number of fields per partition in `KeyStatsFetched`: the partition, its keys, its expiring keys, the
 * sum of their expiry times, and two signature words.
 */
export const keyStatsFields = 6
/** The key count reported for a partition that the node does not fully serve or has not counted. */
export const unknownKeys = -1

export interface KeyStatsFetched {
  readonly type: 'accounts-fetched'
  /**
   * `keyStatsFields` 64-bit floats for each partition with live keys or `unknownKeys`, in ascending order.
   * They are sent as raw bytes, because a process's first counts would otherwise spend most of their time
   * packing individual numbers.
   */
  readonly accounts: Uint8Array
}

export interface KeyStatsFailed {
  readonly type: 'accounts-failed'
  readonly code: ErrorCode
}
