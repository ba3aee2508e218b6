// The pending requests of a vnode, by number. answers.ts says what an answer to each of them does.
//
// Requests of which one at most can be open have no entry: their number is in the state of the sync, the transfer or the role that
// waits for the answer.

import type { NumberMap } from '../../base/number-map.js'
import type { Key, Millis, NodeId, RequestId } from '../../base/units.js'
import type { Signature } from '../../core/merkle/tree.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { FetchPage } from '../../core/protocol/pages.js'
import type { FetchListing } from '../../core/protocol/sync.js'
import type { Level, PutAnswered, PutFailed } from '../../core/protocol/write.js'
import type { WriteTally } from '../../core/quorum/tally.js'
import type { Context, Timestamp } from '../../core/versions/object.js'
import { nextRequest } from '../actor.js'
import type { PageWalk } from '../page-walk.js'
import type { LeftoverRun, Transfer } from './handoff/state.js'
import type { PeerWalk } from './peer-walk-state.js'
import type { SyncObject, SyncRun } from './sync/state.js'

/**
 * A put that this vnode coordinates. It ends when all slots are filled or lost, or at its deadline. Slots are indexes of `list`, and
 * bits of the tally.
 */
export interface PendingPut {
  readonly type: 'put'
  readonly envelope: Envelope
  /** The preference list when the put began: the primaries, then the nodes that can be fallbacks. */
  readonly list: readonly NodeId[]
  readonly tally: WriteTally
  /** The nodes that were asked to store the version, in order. The last one for a slot fills it. */
  readonly asked: Asked[]
  /** Slots, as bits, whose node is to write through. */
  writers: number
  /** Slots, as bits, whose fallback was told that the put needs the hint for its quorum. */
  insisted: number
  /** The new version, and until when it may travel. */
  readonly encoded: Uint8Array
  readonly travelEnd: Millis
  readonly level: Level
  /** For the answer. */
  readonly context: Context
  readonly existed: boolean
  readonly previous: Uint8Array | undefined
  readonly result: Uint8Array | undefined
  /** Set when the put writes no new version: the answer that rests on the stored one. */
  readonly answer: PutAnswered | PutFailed | undefined
  /** Requests whose answers rest on the same version. */
  readonly followers: { readonly envelope: Envelope; readonly answer: PutAnswered | PutFailed }[]
  /** Of the term in which the put was decided (term.ts); 0 for a put without a decider. */
  readonly term: Timestamp
  answered: boolean
}

export interface Asked {
  /** 0: the node was asked again, and stands further back. */
  node: NodeId
  readonly slot: number
  /** The life in which the node was asked. In a later life it has lost the request. */
  readonly generation: number
}

/** A walk's request to its current peer. The rows of a page are stored under the same number. */
interface PendingWalk {
  readonly type: 'peer-walk'
  readonly walk: PeerWalk
}

/** A leftover that was sent to a replica. Its signature tells later whether it is still the stored version. */
export interface PendingLeftover extends Signature {
  readonly type: 'leftover'
  readonly run: LeftoverRun
  readonly key: Key
  readonly hash: number
}

/** A write that the giver of a transfer sent to the receiver too. */
export interface ForwardedWrite {
  readonly type: 'forwarded-write'
  readonly transfer: Transfer
}

/** A request that was sent on to the node that has taken over. Any answer to it goes back to the requester. */
export interface RelayedRequest {
  readonly type: 'relayed'
  readonly envelope: Envelope
  /** The deadline of the relayed request. */
  readonly until: Millis
}

/** A page of rows that the host reads: to answer `fetch-page`, to return leftovers, or to delete them. */
type PendingRows =
  | { readonly type: 'page'; readonly envelope: Envelope<FetchPage> }
  | { readonly type: 'leftover-page'; readonly run: LeftoverRun }
  | { readonly type: 'cleared-page'; readonly walk: PageWalk }

/** A listing that the host reads: to answer `fetch-listing`, or for a sync of this vnode. */
type PendingListing =
  | { readonly type: 'listing'; readonly envelope: Envelope<FetchListing> }
  | { readonly type: 'own-listing'; readonly run: SyncRun }

export type Pending =
  | PendingPut
  | PendingWalk
  | SyncObject
  | PendingLeftover
  | ForwardedWrite
  | RelayedRequest
  | PendingRows
  | PendingListing

/** Enters a request into the table; answers its number. */
export function addPending(
  state: { lastRequest: RequestId; readonly pending: NumberMap<Pending> },
  pending: Pending,
): RequestId {
  const request = nextRequest(state)
  state.pending.set(request, pending)
  return request
}
