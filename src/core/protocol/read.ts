// A read, Dynamo 4.5: the gateway asks the replicas, answers when r of them have, and repairs those that lack something.
//
//   client --get--> gateway --fetch--> replicas
//          <--get-answered | get-failed--  <--fetched | fetch-failed--
//                   gateway --replicate--> stale replicas (read repair)

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Conflicts, StoredObject } from '../versions/object.js'

/** Client to gateway. Answered by `get-answered` or `get-failed`. */
export interface Get {
  readonly type: 'get'
  readonly key: Key
  readonly hash: number
  readonly conflicts: Conflicts
  readonly n: number
  readonly r: number
  /** How many primaries must have answered; 0: hints count as well. `0 <= pr <= r <= n`. */
  readonly pr: number
  /** Set for an exact bucket, to its w: the decider of the partition answers (actors/deciders.ts), and r does not matter. */
  readonly w?: number
}

export interface GetAnswered {
  readonly type: 'get-answered'
  /** All answers, merged; undefined when no replica has the key. */
  readonly object: StoredObject | undefined
  /** The replica that answered first: the best coordinator for a put that follows (Dynamo 4.5, 5). */
  readonly fastest: NodeId
}

export interface GetFailed {
  readonly type: 'get-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** Gateway to a replica; a vnode to its peer during a sync. Answered by `fetched` or `fetch-failed`. */
export interface Fetch {
  readonly type: 'fetch'
  readonly key: Key
  readonly hash: number
}

export interface Fetched {
  readonly type: 'fetched'
  /** The encoded object; undefined when the replica has none. */
  readonly object: Uint8Array | undefined
  /** False while the replica catches up: an object counts, a missing one proves nothing. */
  readonly complete: boolean
  /** False while it may lack writes that it had logged. What was never logged does not matter to exact buckets. */
  readonly intact: boolean
}

export interface FetchFailed {
  readonly type: 'fetch-failed'
  readonly code: ErrorCode
}

/** Timer of a gateway: end the requests whose deadline has passed. */
export interface RequestSweepDue {
  readonly type: 'request-sweep-due'
}
