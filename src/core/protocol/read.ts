// The messages of a read (Dynamo 4.5). The gateway queries the replicas, responds once r of them have, and
// repairs the stale ones.
//
//     client --get--> gateway --fetch--> replicas
//            <--get-answered | get-failed--  <--fetched | fetch-failed--
//                     gateway --replicate--> stale replicas (read repair)

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Conflicts, StoredObject, Timestamp } from '../versions/object.js'

/** Client to gateway. The response is `get-answered` or `get-failed`. */
export interface Get {
  readonly type: 'get'
  readonly key: Key
  readonly hash: number
  readonly conflicts: Conflicts
  readonly n: number
  readonly r: number
  /** How many primaries must respond. With 0, hints count as well. `0 <= pr <= r <= n`. */
  readonly pr: number
  /** An exact bucket's w. The get then goes to the partition's decider (actors/deciders.ts) and ignores r. */
  readonly w?: number
}

export interface GetResponse {
  readonly type: 'get-answered'
  /** The merge of all responses, or undefined if no replica has the key. */
  readonly object: StoredObject | undefined
  /** The replica that responded first, which is the best coordinator for a subsequent put (Dynamo 4.5, 5). */
  readonly fastest: NodeId
}

export interface GetFailed {
  readonly type: 'get-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway to replica, or vnode to peer during a sync. The response is `fetched` or `fetch-failed`. */
export interface Fetch {
  readonly type: 'fetch'
  readonly key: Key
  readonly hash: number
  /** The n of the get, or 0 in a sync. The source of a transfer may have another successor for each n. */
  readonly n: number
}

export interface Fetched {
  readonly type: 'fetched'
  /** The encoded object; undefined when the replica has none. */
  readonly object: Uint8Array | undefined
  /** False while the replica catches up. A returned object still counts, but a missing one proves nothing. */
  readonly complete: boolean
  /**
   * False while the replica may be missing writes that it had logged. Every acknowledged write of an
   * exact bucket was logged.
   */
  readonly intact: boolean
  /** Set if the replica has no object, and the key lies in a range whose replicas were all corrupt. */
  readonly mayBeLost?: true | undefined
  /** True if the replica had to read its store. */
  readonly wasCold: boolean
}

export interface FetchFailed {
  readonly type: 'fetch-failed'
  readonly code: ErrorCode
}

/**
 * Decider to all primaries, for an exact get on full disks (actors/vnode/unwritable-get.ts). The response is
 * `logged-fetched` or `fetch-failed`.
 */
export interface FetchLogged {
  readonly type: 'fetch-logged'
  readonly key: Key
  readonly hash: number
  readonly n: number
  /** The epoch of the decider's ring. */
  readonly epoch: number
}

export interface LoggedFetched {
  readonly type: 'logged-fetched'
  /** The encoded object that the primary has logged or pinned last, or undefined if there is none. */
  readonly logged: Uint8Array | undefined
  /** The timestamp of its current object, which may exist only in memory, or 0 if there is none. */
  readonly latest: Timestamp
  /** As in `fetched`. */
  readonly intact: boolean
}

/** Decider to all primaries: store this version, even on a full disk. There is no response. */
export interface Pin {
  readonly type: 'pin'
  readonly key: Key
  readonly hash: number
  readonly object: Uint8Array
}

/** The gateway's timer for failing requests whose deadline has passed. */
export interface RequestSweepDue {
  readonly type: 'request-sweep-due'
}
