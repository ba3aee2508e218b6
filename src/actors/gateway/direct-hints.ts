// Hints for direct puts. Once the client has its acknowledgement, every replica must eventually receive the
// version (Dynamo 4.6). If a replica failed or did not respond, another node stores a hint for it and
// confirms that. If no such node is left, a replica that has the version is told to sync with the one that
// missed it.

import type { NodeId, RequestId } from '../../base/units.js'
import { singleAddress } from '../../core/protocol/address.js'
import { backgroundHint } from '../../core/protocol/hint.js'
import { hasSlot } from '../../core/quorum/tally.js'
import { acceptsWrites, nextFallback } from '../active-preference.js'
import { type GatewayTurn, startCountOf } from '../actor.js'
import { addPending, type RequestKind } from './pending-requests.js'
import type { GatewayState, PendingDirectPut, PendingHint } from './state.js'

export function sendHint(
  state: GatewayState,
  pending: PendingDirectPut,
  slot: number,
  turn: GatewayTurn,
  tried: readonly NodeId[] = [],
): void {
  const { list, tally, object, transitDeadline, envelope } = pending
  if (hasSlot(tally.stored, slot)) return
  const owner = list[slot] as NodeId
  const keeper = turn.now > transitDeadline ? undefined : keeperFor(state, pending, slot, tried)
  if (keeper === undefined) return requestSync(state, pending, owner, turn)
  const startCount = startCountOf(state, keeper)
  const sent: PendingHint = { type: 'hint', envelope, put: pending, slot, keeper, startCount, tried }
  const request = addPending(state, sent, turn)
  const hint = backgroundHint(owner, envelope.message, object)
  turn.send(singleAddress('hinted-handoff', keeper), hint, request, transitDeadline)
}

/** Picks the node to store the hint: the next fallback, or else another primary, ideally with the version. */
function keeperFor(
  state: GatewayState,
  { list, tally }: PendingDirectPut,
  slot: number,
  tried: readonly NodeId[],
): NodeId | undefined {
  const fallback = nextFallback(state, list, tally.n, tried)
  if (fallback !== undefined) return fallback
  const others = list.filter(
    (node, at) => at < tally.n && at !== slot && acceptsWrites(state, node) && !tried.includes(node),
  )
  return others.find((node) => ((tally.stored >>> list.indexOf(node)) & 1) === 1) ?? others[0]
}

function requestSync(
  state: GatewayState,
  { list, tally }: PendingDirectPut,
  owner: NodeId,
  turn: GatewayTurn,
): void {
  const node = list.find((each, at) => ((tally.stored >>> at) & 1) === 1 && acceptsWrites(state, each))
  if (node !== undefined) turn.send(singleAddress('anti-entropy', node), { type: 'writes-missed', owner })
}

/** Tries the next node after one has failed to store the hint. */
export function hintFailed(
  state: GatewayState,
  request: RequestId,
  hint: PendingHint,
  turn: GatewayTurn,
): void {
  state.pending.delete(request)
  sendHint(state, hint.put, hint.slot, turn, [...hint.tried, hint.keeper])
}

export const hintKind: RequestKind<PendingHint> = {
  nodesChanged(state, request, hint, turn) {
    const isSame = acceptsWrites(state, hint.keeper) && startCountOf(state, hint.keeper) === hint.startCount
    if (!isSame) hintFailed(state, request, hint, turn)
  },

  /** The client already has its response, so the client's deadline does not apply. */
  due(state, request, hint, turn) {
    if (turn.now > hint.put.transitDeadline) hintFailed(state, request, hint, turn)
    return true
  },
}
