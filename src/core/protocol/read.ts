// The messages of a read (Dynamo 4.5). The gateway queries the replicas, responds once r of them have, and
// repairs the stale ones.
//
//     client --get--> gateway --fetch--> replicas
//            <--get-answered | get-failed--  <--fetched | fetch-failed--
//                     gateway --replicate--> stale replicas (read repair)

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Conflicts, StoredObject } from '../versions/object.js'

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
  /**
   * For an exact bucket, its w. The get then goes to the partition's decider (actors/deciders.ts), and r is
   * ignored.
   */
  readonly w?: number
}

export interface GetAnswered {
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

/**
 * Gateway to a replica, or a vnode to its peer during a sync. The response is `fetched` or `fetch-failed`.
 */
export interface Fetch {
  readonly type: 'fetch'
  readonly key: Key
  readonly hash: number
}

export interface Fetched {
  readonly type: 'fetched'
  /** The encoded object; undefined when the replica has none. */
  readonly object: Uint8Array | undefined
  /**
   * False while the replica is catching up. An object that it returns still counts, but a missing object
   * proves nothing.
   */
  readonly complete: boolean
  /**
   * False while the replica may be missing writes that it had logged. Writes that were never logged do not
   * matter to exact buckets.
   */
  readonly intact: boolean
}

export interface FetchFailed {
  readonly type: 'fetch-failed'
  readonly code: ErrorCode
}

/** The gateway's timer for failing requests whose deadline has passed. */
export interface RequestSweepDue {
  readonly type: 'request-sweep-due'
}
