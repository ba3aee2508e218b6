// The steps that all parts of a sync share: asking the peer, listing, pausing and ending.

import type { ErrorCode } from '../../../base/errors.js'
import { limits } from '../../../base/limits.js'
import type { Key, Millis } from '../../../base/units.js'
import { type Address, vnodeAddress } from '../../../core/protocol/address.js'
import type { VnodeMessage } from '../../../core/protocol/envelope.js'
import type { SyncReport } from '../../../core/protocol/sync.js'
import { nextRequest, type VnodeTurn } from '../../actor.js'
import { noteTimeout, responseMs } from '../adaptive-timeout.js'
import type { PeerWalk } from '../peer-walk-state.js'
import { addPending } from '../pending.js'
import type { VnodeState } from '../state.js'
import type { ActiveSync, SyncRequest } from './state.js'

/** Within this time a write has normally reached all replicas, or has failed. */
const pauseMs: Millis = 200

/** When the sync gives up waiting. */
export function deadlineOf(state: VnodeState, sync: ActiveSync): Millis {
  return sync.askedAt + (needsDisk(sync) ? state.readTimeout.timeoutMs : responseMs)
}

function needsDisk({ stage }: ActiveSync): boolean {
  return stage === 'listing' || stage === 'exchanging'
}

export function askSyncPeer(
  state: VnodeState,
  sync: ActiveSync,
  message: VnodeMessage,
  turn: VnodeTurn,
): void {
  sync.request = nextRequest(state)
  sync.askedAt = turn.now
  sync.counts.messages++
  if (sync.timerAt === 0) setTimer(state, sync, turn)
  turn.send(vnodeAddress(sync.peer, state.self.partition), message, sync.request, deadlineOf(state, sync))
}

/** Asks the local dispatcher for the next page of the listing, or for just the given keys. */
export function listOwn(
  state: VnodeState,
  sync: ActiveSync,
  keys: readonly Key[] | undefined,
  turn: VnodeTurn,
): void {
  sync.ownRequest = addPending(state, { type: 'own-listing', sync })
  turn.partitions.list({
    asker: state.self,
    request: sync.ownRequest,
    replicasMin: sync.replicasMin,
    leaves: sync.leaves.length === 0 ? undefined : new Set(sync.leaves),
    keys,
    after: sync.after,
    limit: limits.walkRowsMax,
    deep: sync.wanted.message.deep,
    deadline: deadlineOf(state, sync),
  })
}

/** Gives writes in flight time to arrive. */
export function pause(state: VnodeState, sync: ActiveSync, turn: VnodeTurn): void {
  sync.stage = 'pausing'
  sync.resumesAt = turn.now + pauseMs
  turn.after(pauseMs, state.self, { type: 'sync-due' })
}

/** The catch-up or handoff that requested this sync, if any. */
export function walkBehind(state: VnodeState, { requester, request }: SyncRequest): PeerWalk | undefined {
  const pending = requester.kind === 'vnode' ? state.pending.get(request) : undefined
  return pending?.type === 'peer-walk' ? pending.walk : undefined
}

/** Lets the walk's next sync resume after the keys that this one has exchanged. */
function saveProgress(state: VnodeState, sync: ActiveSync): void {
  const walk = walkBehind(state, sync.wanted)
  const { peer, startCount, leaves, doneUpTo: after } = sync
  // Objects that the peer could not read must be tried again.
  if (walk !== undefined && after !== '' && sync.counts.unread === 0)
    walk.interrupted = { peer, startCount, leaves, after }
}

/** Sets the sync's single timer. If another request has been sent by the time it fires, it is set again. */
export function setTimer(state: VnodeState, sync: ActiveSync, turn: VnodeTurn): void {
  sync.timerAt = deadlineOf(state, sync)
  turn.after(sync.timerAt - turn.now, state.self, { type: 'sync-due' })
}

/** Ends a sync whose deadline has passed. Responses that arrive later show that the timeout was too short. */
export function giveUp(state: VnodeState, sync: ActiveSync, turn: VnodeTurn): void {
  const requests = needsDisk(sync) ? [sync.request, sync.ownRequest] : []
  for (const [request, { type }] of state.pending) if (type === 'sync-object') requests.push(request)
  for (const request of requests) noteTimeout(state.readTimeout, request, sync.askedAt)
  endSync(state, sync, 'deadline', turn)
}

export function endSync(
  state: VnodeState,
  sync: ActiveSync,
  failure: ErrorCode | undefined,
  turn: VnodeTurn,
): void {
  state.sync = undefined
  if (failure !== undefined) saveProgress(state, sync)
  state.pending.delete(sync.ownRequest)
  // They all belong to this sync, because a vnode runs only one sync at a time.
  if (sync.inFlight > 0) {
    for (const [request, { type }] of state.pending) if (type === 'sync-object') state.pending.delete(request)
  }
  respondToSync(sync.wanted, { ...sync.counts, keys: sync.keys }, failure, turn)
  if (state.syncsWaiting.length > 0) turn.after(0, state.self, { type: 'sync-due' })
}

export function respondToSync(
  wanted: SyncRequest,
  report: SyncReport,
  failure: ErrorCode | undefined,
  turn: VnodeTurn,
): void {
  const { requester, request, message } = wanted
  turn.send(
    requester as Address<'gateway'> | Address<'anti-entropy'> | Address<'vnode'>,
    { type: 'synced', peer: message.peer, report, failure },
    request,
  )
}
