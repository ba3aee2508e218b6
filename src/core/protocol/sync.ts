// The anti-entropy messages (Dynamo 4.7). A vnode compares its objects with a peer's using hash trees, and
// repairs the differences. Equal replicas exchange only their roots.
//
//     anti-entropy | gateway --sync--> vnode <--synced--
//     vnode --fetch-hashes--> peer --hashes-fetched-->     level by level, below the tree nodes that differ
//     vnode --fetch-listing--> peer --listing-fetched-->   recent keys in the leaves that differ, then all
//     vnode --fetch--> peer --fetched-->                   objects that are missing or different locally
//     vnode --replicate--> peer                            objects that the peer is missing
//
//     client --audit--> gateway --sync--> vnode of the partition's first replica, once for each of its peers

import type { ErrorCode } from '../../base/errors.js'
import type { Key, NodeId, Partition } from '../../base/units.js'

/** Sent to a vnode by anti-entropy, a gateway, or itself while it catches up. The response is `synced`. */
export interface Sync {
  readonly type: 'sync'
  readonly peer: NodeId
  /** Whether to repair the differences, or only report them. */
  readonly repairs: boolean
  /** Whether to read every object, verify its checksum and compare its signature, whatever the trees say. */
  readonly deep: boolean
  /** Whether this comparison will be repeated anyway, so that it can skip very recent writes. */
  readonly isRoutine: boolean
  /**
   * Compare only objects with at least this replica count. With 0, compare the objects that both nodes should
   * hold, given their positions in the preference list.
   */
  readonly replicasMin: number
}

export interface SyncReport {
  /** The number of messages in both directions, excluding those that carry objects. */
  readonly messages: number
  /** The number of keys whose signatures were compared individually. */
  readonly listed: number
  readonly differing: number
  /** The number of objects fetched from the peer. */
  readonly pulled: number
  /** The number of objects sent to the peer. */
  readonly pushed: number
  /** The total size of the pulled and pushed objects. */
  readonly bytes: number
  /** The number of objects with a bad checksum on either side. Always 0 unless the sync is `deep`. */
  readonly damaged: number
  /** The number of objects that the peer could not read. */
  readonly unread: number
  /** The number of tree leaves that did not match the sum of their objects and were corrected. */
  readonly corrected: number
  /** Some of the keys that differ. */
  readonly keys: readonly Key[]
}

export interface Synced {
  readonly type: 'synced'
  readonly peer: NodeId
  readonly report: SyncReport
  /** Set if the comparison did not finish. */
  readonly failure: ErrorCode | undefined
}

/**
 * Vnode to its peer: return the hashes of the children of these tree nodes. The response is `hashes-fetched`
 * or `comparison-failed`.
 */
export interface FetchHashes {
  readonly type: 'fetch-hashes'
  /** Selects the tree over the objects with at least this replica count. */
  readonly replicasMin: number
  /** The level of the children. Level 0 is the root, which has no parent. */
  readonly level: number
  readonly parents: readonly number[]
}

export interface HashesFetched {
  readonly type: 'hashes-fetched'
  readonly level: number
  readonly parents: readonly number[]
  /** The children's hashes, two words each, in the order of the parents. */
  readonly hashes: readonly number[]
}

/**
 * Vnode to its peer: list a page of the keys in these leaves. The response is `listing-fetched` or
 * `comparison-failed`.
 */
export interface FetchListing {
  readonly type: 'fetch-listing'
  readonly replicasMin: number
  /** The leaves to list. An empty array means all leaves. */
  readonly leaves: readonly number[]
  readonly after: string
  readonly deep: boolean
  /** If set, the peer lists only these keys and those that it has itself written recently in the leaves. */
  readonly keys?: readonly Key[]
}

/**
 * Either a page of keys in key order, or specifically requested keys. A requested key without an object has
 * the signature (0, 0).
 */
export interface Listing {
  readonly keys: readonly Key[]
  /** The replica count of each object. */
  readonly copies: readonly number[]
  /** Two words per key. */
  readonly signatures: readonly number[]
  /** The indexes of the keys whose objects have bad checksums. Always empty unless the sync is `deep`. */
  readonly damaged: readonly number[]
  /** The `after` of the next page, or undefined at the end of the partition. */
  readonly next: string | undefined
  /** Each requested leaf's two-word hash without the listed keys. Only if specific keys were requested. */
  readonly remainders?: readonly number[]
}

export interface ListingFetched extends Listing {
  readonly type: 'listing-fetched'
}

/**
 * Dispatcher to the vnode that requested a listing with `turn.partitions.list`. The envelope's `from` is that
 * vnode.
 */
export interface ListingRead extends Listing {
  readonly type: 'listing-read'
  readonly failed: boolean
}

/** The peer's response if it cannot supply the hashes or the listing. It ends the sync. */
export interface ComparisonFailed {
  readonly type: 'comparison-failed'
  readonly code: ErrorCode
}

/** The timer of a syncing vnode, for comparing again after a pause or giving up on an unresponsive peer. */
export interface SyncDue {
  readonly type: 'sync-due'
}

/**
 * Send an object to the peer, unless the peer has exactly this version. A vnode sends this to itself so that
 * the object gets loaded into memory.
 */
export interface PushObject {
  readonly type: 'push-object'
  readonly key: Key
  readonly hash: number
  /** The signature of the peer's object, or (0, 0) if it has none. */
  readonly high: number
  readonly low: number
}

/** Client to gateway: compare a partition's replicas. The response is `audit-answered` or `audit-failed`. */
export interface Audit {
  readonly type: 'audit'
  readonly partition: Partition
  readonly n: number
  /** Whether to repair the differences, or only report them. */
  readonly repairs: boolean
  readonly deep: boolean
}

export interface AuditResponse {
  readonly type: 'audit-answered'
  readonly report: SyncReport
  /** The replicas that were down or did not respond. */
  readonly missing: readonly NodeId[]
}

export interface AuditFailed {
  readonly type: 'audit-failed'
  readonly code: ErrorCode
}

/** Anti-entropy's timer for comparing the next pair of replicas. */
export interface AntiEntropyDue {
  readonly type: 'anti-entropy-due'
}

/**
 * Coordinator, gateway or hinted handoff to anti-entropy: `owner` missed a write for which there is no hint,
 * so its replicas should be compared first. There is no response.
 */
export interface WritesMissed {
  readonly type: 'writes-missed'
  readonly owner: NodeId
}

export const emptyReport: SyncReport = {
  messages: 0,
  listed: 0,
  differing: 0,
  pulled: 0,
  pushed: 0,
  bytes: 0,
  damaged: 0,
  unread: 0,
  corrected: 0,
  keys: [],
}

/** The maximum number of keys named in a report. */
const keysMax = 20

export function addReports(a: SyncReport, b: SyncReport): SyncReport {
  return {
    messages: a.messages + b.messages,
    listed: a.listed + b.listed,
    differing: a.differing + b.differing,
    pulled: a.pulled + b.pulled,
    pushed: a.pushed + b.pushed,
    bytes: a.bytes + b.bytes,
    damaged: a.damaged + b.damaged,
    unread: a.unread + b.unread,
    corrected: a.corrected + b.corrected,
    keys: [...a.keys, ...b.keys].slice(0, keysMax),
  }
}
