// Answers to the requests of this vnode. An answer finds its pending request by its number, and the type of that request says
// what the answer does. An answer without one is late: its request has ended, and it is ignored.
//
// A relayed request takes any answer: it goes back to the requester as it is.

import type { Envelope } from '../../protocol/envelope.js'
import type { PageFetched, RowsRead } from '../../protocol/pages.js'
import type { Fetched, FetchFailed } from '../../protocol/read.js'
import type { ListingRead, Synced } from '../../protocol/sync.js'
import type { Replicated, ReplicateFailed } from '../../protocol/write.js'
import type { Turn } from '../actor.js'
import { endWalk } from './catch-up.js'
import { versionRefused, versionStored } from './coordinate.js'
import { answerPage } from './fetch.js'
import { answerRelayed, forwardAnswered } from './handoff/giver.js'
import { leftoverAnswered, returnPage } from './handoff/leftovers.js'
import { clearPage, reportProgress } from './handoff/receiver.js'
import { peerSynced, retryPeer, rowRefused, rowStored, storePage } from './peer-walk.js'
import type { VnodeState } from './state.js'
import {
  objectFetched,
  objectNotFetched,
  objectRefused,
  objectStored,
  ownListingRead,
} from './sync/compare-listings.js'
import { answerListing } from './sync/run.js'

export function replicated(state: VnodeState, envelope: Envelope, message: Replicated, turn: Turn): void {
  const { request } = envelope
  const pending = state.pending.get(request)
  switch (pending?.type) {
    case 'put':
      return versionStored(state, envelope, pending, message, turn)
    case 'peer-walk':
      rowStored(state, pending.walk, turn)
      return endWalk(state, pending.walk, turn)
    case 'sync-object':
      return objectStored(state, request, pending, turn)
    case 'leftover':
      return leftoverAnswered(state, request, pending, true, turn)
    case 'forwarded-write':
      return forwardAnswered(state, request, pending, true, turn)
    case 'relayed':
      return answerRelayed(state, pending, envelope, turn)
  }
}

export function replicateFailed(
  state: VnodeState,
  envelope: Envelope,
  message: ReplicateFailed,
  turn: Turn,
): void {
  const { request } = envelope
  const pending = state.pending.get(request)
  switch (pending?.type) {
    case 'put':
      return versionRefused(state, envelope, pending, message, turn)
    case 'peer-walk':
      rowRefused(state, pending.walk, message.code, turn)
      return endWalk(state, pending.walk, turn)
    case 'sync-object':
      return objectRefused(state, request, message.code, turn)
    case 'leftover':
      return leftoverAnswered(state, request, pending, false, turn)
    case 'forwarded-write':
      return forwardAnswered(state, request, pending, false, turn)
    case 'relayed':
      return answerRelayed(state, pending, envelope, turn)
  }
}

export function fetched(state: VnodeState, envelope: Envelope, message: Fetched, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  switch (pending?.type) {
    case 'sync-object':
      return objectFetched(state, envelope, pending, message, turn)
    case 'relayed':
      return answerRelayed(state, pending, envelope, turn)
  }
}

export function fetchFailed(state: VnodeState, envelope: Envelope, message: FetchFailed, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  switch (pending?.type) {
    case 'sync-object':
      return objectNotFetched(state, envelope.request, pending, message, turn)
    case 'relayed':
      return answerRelayed(state, pending, envelope, turn)
  }
}

export function pageFetched(state: VnodeState, envelope: Envelope, message: PageFetched, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  switch (pending?.type) {
    case 'peer-walk':
      storePage(state, envelope, pending.walk, message, turn)
      reportProgress(state, turn)
      return endWalk(state, pending.walk, turn)
    case 'relayed':
      return answerRelayed(state, pending, envelope, turn)
  }
}

export function pageFailed(state: VnodeState, envelope: Envelope, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  switch (pending?.type) {
    case 'peer-walk':
      return retryPeer(state, pending.walk, turn)
    case 'relayed':
      return answerRelayed(state, pending, envelope, turn)
  }
}

/** The end of a sync that this vnode asked itself for. */
export function synced(state: VnodeState, envelope: Envelope, message: Synced, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'peer-walk') return
  peerSynced(state, pending.walk, message, turn)
  endWalk(state, pending.walk, turn)
}

export function rowsRead(state: VnodeState, envelope: Envelope, message: RowsRead, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  state.pending.delete(envelope.request)
  switch (pending?.type) {
    case 'page':
      return answerPage(state, pending.envelope, message, turn)
    case 'leftover-page':
      return returnPage(state, pending.run, message, turn)
    case 'cleared-page':
      return clearPage(state, pending.walk, message, turn)
  }
}

export function listingRead(state: VnodeState, envelope: Envelope, message: ListingRead, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  state.pending.delete(envelope.request)
  switch (pending?.type) {
    case 'listing':
      return answerListing(pending.envelope, message, turn)
    case 'own-listing':
      return ownListingRead(state, pending.run, message, turn)
  }
}
