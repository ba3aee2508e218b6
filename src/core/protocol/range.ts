// The messages for range queries. The nodes propose keys from their sorted lists (runtime/indexes), and the
// client then reads those keys.
//
//     client --range--> gateway --fetch-entries--> dispatchers of the nodes
//            <--range-answered | range-failed--    <--entries-fetched | entries-failed--
//
// A narrow listing sends `try-range` instead of `range`.

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Partition } from '../../base/units.js'
import type { Conflicts } from '../versions/object.js'

/** A request for one page of a list. core/indexing/terms.ts defines the entries. */
export interface EntriesQuery {
  /** The prefix of all keys in the bucket. */
  readonly prefix: string
  /** The fields by which the list is sorted. If empty, it is sorted by key. */
  readonly fields: readonly string[]
  /** The inclusive lower bound and the exclusive upper bound. */
  readonly from: string
  readonly to: string
  /** The maximum number of keys in the page, or 0 to request only their count. */
  readonly limit: number
  /** Whether to return the entries in descending order. */
  readonly isReverse: boolean
  readonly n: number
  /** The bucket's mode, which decides whether older siblings count (runtime/key-stats/shadowed-values.ts). */
  readonly conflicts?: Conflicts | undefined
  /** Prefixes of entries that the client expects not to exist. See `areProbesEmpty`. */
  readonly probes?: readonly string[] | undefined
}

/** Client to gateway. The response is `range-answered` or `range-failed`. */
export interface Range extends EntriesQuery {
  readonly type: 'range'
  readonly r: number
  /** Set if the client wants to skip or list the entries without reading their keys. See `isCertain`. */
  readonly isSkipped?: boolean
  /**
   * Set if every node is to be asked, because some node would otherwise not build or keep the list. Later
   * ranges read shared memory, and so ask no node.
   */
  readonly isForAll?: boolean
}

/** What a node does if a listing asks for a key list that does not exist. The listing never waits. */
export type IfMissing = 'build' | 'decline'

/**
 * Client to gateway: a range for a listing, which can scan instead and therefore never waits. If the lists
 * cannot supply all entries at once, `range-answered` has `isCut` set, because that is not a failure.
 */
export interface TryRange extends Omit<Range, 'type'> {
  readonly type: 'try-range'
  readonly ifMissing: IfMissing
}

export interface RangeResponse {
  readonly type: 'range-answered'
  /** The union of the entries of r replicas (key-list.ts). */
  readonly entries: Uint8Array
  /** Whether more entries follow the last one. */
  readonly isCut: boolean
  /** For a `limit` of 0, the number of keys in the range, or -1 if the lists cannot determine it. */
  readonly count: number
  /** For `isSkipped`, whether r replicas vouch for each entry, so that a get would confirm it. */
  readonly isCertain?: boolean
  /** Whether r replicas have no entry under any of the `probes`. If not, there may still be none. */
  readonly areProbesEmpty?: boolean
}

export interface RangeFailed {
  readonly type: 'range-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway to a node's dispatcher. The response is `entries-fetched` or `entries-failed`. */
export interface FetchEntries extends EntriesQuery {
  readonly type: 'fetch-entries'
  /** Set for a `try-range`. */
  readonly ifMissing?: IfMissing
}

export interface EntriesFetched {
  readonly type: 'entries-fetched'
  readonly entries: Uint8Array
  readonly isCut: boolean
  /**
   * For a `limit` of 0, two numbers per slot (core/indexing/counts.ts), which cover the entries whose keys
   * have this node in that slot. If every node holds every key, there is a single slot. It is empty if the
   * list cannot count because some of its keys expire.
   */
  readonly tally: readonly number[]
  /** The node's ring epoch, and the partitions it replicates in that ring but may be missing writes for. */
  readonly epoch: number
  readonly lacking: readonly Partition[]
  /** Set if the list may have keys that a get does not find, although the node is up to date. */
  readonly hasShadowed?: true
  /** Set if the entries in memory show that the list has none under any of the `probes`. */
  readonly areProbesEmpty?: true
}

/** `index-too-large` means that the list does not fit in memory. On any other code, the gateway retries. */
export interface EntriesFailed {
  readonly type: 'entries-failed'
  readonly code: ErrorCode
  /** Set while the node builds the list: its progress, from 0 to 100. */
  readonly percent?: number
}

/** The indexes that nodes maintain whether or not a range asks for them. */
export type DeclaredIndexes = readonly (readonly [bucket: string, fields: readonly string[]])[]
