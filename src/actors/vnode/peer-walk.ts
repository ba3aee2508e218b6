// Copies a partition from its peers, one peer at a time. A vnode that holds nothing yet copies the first peer
// page by page. From every other peer it needs only the differences, which a sync finds with hash trees
// (Dynamo 4.7). Every object enters the store through `replicate`, which merges it.
//
// A vnode runs one walk at a time, either to catch up (catch-up.ts) or to receive the partition
// (handoff/receiver.ts). The walk is over when `peers` is empty.

import type { ErrorCode } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { PageFetched } from '../../core/protocol/pages.js'
import type { Synced } from '../../core/protocol/sync.js'
import { hashOf } from '../../core/ring/ring.js'
import { modeOf } from '../../core/versions/encoded-object.js'
import { acceptsWrites, isAlive } from '../active-preference.js'
import { startCountOf, type VnodeTurn } from '../actor.js'
import { noteLatency, noteTimeout } from './adaptive-timeout.js'
import type { PeerWalk, WalkedPeer } from './peer-walk-state.js'
import { addPending } from './pending.js'
import { isObsoleteAt, replicaCountFor } from './placement.js'
import { noteUnsynced, type VnodeState } from './state.js'

/** The delay before retrying after a peer has failed to respond, or while no peer is up. */
const retryMs: Millis = 250
/** A disk error may clear in seconds. After this many tries, other peers must supply the corrupt object. */
const corruptTriesMax = 20
/** The delay before retrying an object that does not fit. It may have been replaced by then. */
const oversizedRetryMs: Millis = 5_000
/** How long the walk waits for an optional peer that is down. */
const optionalMs: Millis = 10_000

export function startWalk(
  state: VnodeState,
  plan: Pick<PeerWalk, 'copiesPages' | 'place' | 'peers' | 'waitsForFailed'>,
  turn: VnodeTurn,
): PeerWalk {
  turn.after(0, state.self, { type: 'catch-up-due' })
  return {
    ...plan,
    after: '',
    next: undefined,
    request: 0,
    askedAt: 0,
    pageDeadline: 0,
    startCount: 0,
    interrupted: undefined,
    outstanding: 0,
    begunAt: turn.now,
    retryAt: 0,
    corruptTries: 0,
    hasOversized: false,
    objects: 0,
    bytes: 0,
  }
}

/** Abandons the pending request, so that late responses are ignored. */
export function closeRequest(state: VnodeState, walk: PeerWalk): void {
  state.pending.delete(walk.request)
  walk.request = 0
  walk.outstanding = 0
}

/** Sends the next request, unless one is pending or the retry delay has not elapsed. */
export function continueWalk(state: VnodeState, walk: PeerWalk, turn: VnodeTurn): void {
  if (walk.request !== 0) {
    // A sync always ends with `synced`, and each row being stored gets a response. Only a page can be lost.
    const isLost = walk.copiesPages && walk.outstanding === 0 && turn.now >= walk.pageDeadline
    if (!isLost) return
    noteTimeout(state.readTimeout, walk.request, walk.askedAt)
    closeRequest(state, walk)
  }
  // Timers of earlier requests also end up here. If each of them sent a request, the timers would multiply.
  if (turn.now < walk.retryAt) return
  const peer = nextPeer(state, walk, turn)
  if (peer !== undefined) askPeer(state, walk, peer, turn)
  else if (walk.peers.length > 0) turn.after(retryMs, state.self, { type: 'catch-up-due' })
}

/** Moves the first live peer to the front and returns it. Removes peers that the walk no longer waits for. */
function nextPeer(state: VnodeState, walk: PeerWalk, turn: VnodeTurn): WalkedPeer | undefined {
  const { peers } = walk
  const [current] = peers
  const isLate = turn.now > walk.begunAt + optionalMs
  for (let at = peers.length - 1; at >= 0; at--) {
    const { node, isOptional } = peers[at] as WalkedPeer
    const isGivenUp = !walk.waitsForFailed && state.nodes[node]?.state === 'failed'
    if (!isGivenUp && !(isOptional && isLate && !canCopyFrom(state, node, turn))) continue
    peers.splice(at, 1)
    noteUnsynced(state, [node])
  }
  const at = peers.findIndex(({ node }) => canCopyFrom(state, node, turn))
  if (at < 0) return undefined
  const [peer] = peers.splice(at, 1) as [WalkedPeer]
  peers.unshift(peer)
  // Paging cannot be resumed on a different peer.
  if (peer !== current) walk.after = ''
  return peer
}

/**
 * A peer whose disk is full still serves reads, and may have the only copy of a write. If this node's disk is
 * full too, as it is when they share one, the walk waits for space instead of fetching what it cannot store.
 */
function canCopyFrom(state: VnodeState, node: NodeId, turn: VnodeTurn): boolean {
  return acceptsWrites(state, node) || (isAlive(state, node) && turn.objects.log !== 'failed')
}

function askPeer(
  state: VnodeState,
  walk: PeerWalk,
  { node, replicasMin }: WalkedPeer,
  turn: VnodeTurn,
): void {
  walk.request = addPending(state, { type: 'peer-walk', walk })
  walk.askedAt = turn.now
  walk.startCount = startCountOf(state, node)
  if (!walk.copiesPages) {
    const sync = {
      type: 'sync',
      peer: node,
      repairs: true,
      deep: false,
      isRoutine: false,
      replicasMin,
    } as const
    return turn.send(state.self, sync, walk.request)
  }
  const { after, begunAt } = walk
  const page = {
    type: 'fetch-page',
    form: 'versions',
    n: 0,
    asOf: 0,
    prefix: '',
    after,
    limit: limits.repairRowsMax,
    begunAt,
    since: 0,
  } as const
  // The rows inherit this deadline, and no copy may be in transit for longer than `transitMsMax`.
  const timeoutMs = Math.min(state.readTimeout.timeoutMs, limits.transitMsMax)
  walk.pageDeadline = turn.now + timeoutMs
  turn.send(vnodeAddress(node, state.self.partition), page, walk.request, walk.pageDeadline)
  turn.after(timeoutMs, state.self, { type: 'catch-up-due' })
}

/** Stores a page by sending each row to this same vnode. The next page is requested once all are stored. */
export function storePage(
  state: VnodeState,
  envelope: Envelope,
  walk: PeerWalk,
  message: PageFetched,
  turn: VnodeTurn,
): void {
  // The same page may arrive twice.
  if (state.ring === undefined || walk.outstanding > 0) return
  noteLatency(state.readTimeout, turn.now - walk.askedAt)
  walk.next = message.next
  for (const { key, object } of message.rows) {
    // A peer earlier in the preference list also holds objects with fewer replicas, which do not belong on
    // this node.
    if (replicaCountFor(turn.deciders, key, modeOf(object).replicaCount) <= walk.place) continue
    if (isObsoleteAt(state, envelope.from.node, key, turn)) continue
    walk.outstanding++
    walk.objects++
    walk.bytes += object.length
    noteSize(walk, object, turn)
    const copy = { type: 'replicate', key, hash: hashOf(state.ring, key), object, level: 'os' } as const
    turn.send(state.self, copy, walk.request, envelope.deadline)
  }
  if (walk.outstanding === 0) endPage(state, walk, turn)
}

/** Call this for each object that the walk receives from its peer. */
export function noteSize(walk: PeerWalk, object: Uint8Array, turn: VnodeTurn): void {
  if (object.length > Math.max(turn.objects.objectBytesMax, turn.objects.mergedBytesMax))
    walk.hasOversized = true
}

export function rowStored(state: VnodeState, walk: PeerWalk, turn: VnodeTurn): void {
  walk.outstanding--
  if (walk.outstanding === 0) endPage(state, walk, turn)
}

/**
 * Requests the page again, unless the row would fail every time. In that case the row is skipped, since other
 * peers may have a good copy.
 */
export function rowRefused(state: VnodeState, walk: PeerWalk, code: ErrorCode, turn: VnodeTurn): void {
  const isCorrupt = code === 'unreadable'
  const isHopeless = code === 'value-too-large' || (isCorrupt && walk.corruptTries >= corruptTriesMax)
  if (isHopeless) return rowStored(state, walk, turn)
  if (isCorrupt) walk.corruptTries++
  retryPeer(state, walk, turn)
}

function endPage(state: VnodeState, walk: PeerWalk, turn: VnodeTurn): void {
  walk.corruptTries = 0
  if (walk.next === undefined) {
    walk.copiesPages = false
    return endPeer(state, walk, turn)
  }
  closeRequest(state, walk)
  walk.after = walk.next
  continueWalk(state, walk, turn)
}

function endPeer(state: VnodeState, walk: PeerWalk, turn: VnodeTurn): void {
  const isUnfinished = walk.hasOversized && walk.waitsForFailed
  walk.hasOversized = false
  if (isUnfinished) {
    turn.note(
      'cannot copy an object that is too large: raise `memory`',
      `, partition ${state.self.partition}`,
    )
    return retryPeer(state, walk, turn, oversizedRetryMs)
  }
  closeRequest(state, walk)
  walk.peers.shift()
  walk.after = ''
  if (walk.peers.length > 0) continueWalk(state, walk, turn)
}

/** Handles the end of the sync with the current peer. */
export function peerSynced(
  state: VnodeState,
  walk: PeerWalk,
  { report, failure }: Synced,
  turn: VnodeTurn,
): void {
  // A node that needs the whole partition waits until a corrupt peer has been repaired.
  const isPeerCorrupt = failure === 'unreadable' && !walk.waitsForFailed
  if (failure !== undefined && !isPeerCorrupt) return retryPeer(state, walk, turn)
  const hasUnread = isPeerCorrupt || report.unread > 0
  // An object that the peer cannot read may be the only copy, and may become readable later.
  if (hasUnread && walk.corruptTries < corruptTriesMax) {
    walk.corruptTries++
    return retryPeer(state, walk, turn)
  }
  const [peer] = walk.peers
  if (hasUnread && peer !== undefined) noteUnsynced(state, [peer.node])
  walk.corruptTries = 0
  endPeer(state, walk, turn)
}

export function retryPeer(state: VnodeState, walk: PeerWalk, turn: VnodeTurn, delay = retryMs): void {
  closeRequest(state, walk)
  walk.retryAt = turn.now + delay
  turn.after(delay, state.self, { type: 'catch-up-due' })
}

/**
 * Retries the request if the peer has died or restarted, and so has lost it. A slow peer still has the
 * request, and resending it on every state change would slow the peer further.
 */
export function walkPeersChanged(state: VnodeState, walk: PeerWalk, turn: VnodeTurn): void {
  const [peer] = walk.peers
  if (peer === undefined || walk.request === 0 || walk.outstanding > 0 || !walk.copiesPages) return
  const isSameIncarnation = startCountOf(state, peer.node) === walk.startCount
  if (!isAlive(state, peer.node) || !isSameIncarnation) retryPeer(state, walk, turn)
}
