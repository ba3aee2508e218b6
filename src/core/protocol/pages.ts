// The messages for reading a partition page by page, for a listing or for a replica that is copying the
// partition. Pages are small, so turns stay short, and no node holds a snapshot between pages.
//
//     client --scan--> gateway --fetch-page--> replicas          vnode --fetch-page--> its peers
//            <--scan-answered | scan-failed--  <--page-fetched | page-failed--
//
// For a listing, one replica reads the page and the others report the sum of their objects. Matching sums
// vouch for the page.

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import type { Conflicts, StoredObject, Timestamp } from '../versions/object.js'

/** What a listing returns for live keys: the keys with their objects, only the keys, or only their number. */
export type PageForm = 'objects' | 'keys' | 'count'

/**
 * The form 'versions' returns every object, even deleted and expired ones, so that pages from several
 * replicas can be merged.
 */
export type ListedForm = PageForm | 'versions'

/** Client to gateway: read one page of a listing. The response is `scan-answered` or `scan-failed`. */
export interface Scan {
  readonly type: 'scan'
  readonly partition: Partition
  /** `bucket + NUL`. */
  readonly prefix: string
  /** The page holds keys greater than this; '' for the first page. */
  readonly after: string
  readonly limit: number
  /** When the listing's first page was requested. The listing includes all objects stored by then. */
  readonly begunAt: Millis
  readonly form: PageForm
  readonly conflicts: Conflicts
  readonly n: number
  readonly r: number
  /**
   * If set, it must be above 0, and the page lists the keys of all objects that have a version with this
   * timestamp or a later one, including deleted and expired objects. Such a page is read at background
   * priority.
   */
  readonly since?: Timestamp | undefined
  /**
   * Set for backups. The page then fails if it may be missing an acknowledged write that another node still
   * stores as a hint.
   */
  readonly isStrict?: true | undefined
  /** Lists the keys that remain in a range where data may be lost, instead of failing with `data-lost`. */
  readonly skipsLost?: true | undefined
}

export interface ScanResponse {
  readonly type: 'scan-answered'
  /** The objects as r replicas hold them. Empty unless the form is 'objects'. */
  readonly rows: readonly { readonly key: Key; readonly object: StoredObject }[]
  /** The live keys, for the form 'keys' (key-list.ts). */
  readonly keys: Uint8Array
  /** The number of live keys, for the forms 'keys' and 'count'. */
  readonly count: number
  /** The `after` of the next page, or undefined at the end of the partition. */
  readonly next: string | undefined
}

export interface ScanFailed {
  readonly type: 'scan-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway or vnode to a replica. The response is `page-fetched` or `page-failed`. */
export interface FetchPage {
  readonly type: 'fetch-page'
  readonly prefix: string
  readonly after: string
  readonly limit: number
  /** The page includes the objects that the replica had stored by this time. */
  readonly begunAt: Millis
  /**
   * Return only objects that have a version with this timestamp or a later one. Client listings pass 0, which
   * returns all objects.
   */
  readonly since: Timestamp
  /** The form 'sum' requests only the sum, without a page. */
  readonly form: ListedForm | 'sum'
  /** The bucket's mode, which decides whether older siblings count (runtime/key-stats/shadowed-values.ts). */
  readonly conflicts?: Conflicts | undefined
  /** The bucket's n, or 0 for a peer that copies all buckets. */
  readonly n: number
  /** The time at which the sum evaluates expiry. */
  readonly asOf: Millis
  /** See `Scan.skipsLost`. */
  readonly skipsLost?: true | undefined
}

/**
 * A summary of a replica's partition, as sums of signatures. Each sum has two words, or none if the replica
 * does not know it.
 */
export interface ReplicaSum {
  /** The sum over the bucket's live objects. */
  readonly live: readonly number[]
  /** The sum over all objects in the partition, including deleted ones and other buckets' objects. */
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
  /** The live keys (key-list.ts) and their number, for the forms 'keys' and 'count'. */
  readonly keys: Uint8Array
  readonly count: number
  /** The sum of the objects that the page was read from. */
  readonly sum: ReplicaSum
  /** The `after` of the next page, or undefined at the end of the partition. */
  readonly next: string | undefined
  /** False while the replica is catching up, when objects may be missing from the page. */
  readonly complete: boolean
}

export interface PageFailed {
  readonly type: 'page-failed'
  readonly code: ErrorCode
}

/**
 * Dispatcher to the actor that requested rows with `turn.partitions.walk`. The envelope's `from` is that same
 * actor.
 */
export interface RowsRead {
  readonly type: 'rows-read'
  readonly rows: readonly WalkedRow[]
  /** The live keys, their count and the replica's sum, as in `page-fetched`. Only in pages for clients. */
  readonly keys?: Uint8Array
  readonly count?: number
  readonly sum?: ReplicaSum
  readonly next: string | undefined
  readonly failed: boolean
}

/** The timer of a vnode that is catching up, for querying the next peer or retrying the current one. */
export interface CatchUpDue {
  readonly type: 'catch-up-due'
}
