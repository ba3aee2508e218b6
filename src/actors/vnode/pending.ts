// A vnode's table of pending requests, keyed by request ID. responses.ts dispatches the responses to them.
//
// Requests of which at most one can be pending have no entry. Their ID is kept in the state of the sync,
// transfer or role that awaits the response.

import type { NumberMap } from '../../base/number-map.js'
import type { Key, Millis, NodeId, RequestId } from '../../base/units.js'
import type { Signature } from '../../core/merkle/signature.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { FetchPage } from '../../core/protocol/pages.js'
import type { FetchListing } from '../../core/protocol/sync.js'
import type { Level, Put, PutFailed, PutResponse } from '../../core/protocol/write.js'
import type { WriteTally } from '../../core/quorum/tally.js'
import type { Context, Dot, StoredObject, Timestamp } from '../../core/versions/object.js'
import { nextRequest } from '../actor.js'
import type { Sweep, Transfer } from './handoff/state.js'
import type { PeerWalk } from './peer-walk-state.js'
import type { ActiveSync, SyncObject } from './sync/state.js'

/**
 * A put that this vnode coordinates. It ends when all slots are filled or lost, or at its deadline. Slots are
 * indexes of `list`, and bits of the tally.
 */
export interface PendingPut {
  readonly type: 'put'
  readonly envelope: Envelope
  /** The preference list when the put started: the primaries, followed by the possible fallbacks. */
  readonly list: readonly NodeId[]
  readonly tally: WriteTally
  /** The nodes that were asked to store the version, in order. The last one for a slot fills it. */
  readonly asked: Asked[]
  /** A bitmask of the slots whose nodes must write through to the log. */
  writers: number
  readonly begunAt: Millis
  /** Whether the put may still go around a stalled log (stalled-logs.ts). */
  mayHedge: boolean
  /** A bitmask of the slots whose fallbacks were told that the put needs the hint for its quorum. */
  hintsRetried: number
  /** The slots of an exact put whose hints are stored only once its outcome is known. */
  hintsDeferred: number
  /** The slots of paused primaries, which get a fallback only once a majority has the version. */
  heldSlots: number
  /** Whether fallbacks may make up the quorum, as they may once a primary has failed or refused. */
  isSloppy: boolean
  /** The new version, and the deadline for messages that carry it. */
  readonly encoded: Uint8Array
  readonly transitDeadline: Millis
  readonly level: Level
  /** This field and the next three go into the response. */
  readonly context: Context
  existed: boolean
  readonly previous: Uint8Array | undefined
  readonly result: Uint8Array | undefined
  /** A replica's tombstone with a greater timestamp shows that another delete came first (existed.ts). */
  readonly rivalsAbove: Timestamp
  /** The timestamp of the latest version that the coordinator had before the put, or 0. */
  readonly knownUntil: Timestamp
  /** The response, if the put writes no new version and is answered from the stored one. */
  readonly response: PutResponse | PutFailed | undefined
  /** Other requests whose responses depend on the same version. */
  readonly followers: { readonly envelope: Envelope; readonly response: PutResponse | PutFailed }[]
  /** The start of the term in which the put was decided (term.ts), or 0 for a put without a decider. */
  readonly term: Timestamp
  /** The dot of the version that a decided put found, if there was one. */
  readonly parent: Dot | undefined
  hasResponded: boolean
}

export interface Asked {
  /** Set to 0 if the node was asked again, and so has a later entry in the list. */
  node: NodeId
  readonly slot: number
  /** The node's start count when it was asked. If it has restarted since, it has lost the request. */
  readonly startCount: number
  /** What the node has acknowledged. A durable copy counts toward `dw`. */
  copy: 'none' | 'stored' | 'durable'
}

/** A walk's request to its current peer. The rows of a page are stored under the same request ID. */
interface PendingWalk {
  readonly type: 'peer-walk'
  readonly walk: PeerWalk
}

/** A leftover sent to a replica. Its signature later shows whether it is still the stored version. */
export interface PendingLeftover extends Signature {
  readonly type: 'leftover'
  readonly sweep: Sweep
  readonly n: number
  readonly key: Key
  readonly hash: number
}

/** A write that the source of a transfer has forwarded to the receiver. */
export interface ForwardedWrite {
  readonly type: 'forwarded-write'
  readonly transfer: Transfer
}

/** A request relayed to the node that has taken over. Any response is passed back to the requester. */
export interface RelayedRequest {
  readonly type: 'relayed'
  readonly envelope: Envelope
  /** The deadline of the relayed request. */
  readonly until: Millis
}

/** A page of rows that the dispatcher is reading, in order to serve `fetch-page` or to find leftovers. */
type PendingRows = PendingPage | { readonly type: 'leftover-page'; readonly sweep: Sweep }

export interface PendingPage {
  readonly type: 'page'
  readonly envelope: Envelope<FetchPage>
  /** Whether the replica was complete when the read began. The page may lack what has arrived since. */
  readonly wasComplete: boolean
}

/** A listing that the dispatcher is reading, either to serve `fetch-listing` or for this vnode's own sync. */
type PendingListing =
  | { readonly type: 'listing'; readonly envelope: Envelope<FetchListing> }
  | { readonly type: 'own-listing'; readonly sync: ActiveSync }

/** One primary's `logged-fetched`, decoded. */
interface LoggedCopy {
  readonly logged: StoredObject | undefined
  readonly latest: Timestamp
  readonly intact: boolean
}

/** The exact gets of one key that wait for all primaries, because of full disks (unwritable-get.ts). */
export interface UnwritableGet {
  readonly type: 'unwritable-get'
  /** The first of the gets, and the envelopes of all of them. */
  readonly message: Put
  readonly waiting: Envelope[]
  readonly primaries: readonly NodeId[]
  readonly responses: Map<NodeId, LoggedCopy>
  /** The start of the term in which the primaries were queried. */
  readonly term: Timestamp
  readonly askedAt: Millis
}

export type Pending =
  | UnwritableGet
  | PendingPut
  | PendingWalk
  | SyncObject
  | PendingLeftover
  | ForwardedWrite
  | RelayedRequest
  | PendingRows
  | PendingListing

/** Adds a request to the table and returns its ID. */
export function addPending(
  state: { lastRequest: RequestId; readonly pending: NumberMap<Pending> },
  pending: Pending,
): RequestId {
  const request = nextRequest(state)
  state.pending.set(request, pending)
  return request
}
