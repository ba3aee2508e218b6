// Anti-entropy, Dynamo 4.7: a vnode compares its objects with those of a peer by hash trees, and repairs what differs. Equal
// replicas exchange their roots and nothing else.
//
//   anti-entropy | gateway --sync--> vnode <--synced--
//   vnode --fetch-hashes--> peer --hashes-fetched-->       level by level, below the nodes that differ
//   vnode --fetch-listing--> peer --listing-fetched-->     recent keys in the leaves that differ, then all
//   vnode --fetch--> peer --fetched-->                     objects that the peer alone has, or has in another version
//   vnode --replicate--> peer                              objects that the peer lacks
//
//   client --audit--> gateway --sync--> vnode of the partition's first replica, once for each of its peers

import type { ErrorCode } from '../../base/errors.js'
import type { Key, NodeId, Partition } from '../../base/units.js'

/** Anti-entropy, a gateway, or the vnode itself while it catches up, to a vnode. Answered by `synced`. */
export interface Sync {
  readonly type: 'sync'
  readonly peer: NodeId
  /** False: only report what differs. */
  readonly repairs: boolean
  /** Read every object, verify its checksum and compare its signature, whatever the trees say. */
  readonly deep: boolean
  /** The comparison is repeated anyway: skip what was written a moment ago. */
  readonly isRoutine: boolean
  /** Only objects with at least so many copies; 0: those that both nodes hold by their positions in the preference list. */
  readonly copiesMin: number
}

export interface SyncReport {
  /** Messages in both directions, without those that carry objects. */
  readonly messages: number
  /** Keys whose signatures were compared one by one. */
  readonly listed: number
  readonly differing: number
  /** Objects that came from the peer. */
  readonly pulled: number
  /** Objects that went to the peer. */
  readonly pushed: number
  /** Of both. */
  readonly bytes: number
  /** Objects with a wrong checksum, on either side; 0 unless `deep`. */
  readonly damaged: number
  /** Objects that the peer could not read. */
  readonly unread: number
  /** Leaves of the tree that were not the sum of their objects, and are now. */
  readonly corrected: number
  /** Some of the keys that differ. */
  readonly keys: readonly Key[]
}

export interface Synced {
  readonly type: 'synced'
  readonly peer: NodeId
  readonly report: SyncReport
  /** Set when the comparison did not reach its end. */
  readonly failure: ErrorCode | undefined
}

/** Vnode to its peer: the hashes of the children of these tree nodes. Answered by `hashes-fetched` or `comparison-failed`. */
export interface FetchHashes {
  readonly type: 'fetch-hashes'
  /** Of the tree over objects with at least so many copies. */
  readonly copiesMin: number
  /** Of the children: 0 is the root, which has no parent. */
  readonly level: number
  readonly parents: readonly number[]
}

export interface HashesFetched {
  readonly type: 'hashes-fetched'
  readonly level: number
  readonly parents: readonly number[]
  /** Two words a hash, for each parent in order. */
  readonly hashes: readonly number[]
}

/** Vnode to its peer: a page of the keys in these leaves. Answered by `listing-fetched` or `comparison-failed`. */
export interface FetchListing {
  readonly type: 'fetch-listing'
  readonly copiesMin: number
  /** Empty: all leaves. */
  readonly leaves: readonly number[]
  readonly after: string
  readonly deep: boolean
  /** If set, the peer lists only these keys and those that it has itself written recently in the leaves. */
  readonly keys?: readonly Key[]
}

/** A page of keys in key order, or named keys. A named key without an object has the signature 0 and 0. */
export interface Listing {
  readonly keys: readonly Key[]
  /** The number of copies of each object. */
  readonly copies: readonly number[]
  /** Two words a key. */
  readonly signatures: readonly number[]
  /** Indexes of keys whose object fails its checksum; empty unless `deep`. */
  readonly damaged: readonly number[]
  /** `after` of the next page; undefined at the end of the partition. */
  readonly next: string | undefined
  /** Only with named keys: the hash of each requested leaf without the listed keys, two words each. */
  readonly remainders?: readonly number[]
}

export interface ListingFetched extends Listing {
  readonly type: 'listing-fetched'
}

/** Host to the vnode that asked it for a listing (`turn.list`). `from` of the envelope is the vnode itself. */
export interface ListingRead extends Listing {
  readonly type: 'listing-read'
  readonly failed: boolean
}

/** The peer's answer when it can give neither hashes nor a listing. The comparison ends. */
export interface ComparisonFailed {
  readonly type: 'comparison-failed'
  readonly code: ErrorCode
}

/** Timer of a comparing vnode: compare again what differed a moment ago, or give up a peer that is silent. */
export interface SyncDue {
  readonly type: 'sync-due'
}

/** Vnode to itself, so that the object is in memory: send it to the peer, unless the peer has this very version. */
export interface PushObject {
  readonly type: 'push-object'
  readonly key: Key
  readonly hash: number
  /** Signature of the peer's object; 0 and 0 when it has none. */
  readonly high: number
  readonly low: number
}

/** Client to gateway: compare all replicas of a partition. Answered by `audit-answered` or `audit-failed`. */
export interface Audit {
  readonly type: 'audit'
  readonly partition: Partition
  readonly n: number
  /** False: only report what differs. */
  readonly repairs: boolean
  readonly deep: boolean
}

export interface AuditAnswered {
  readonly type: 'audit-answered'
  readonly report: SyncReport
  /** Replicas that were down or did not answer. */
  readonly missing: readonly NodeId[]
}

export interface AuditFailed {
  readonly type: 'audit-failed'
  readonly code: ErrorCode
}

/** Timer of anti-entropy: compare the next pair of replicas. */
export interface AntiEntropyDue {
  readonly type: 'anti-entropy-due'
}

/**
 * Coordinator, gateway or hinted handoff to anti-entropy: `owner` missed a write for which there is no hint. Its replicas are
 * compared first. No answer.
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

/** Keys that a report names. */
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
