// The source side of a partition transfer (Dynamo 4.9). protocol/handoff shows the messages.
//
// Until the receiver takes over, the source serves requests as before and forwards every write to the
// receiver. Afterwards, nodes with the new ring contact only the receiver. The source therefore still stores
// what it gets from nodes with the old ring, but relays each request to the receiver and returns the
// receiver's response.
//
// Invariant: when `taken-over` is sent, the receiver has every write that this node has acknowledged for the
// position.

import type { Millis, NodeId, RequestId } from '../../../base/units.js'
import { type Address, vnodeAddress } from '../../../core/protocol/address.js'
import type { Envelope, Message, VnodeMessage } from '../../../core/protocol/envelope.js'
import type { ForwardWrites } from '../../../core/protocol/handoff.js'
import type {
  Level,
  PutResponse,
  Replicate,
  Replicated,
  ReplicateFailed,
} from '../../../core/protocol/write.js'
import { transfersOf } from '../../../core/ring/transfers.js'
import { modeOf } from '../../../core/versions/encoded-object.js'
import { acceptsWrites } from '../../active-preference.js'
import { startCountOf, type VnodeTurn } from '../../actor.js'
import { addPending, type ForwardedWrite, type RelayedRequest } from '../pending.js'
import { replicaCountFor } from '../placement.js'
import type { VnodeState } from '../state.js'
import type { Transfer } from './state.js'

/** A forwarded write that is not acknowledged within this time counts as lost. */
const confirmMs: Millis = 5_000
const relaySweepMs: Millis = 2 * confirmMs

export function forwardWrites(
  state: VnodeState,
  envelope: Envelope,
  message: ForwardWrites,
  turn: VnodeTurn,
): void {
  const { node } = envelope.from
  // Not responding makes the receiver retry. A source that is catching up does not have all the data yet, and
  // one that does not know of this transfer would keep serving after it.
  if (!state.complete || !acceptsWrites(state, node) || state.ring === undefined) return
  const planned = transfersOf(state.ring, state.self.partition).find(({ place }) => place === message.place)
  if (planned?.source !== state.self.node || planned.receiver !== node || planned.until !== message.until)
    return
  state.isUnsure = false
  const known = state.transfers.findIndex(({ receiver, isOver }) => receiver === node && !isOver)
  if (!isForwarding(state, state.transfers[known], message)) {
    if (known >= 0) removeTransfer(state, known)
    state.transfers.splice(known < 0 ? state.transfers.length : known, 0, {
      receiver: node,
      startCount: startCountOf(state, node),
      place: planned.place,
      until: planned.until,
      stage: 'forwarding',
      isOver: false,
      outstanding: 0,
      oldest: 0,
      failed: 0,
      takeOver: undefined,
      refused: 0,
    })
  }
  turn.send(envelope.from as Address<'vnode'>, { type: 'forwarding-started' }, envelope.request)
}

/** Whether the request is a duplicate, in which case the transfer must keep its count of forwarded writes. */
function isForwarding(state: VnodeState, transfer: Transfer | undefined, asked: ForwardWrites): boolean {
  if (transfer?.stage !== 'forwarding' || transfer.place !== asked.place || transfer.until !== asked.until)
    return false
  return transfer.startCount === startCountOf(state, transfer.receiver)
}

/** Forwards a write that this node has stored to the receivers, which store it at the same level. */
export function forwardToReceivers(
  state: VnodeState,
  { key, hash, object, level }: Omit<Replicate, 'type'>,
  turn: VnodeTurn,
): void {
  if (state.transfers.length === 0) return
  const n = replicaCountFor(turn.deciders, key, modeOf(object).replicaCount)
  for (const transfer of state.transfers) {
    if (transfer.stage !== 'forwarding' || !isFor(transfer, n)) continue
    if (transfer.outstanding === 0) transfer.oldest = turn.now
    transfer.outstanding++
    const request = addPending(state, { type: 'forwarded-write', transfer })
    const message = { type: 'replicate', key, hash, object, level } as const
    turn.send(vnodeAddress(transfer.receiver, state.self.partition), message, request, turn.transitDeadline)
  }
}

/** Handles the receiver's acknowledgement or refusal of a forwarded write. */
export function forwardEnded(
  state: VnodeState,
  { request }: Envelope,
  { transfer }: ForwardedWrite,
  response: Replicated | ReplicateFailed,
  turn: VnodeTurn,
): void {
  state.pending.delete(request)
  transfer.outstanding--
  if (response.type === 'replicate-failed') transfer.failed++
  respondToTakeOver(state, transfer, turn)
}

export function takeOver(state: VnodeState, envelope: Envelope, turn: VnodeTurn): void {
  const transfer = state.transfers.findLast(({ receiver }) => receiver === envelope.from.node)
  // Either the transfer started in an earlier incarnation of this node, or this request was already refused
  // and the response was lost.
  if (transfer === undefined || transfer.refused === envelope.request) {
    turn.send(envelope.from as Address<'vnode'>, { type: 'take-over-refused' }, envelope.request)
    return
  }
  if (transfer.outstanding > 0 && turn.now > transfer.oldest + confirmMs) {
    transfer.failed += transfer.outstanding
    transfer.outstanding = 0
    dropForwarded(state, transfer)
  }
  transfer.takeOver = envelope
  respondToTakeOver(state, transfer, turn)
}

/** Responds to `take-over` as soon as no forwarded write is outstanding. */
function respondToTakeOver({ lacksLogged }: VnodeState, transfer: Transfer, turn: VnodeTurn): void {
  const { takeOver: asked } = transfer
  if (asked === undefined || transfer.outstanding > 0) return
  transfer.takeOver = undefined
  const receiver = asked.from as Address<'vnode'>
  if (transfer.failed > 0) {
    transfer.failed = 0
    transfer.refused = asked.request
    return turn.send(receiver, { type: 'take-over-refused' }, asked.request)
  }
  transfer.stage = 'taken-over'
  turn.send(receiver, { type: 'taken-over', intact: !lacksLogged }, asked.request)
}

export function isFor({ place, until }: Transfer, replicaCount: number): boolean {
  return replicaCount > place && replicaCount <= until
}

/**
 * Returns the node, if any, that has taken over from this one for the keys with this n. A peer that compares
 * or copies this node's own objects passes 0, for which there is no successor.
 */
export function successorFor(state: VnodeState, replicaCount: number): NodeId | undefined {
  const transfer = state.transfers.find((each) => each.stage === 'taken-over' && isFor(each, replicaCount))
  return transfer !== undefined && acceptsWrites(state, transfer.receiver) ? transfer.receiver : undefined
}

/**
 * Whether the envelope comes from the successor's vnode. The hinted handoff actor on that same node is
 * treated like any other requester.
 */
export function isFromSuccessor(successor: NodeId, { from }: Envelope): boolean {
  return from.kind === 'vnode' && from.node === successor
}

/** Relays the request to the successor. `relayResponse` passes the response back. */
export function relay(state: VnodeState, envelope: Envelope, successor: NodeId, turn: VnodeTurn): RequestId {
  const until = envelope.deadline === 0 ? turn.now + confirmMs : envelope.deadline
  const request = addPending(state, { type: 'relayed', envelope, until })
  const message = envelope.message as VnodeMessage
  turn.send(vnodeAddress(successor, state.self.partition), message, request, until)
  if (!state.sweepsRelayed) turn.after(relaySweepMs, state.self, { type: 'relay-sweep-due' })
  state.sweepsRelayed = true
  return request
}

/** Passes the response back to the original requester unchanged. */
export function relayResponse(
  state: VnodeState,
  { deadline, request }: Envelope,
  { envelope: asked }: RelayedRequest,
  response: Message,
  turn: VnodeTurn,
): void {
  state.pending.delete(request)
  if (response.type === 'replicated') acknowledgeForSuccessor(state, asked, response, response.level, turn)
  else turn.send(asked.from as Address<'gateway'>, response as never, asked.request, deadline)
}

/**
 * Acknowledges a write that the successor has stored at this level. Until the partition has moved, a crash
 * makes this node the replica again, so its own copy must reach that level too.
 */
export function acknowledgeForSuccessor(
  { transfers }: VnodeState,
  { from, request }: Envelope,
  response: Replicated | PutResponse,
  level: Level,
  turn: VnodeTurn,
): void {
  const own = transfers.every(({ isOver }) => isOver) ? 'memory' : level
  turn.objects.persist(own)
  turn.sendDurable(own, from as Address<'gateway'>, response, response, request)
}

/** Drops relayed requests to which the successor never responded. Their requesters have already given up. */
export function relaySweepDue(state: VnodeState, turn: VnodeTurn): void {
  state.sweepsRelayed = false
  for (const [request, pending] of state.pending) {
    if (pending.type !== 'relayed') continue
    if (turn.now > pending.until + confirmMs) state.pending.delete(request)
    else state.sweepsRelayed = true
  }
  if (state.sweepsRelayed) turn.after(relaySweepMs, state.self, { type: 'relay-sweep-due' })
}

/**
 * Cancels the transfers whose receivers have restarted and so forgotten them. This node then continues to
 * serve. Returns true if such a receiver had already taken over: it may have acknowledged writes that this
 * node refused or never got, and the ring may still name it.
 */
export function receiversChanged(state: VnodeState): boolean {
  let wasTakenOver = false
  for (let at = state.transfers.length - 1; at >= 0; at--) {
    const transfer = state.transfers[at] as Transfer
    const { receiver, stage, isOver } = transfer
    const startCount = startCountOf(state, receiver)
    const isDown = stage === 'taken-over' && !acceptsWrites(state, receiver)
    // The ring has made the receiver the replica, regardless of its incarnation.
    if (stage === 'taken-over' && isOver) transfer.startCount = startCount
    if (startCount === transfer.startCount && (isOver || !isDown)) continue
    wasTakenOver ||= stage === 'taken-over'
    removeTransfer(state, at)
  }
  if (wasTakenOver) {
    state.isUnsure = true
    state.mayHoldMore = true
  }
  return wasTakenOver
}

/**
 * Updates the transfers once the ring change has ended for this partition. Only nodes with the old ring still
 * send requests here. This node serves by itself any objects of which the new ring makes it a replica.
 */
export function transfersMoved(state: VnodeState, turn: VnodeTurn): void {
  const own = state.preference.indexOf(state.self.node)
  for (let at = state.transfers.length - 1; at >= 0; at--) {
    const transfer = state.transfers[at] as Transfer
    if (!transfer.isOver) state.movedAt = turn.now
    transfer.isOver = true
    if (own >= 0) transfer.until = Math.min(transfer.until, own)
    if (transfer.until <= transfer.place || transfer.stage !== 'taken-over') removeTransfer(state, at)
  }
}

/** Stops relaying requests for the transfers of past ring changes, and returns those transfers. */
export function removeFinishedTransfers(state: VnodeState): Transfer[] {
  const finished = state.transfers.filter(({ isOver }) => isOver)
  for (const transfer of finished) removeTransfer(state, state.transfers.indexOf(transfer))
  return finished
}

function removeTransfer(state: VnodeState, at: number): void {
  const [transfer] = state.transfers.splice(at, 1)
  if (transfer !== undefined && transfer.outstanding > 0) dropForwarded(state, transfer)
}

/** Abandons the transfer's forwarded writes, so that late responses are ignored. */
function dropForwarded(state: VnodeState, transfer: Transfer): void {
  for (const [request, pending] of state.pending) {
    if (pending.type === 'forwarded-write' && pending.transfer === transfer) state.pending.delete(request)
  }
}
