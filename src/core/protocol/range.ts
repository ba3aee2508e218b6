// Ranges: the nodes propose keys from their sorted lists (runtime/lists), and the client reads them.
//
//   client --range--> gateway --fetch-entries--> hosts of the nodes
//          <--range-answered | range-failed--    <--entries-fetched | entries-failed--

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Partition } from '../../base/units.js'

/** One page of a list. Entries are as in core/indexing/terms.ts. */
export interface EntriesWanted {
  /** With which all keys of the bucket begin. */
  readonly prefix: string
  /** By which the list is sorted; none: by key. */
  readonly fields: readonly string[]
  /** The first entry, and the one behind the last. */
  readonly from: string
  readonly to: string
  /** Entries of the page; 0: only their number. */
  readonly limit: number
  /** The greatest entries first. */
  readonly isReverse: boolean
  readonly n: number
}

/** Client to gateway. Answered by `range-answered` or `range-failed`. */
export interface Range extends EntriesWanted {
  readonly type: 'range'
  readonly r: number
}

export interface RangeAnswered {
  readonly type: 'range-answered'
  /** Each entry that one of r replicas has (key-list.ts). */
  readonly entries: Uint8Array
  /** Further entries follow behind the last one. */
  readonly isCut: boolean
  /** For a `limit` of 0: how many keys the range has, or -1 when the lists cannot tell. */
  readonly count: number
}

export interface RangeFailed {
  readonly type: 'range-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway to the host of a node. Answered by `entries-fetched` or `entries-failed`. */
export interface FetchEntries extends EntriesWanted {
  readonly type: 'fetch-entries'
}

export interface EntriesFetched {
  readonly type: 'entries-fetched'
  readonly entries: Uint8Array
  readonly isCut: boolean
  /**
   * For a `limit` of 0: two numbers for each slot (core/indexing/tally.ts), of the entries whose keys have the node in this slot. One slot for
   * all where each node has a copy of each key. None: the list does not know, because some of its keys expire.
   */
  readonly tally: readonly number[]
  /** The epoch of the node's ring, and the partitions of which it is a replica there and may lack writes. */
  readonly epoch: number
  readonly lacking: readonly Partition[]
}

/** `index-too-large` means that the list does not fit into memory. After any other code, the gateway retries. */
export interface EntriesFailed {
  readonly type: 'entries-failed'
  readonly code: ErrorCode
  /** Set while the node builds the list: its progress, from 0 to 100. */
  readonly percent?: number
}

/** The indexes that nodes maintain whether or not a range asks for them. */
export type DeclaredIndexes = readonly (readonly [bucket: string, fields: readonly string[]])[]
