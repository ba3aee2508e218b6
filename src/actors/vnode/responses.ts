// Dispatches the responses to this vnode's requests. The request ID identifies the pending request, whose
// kind selects the handler. A response without a pending request is late, and is ignored.

import type { Envelope } from '../../core/protocol/envelope.js'
import type { PageFailed, PageFetched, RowsRead } from '../../core/protocol/pages.js'
import type { Fetched, FetchFailed, LoggedFetched } from '../../core/protocol/read.js'
import type { ListingRead, Synced } from '../../core/protocol/sync.js'
import type { Replicated, ReplicateFailed } from '../../core/protocol/write.js'
import type { VnodeTurn } from '../actor.js'
import { noteLateResponse } from './adaptive-timeout.js'
import { endWalk } from './catch-up.js'
import { versionRefused, versionStored } from './coordinate.js'
import { respondWithPage } from './fetch-page.js'
import { leftoverEnded, sweepPage } from './handoff/leftovers.js'
import { reportProgress } from './handoff/receiver.js'
import { forwardEnded, relayResponse } from './handoff/source.js'
import { peerSynced, retryPeer, rowRefused, rowStored, storePage } from './peer-walk.js'
import type { Pending } from './pending.js'
import type { VnodeState } from './state.js'
import {
  objectFetched,
  objectNotFetched,
  objectRefused,
  objectStored,
  ownListingRead,
} from './sync/compare-listings.js'
import { respondWithListing } from './sync/serve-peer.js'
import { abandonUnwritableGet, loggedFetched } from './unwritable-get.js'

type VnodeResponse =
  | LoggedFetched
  | Replicated
  | ReplicateFailed
  | Fetched
  | FetchFailed
  | PageFetched
  | PageFailed
  | Synced
  | RowsRead
  | ListingRead

type Handler<P, A> = (state: VnodeState, envelope: Envelope, pending: P, response: A, turn: VnodeTurn) => void

/** The handlers for the responses that one kind of request accepts. */
type Kind<P> = { readonly [A in VnodeResponse as A['type']]?: Handler<P, A> }

const kinds: { readonly [P in Pending as P['type']]: Kind<P> } = {
  put: { replicated: versionStored, 'replicate-failed': versionRefused },
  'unwritable-get': {
    'logged-fetched': loggedFetched,
    'fetch-failed': (state, { request }, get, _response, turn) =>
      abandonUnwritableGet(state, request, get, turn),
  },
  'peer-walk': {
    'page-fetched'(state, envelope, { walk }, page, turn) {
      storePage(state, envelope, walk, page, turn)
      reportProgress(state, turn)
      endWalk(state, walk, turn)
    },
    'page-failed': (state, _envelope, { walk }, _failure, turn) => retryPeer(state, walk, turn),
    replicated(state, _envelope, { walk }, _response, turn) {
      rowStored(state, walk, turn)
      endWalk(state, walk, turn)
    },
    'replicate-failed'(state, _envelope, { walk }, { code }, turn) {
      rowRefused(state, walk, code, turn)
      endWalk(state, walk, turn)
    },
    // A sync that this vnode requested from itself has finished.
    synced(state, _envelope, { walk }, response, turn) {
      peerSynced(state, walk, response, turn)
      endWalk(state, walk, turn)
    },
  },
  'sync-object': {
    fetched: objectFetched,
    'fetch-failed': objectNotFetched,
    replicated: (state, { request }, own, _response, turn) => objectStored(state, request, own, turn),
    'replicate-failed': (state, { request }, _own, { code }, turn) =>
      objectRefused(state, request, code, turn),
  },
  leftover: { replicated: leftoverEnded, 'replicate-failed': leftoverEnded },
  'forwarded-write': { replicated: forwardEnded, 'replicate-failed': forwardEnded },
  relayed: {
    replicated: relayResponse,
    'replicate-failed': relayResponse,
    fetched: relayResponse,
    'fetch-failed': relayResponse,
    'page-fetched': relayResponse,
    'page-failed': relayResponse,
  },
  page: {
    'rows-read': (state, _envelope, page, rows, turn) => respondWithPage(state, page, rows, turn),
  },
  'leftover-page': {
    'rows-read': (state, _envelope, { sweep }, rows, turn) => sweepPage(state, sweep, rows, turn),
  },
  listing: {
    'listing-read': (_state, _envelope, { envelope }, read, turn) => respondWithListing(envelope, read, turn),
  },
  'own-listing': {
    'listing-read': (state, _envelope, { sync }, read, turn) => ownListingRead(state, sync, read, turn),
  },
}

export function dispatchResponse(
  state: VnodeState,
  envelope: Envelope,
  response: VnodeResponse,
  turn: VnodeTurn,
): void {
  const pending = state.pending.get(envelope.request)
  if (pending === undefined) return noteLateResponse(state.readTimeout, envelope.request, turn.now)
  const { type } = response
  // The dispatcher responds to each read exactly once. Other requests are closed by their handlers.
  if (type === 'rows-read' || type === 'listing-read') state.pending.delete(envelope.request)
  const handler = kinds[pending.type][type] as Handler<Pending, VnodeResponse> | undefined
  handler?.(state, envelope, pending, response, turn)
}
