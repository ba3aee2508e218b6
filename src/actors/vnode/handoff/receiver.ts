// The receiver side of a partition transfer (Dynamo 4.9). This node takes over one position in the
// partition's preference list from the source. protocol/handoff shows the messages. If either node
// dies, the transfer restarts from the beginning.
//
// Durable objects left over from an earlier period as a replica are kept and merged, because one of them may
// be the only copy of an acknowledged write. None of them is older than a tombstone that has since been
// reaped (actors/reaper). Volatile ones are deleted first (leftovers.ts).
//
// Invariant: `transfer-done` is sent only when this node holds everything that the source held, and has on
// disk what the source had on disk. If the source is permanently gone, this node holds everything that any
// other replica holds.

import type { ErrorCode } from '../../../base/errors.js'
import type { Millis, NodeId } from '../../../base/units.js'
import { singleAddress, supervisorThread, vnodeAddress } from '../../../core/protocol/address.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import type { StartTransfer, TakenOver } from '../../../core/protocol/handoff.js'
import { acceptsWrites, isAlive } from '../../active-preference.js'
import { nextRequest, startCountOf, type VnodeTurn } from '../../actor.js'
import { closeRequest, startWalk } from '../peer-walk.js'
import type { WalkedPeer } from '../peer-walk-state.js'
import { noteComplete, noteUnsynced, type VnodeState } from '../state.js'
import { prepareToReceive } from './leftovers.js'
import type { Receiving } from './state.js'

/** The delay before retrying an unresponsive source. It doubles with each retry, up to the maximum. */
const retryMs: Millis = 100
const retryMsMax: Millis = 1_600
/**
 * The transfer fails if the source does not respond for this long. The claimant then starts other transfers
 * before it retries this one.
 */
const giveUpMs: Millis = 20_000

export function startTransfer(state: VnodeState, message: StartTransfer, turn: VnodeTurn): void {
  const { ring, self } = state
  const { place, until, giver: source } = message
  if (ring?.change === undefined || ring.change.copies < until || ring.change.moved[self.partition] === 1)
    return reportFailure(state, place, 'recovering', turn)
  if (state.catchingUp !== undefined || !prepareToReceive(state, turn))
    return reportFailure(state, place, 'recovering', turn)
  if (state.receiving !== undefined) dropWalk(state, state.receiving)
  const { copies } = ring.change
  const receiving: Receiving = {
    place,
    until,
    source,
    startCount: startCountOf(state, source),
    isHolder: state.hasReceived || state.preference.slice(0, copies).includes(state.self.node),
    forwarded: state.receiving?.forwarded ?? new Map(),
    stage: 'starting',
    walk: undefined,
    request: 0,
    askedAt: 0,
    since: turn.now,
    pause: retryMs,
    objects: 0,
    bytes: 0,
  }
  state.receiving = receiving
  if (!receiving.isHolder) {
    state.complete = false
    state.lacksLogged = true
    state.unsyncedPeers = []
  }
  if (source === 0) return copyObjects(state, receiving, !receiving.isHolder, turn)
  if (!acceptsWrites(state, source)) return abandon(state, receiving, 'unavailable', turn)
  askSource(state, receiving, turn)
}

/**
 * Sends the request for the current stage. A retry reuses the request ID, because a late response to the
 * first request is just as good.
 */
function askSource(state: VnodeState, receiving: Receiving, turn: VnodeTurn): void {
  const { source, place, until, stage, pause } = receiving
  if (receiving.request === 0) receiving.request = nextRequest(state)
  receiving.askedAt = turn.now
  const message =
    stage === 'starting'
      ? ({ type: 'forward-writes', place, until } as const)
      : ({ type: 'take-over' } as const)
  turn.send(vnodeAddress(source, state.self.partition), message, receiving.request)
  turn.after(pause, state.self, { type: 'transfer-retry-due' })
}

/**
 * Retries the request. Either a message was lost, or the source is not responding because it has yet to learn
 * of the ring change or of this node.
 */
export function transferRetryDue(state: VnodeState, turn: VnodeTurn): void {
  const { receiving } = state
  if (receiving === undefined || receiving.stage === 'copying') return
  if (turn.now < receiving.askedAt + receiving.pause) return
  if (turn.now > receiving.since + giveUpMs) return abandon(state, receiving, 'recovering', turn)
  receiving.pause = Math.min(retryMsMax, receiving.pause * 2)
  askSource(state, receiving, turn)
}

export function forwardingStarted(state: VnodeState, envelope: Envelope, turn: VnodeTurn): void {
  const { receiving } = state
  if (receiving?.stage !== 'starting' || receiving.request !== envelope.request) return
  copyObjects(state, receiving, !receiving.isHolder, turn)
}

/** Copies from the source, or from all other replicas if there is no source. */
function copyObjects(state: VnodeState, receiving: Receiving, copiesPages: boolean, turn: VnodeTurn): void {
  const { source, place } = receiving
  const others = otherReplicas(state)
  const sources: NodeId[] = source === 0 ? others.filter((node) => isAlive(state, node)) : [source]
  if (source === 0)
    noteUnsynced(
      state,
      others.filter((node) => !sources.includes(node)),
    )
  const [first] = sources
  if (first === undefined) return abandon(state, receiving, 'unavailable', turn)
  // The first peer is also synced after its pages are copied, because it received writes in the meantime.
  if (copiesPages) sources.unshift(first)
  const peers: WalkedPeer[] = sources.map((node) => ({ node, replicasMin: place + 1, isOptional: false }))
  receiving.stage = 'copying'
  receiving.walk = startWalk(state, { copiesPages, place, peers, waitsForFailed: true }, turn)
}

function otherReplicas({ preference, ring, self }: VnodeState): NodeId[] {
  return preference.slice(0, ring?.change?.copies ?? 0).filter((node) => node !== self.node)
}

/** Called when this node has everything that its peers had. It then asks the source to stop serving. */
export function allCopied(state: VnodeState, receiving: Receiving, turn: VnodeTurn): void {
  dropWalk(state, receiving)
  if (receiving.source === 0) return finish(state, receiving, turn)
  receiving.stage = 'taking-over'
  receiving.request = 0
  receiving.since = turn.now
  receiving.pause = retryMs
  askSource(state, receiving, turn)
}

export function takenOver(
  state: VnodeState,
  envelope: Envelope,
  { intact }: TakenOver,
  turn: VnodeTurn,
): void {
  const { receiving } = state
  if (receiving?.stage !== 'taking-over' || receiving.request !== envelope.request) return
  // Whatever the source is missing, this node is missing too.
  if (!intact) noteUnsynced(state, otherReplicas(state))
  finish(state, receiving, turn)
}

/** Runs another sync, to find a forwarded write that did not arrive. */
export function takeOverRefused(state: VnodeState, envelope: Envelope, turn: VnodeTurn): void {
  const { receiving } = state
  if (receiving?.stage !== 'taking-over' || receiving.request !== envelope.request) return
  copyObjects(state, receiving, false, turn)
}

function finish(state: VnodeState, receiving: Receiving, turn: VnodeTurn): void {
  if (turn.rarely('transfer-again')) return abandon(state, receiving, 'unavailable', turn)
  const { partition } = state.self
  const { place, until, objects, bytes } = receiving
  state.receiving = undefined
  state.hasReceived = true
  noteComplete(state)
  const done = { type: 'transfer-done', partition, place, until, objects, bytes } as const
  const failed = { type: 'transfer-failed', partition, place, code: 'storage-failed' } as const
  // The source will delete its objects later, so whatever it had on disk must be on disk here.
  turn.sendDurable('disk', singleAddress('claimant', supervisorThread), done, failed, 0)
}

export function abandon(state: VnodeState, receiving: Receiving, code: ErrorCode, turn: VnodeTurn): void {
  dropWalk(state, receiving)
  state.receiving = undefined
  reportFailure(state, receiving.place, code, turn)
}

function dropWalk(state: VnodeState, receiving: Receiving): void {
  if (receiving.walk !== undefined) closeRequest(state, receiving.walk)
  receiving.walk = undefined
}

function reportFailure(state: VnodeState, place: number, code: ErrorCode, turn: VnodeTurn): void {
  const claimant = singleAddress('claimant', supervisorThread)
  turn.send(claimant, { type: 'transfer-failed', partition: state.self.partition, place, code })
}

/** Reports progress to the claimant after each copied page. */
export function reportProgress(state: VnodeState, turn: VnodeTurn): void {
  const { receiving, self } = state
  if (receiving?.walk === undefined) return
  const { place, walk } = receiving
  receiving.objects = walk.objects
  receiving.bytes = walk.bytes
  const { objects, bytes } = walk
  turn.send(singleAddress('claimant', supervisorThread), {
    type: 'transfer-progress',
    partition: self.partition,
    place,
    objects,
    bytes,
  })
}

/** Abandons the transfer if the source no longer accepts writes, or has restarted and so forgotten it. */
export function sourceChanged(state: VnodeState, turn: VnodeTurn): void {
  const { receiving } = state
  if (receiving === undefined || receiving.source === 0) return
  const { source, startCount } = receiving
  if (acceptsWrites(state, source) && startCountOf(state, source) === startCount) return
  abandon(state, receiving, 'unavailable', turn)
}
