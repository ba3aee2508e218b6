// Finds out the outcome of a put whose decider was replaced after it had created the put's version. The
// gateway sends itself an inquiry, which reaches the current decider like any other decided request. That
// decider stores the key on a write quorum, and reports the version that its term has inherited.
//
//   put-failed (unconfirmed) --> inquiry --> won:    the client gets the former decider's response
//                                            lost:   the put is decided again, in an exact bucket
//                                            hidden: the put fails with `coordinator-lost`
//
// Invariant: a put is decided again only if no exact read has returned its version, and none ever will.

import type { RequestId } from '../../base/units.js'
import type { Put, PutFailed, PutResponse, UnconfirmedWrite } from '../../core/protocol/write.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf } from '../../core/ring/ring.js'
import { outcomeOf } from '../../core/versions/lineage.js'
import { isAlive, isHealthy } from '../active-preference.js'
import type { GatewayTurn } from '../actor.js'
import { putForRead } from './ask-decider.js'
import { deciderResponded, retry } from './decided.js'
import { addPending, fail, isPastDeadline, type RequestKind } from './pending-requests.js'
import type { GatewayState, PendingDecision, PendingInquiry } from './state.js'

export function inquire(
  state: GatewayState,
  request: RequestId,
  decision: PendingDecision,
  write: UnconfirmedWrite,
  turn: GatewayTurn,
): void {
  state.pending.delete(request)
  const { envelope } = decision
  const put = envelope.message as Put
  const { exact, dw, pw, level } = put
  const inquiry = addPending(state, { type: 'inquiry', envelope, decision, write, silent: undefined }, turn)
  const message = { ...putForRead(put), returnPrevious: true, exact, dw, pw, level }
  turn.send(state.self, message, inquiry, envelope.deadline)
}

export function inquiryEnded(
  state: GatewayState,
  request: RequestId,
  pending: PendingInquiry,
  response: PutResponse | PutFailed,
  turn: GatewayTurn,
): void {
  state.pending.delete(request)
  const { decision, write } = pending
  if (response.type === 'put-answered') {
    const outcome = outcomeOf(write, response.context)
    turn.note(`inquires about a write of former decider ${decision.choice.decider}: ${outcome}`)
    if (outcome === 'won') return deciderResponded(state, request, decision, confirmed(pending), turn)
    if (outcome === 'lost' && mayResend(pending, turn)) return retry(state, decision, turn)
  }
  fail(pending, isPastDeadline(pending, turn) ? 'deadline' : 'coordinator-lost', detailsOf(pending), turn)
}

/** The inquiry has completed the put's quorum if the former decider could not. */
function confirmed({ envelope, write: { response } }: PendingInquiry): PutResponse {
  const { w, dw } = envelope.message as Put
  return { ...response, stored: Math.max(response.stored, w), durable: Math.max(response.durable, dw) }
}

/**
 * In other buckets, a get may have returned the version that lost. After `unpurgedUntil`, a write that won
 * may seem lost because the key was deleted and purged.
 */
function mayResend({ envelope, write }: PendingInquiry, turn: GatewayTurn): boolean {
  return (envelope.message as Put).exact && turn.now <= write.unpurgedUntil
}

function detailsOf({ decision }: PendingInquiry) {
  return { coordinator: decision.choice.decider }
}

export const inquiryKind: RequestKind<PendingInquiry> = {
  nodesChanged() {},

  /** Outside exact buckets, an inquiry reads every live primary. This notes a hung one for `hurry`. */
  due(state, _request, pending, turn) {
    const put = pending.envelope.message as Put
    if (put.exact || state.ring === undefined) return false
    // On an overloaded machine, some node is slow at most times. Only one that stays unhealthy is hung.
    if (pending.silent === undefined || isHealthy(state, pending.silent.node)) {
      const primaries = preferenceList(state.ring, partitionOf(state.ring, put.hash)).slice(0, put.n)
      const node = primaries.find((each) => isAlive(state, each) && !isHealthy(state, each))
      pending.silent = node === undefined ? undefined : { node, since: turn.now }
    }
    return false
  },

  details: detailsOf,
}
