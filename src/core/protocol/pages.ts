// Reading a partition page by page: for a listing, and for a replica that copies a partition. Pages are small, so no turn
// gets long, and no node holds a snapshot between two pages.
//
//   client --scan--> gateway --fetch-page--> replicas          vnode --fetch-page--> its peers
//          <--scan-answered | scan-failed--  <--page-fetched | page-failed--
//
// For a listing one replica reads the page, and others tell the sum of what they hold: equal sums vouch for the page.

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import type { Conflicts, StoredObject, Timestamp } from '../versions/object.js'

/** What a listing tells of live keys: the objects too, only the keys, or only their number. */
export type PageForm = 'objects' | 'keys' | 'count'

/** 'versions': every object, also a deleted or expired one, so that pages of several replicas can be merged. */
export type ListedForm = PageForm | 'versions'

/** Client to gateway: one page of a listing. Answered by `scan-answered` or `scan-failed`. */
export interface Scan {
  readonly type: 'scan'
  readonly partition: Partition
  /** `bucket + NUL`. */
  readonly prefix: string
  /** The page holds keys greater than this; '' for the first page. */
  readonly after: string
  readonly limit: number
  /** When the first page of the listing was asked for: objects stored by then are in it. */
  readonly begunAt: Millis
  readonly form: PageForm
  readonly conflicts: Conflicts
  readonly n: number
  readonly r: number
  /**
   * Set for the keys of all objects with a version of this stamp or later, also deleted and expired ones; above 0. Such a page is read
   * when other requests leave time.
   */
  readonly since?: Timestamp | undefined
  /** Set for a backup: the page fails when it may lack an acknowledged write, because another node still keeps that as a hint. */
  readonly isStrict?: true | undefined
}

export interface ScanAnswered {
  readonly type: 'scan-answered'
  /** As r replicas hold them; none for the other forms. */
  readonly rows: readonly { readonly key: Key; readonly object: StoredObject }[]
  /** The live keys, for the form 'keys' (key-list.ts). */
  readonly keys: Uint8Array
  /** The number of live keys, for the forms 'keys' and 'count'. */
  readonly count: number
  /** `after` of the next page; undefined at the end of the partition. */
  readonly next: string | undefined
}

export interface ScanFailed {
  readonly type: 'scan-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway or vnode to a replica. Answered by `page-fetched` or `page-failed`. */
export interface FetchPage {
  readonly type: 'fetch-page'
  readonly prefix: string
  readonly after: string
  readonly limit: number
  /** Objects that the replica had stored by then are in the page. */
  readonly begunAt: Millis
  /** Only objects with a version of this stamp or later; 0 for all, which is what listings of clients ask for. */
  readonly since: Timestamp
  /** 'sum': no page, only the sum. */
  readonly form: ListedForm | 'sum'
  /** For the sum: the n of the bucket, and the time as of which objects have expired or not. */
  readonly n: number
  readonly asOf: Millis
}

/** What a replica holds of a partition, as sums of signatures: two words each, none where the replica does not know the sum. */
export interface ReplicaSum {
  /** Of the bucket's live objects. */
  readonly live: readonly number[]
  /** Of all objects of the partition, deleted ones and those of other buckets included. */
  readonly all: readonly number[]
}

export const unknownSum: ReplicaSum = { live: [], all: [] }

export interface WalkedRow {
  readonly key: Key
  readonly object: Uint8Array
}

export interface PageFetched {
  readonly type: 'page-fetched'
  readonly rows: readonly WalkedRow[]
  /** As in `scan-answered`. */
  readonly keys: Uint8Array
  readonly count: number
  /** The sum of the objects that the page was read from. */
  readonly sum: ReplicaSum
  /** `after` of the next page; undefined at the end of the partition. */
  readonly next: string | undefined
  /** False while the replica catches up: objects may be missing from the page. */
  readonly complete: boolean
}

export interface PageFailed {
  readonly type: 'page-failed'
  readonly code: ErrorCode
}

/** Host to the actor that asked it for rows (`turn.walk`). `from` of the envelope is the actor itself. */
export interface RowsRead {
  readonly type: 'rows-read'
  readonly rows: readonly WalkedRow[]
  /** As in `page-fetched`; left out of pages that are not for clients. */
  readonly keys?: Uint8Array
  readonly count?: number
  readonly sum?: ReplicaSum
  readonly next: string | undefined
  readonly failed: boolean
}

/** Timer of a vnode that catches up: ask the next peer, or the same one again. */
export interface CatchUpDue {
  readonly type: 'catch-up-due'
}
