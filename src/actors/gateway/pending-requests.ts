// The table of pending requests. This file registers requests and sends the error responses for failed ones.
// Each kind of request defines its own `RequestKind` handlers, which gateway.ts calls.

import { unreachable } from '../../base/assert.js'
import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { RequestId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import { type GatewayTurn, nextRequest } from '../actor.js'
import type { GatewayState, Pending, PendingCatchUp } from './state.js'

/** The sweep interval, and thus the precision of deadlines. A lower value means more frequent table scans. */
export const sweepMs = 25

/** The timeout and failure handlers for one kind of pending request. */
export interface RequestKind<P extends Pending> {
  /** Called when node states change. A node that has died or restarted has lost the requests sent to it. */
  nodesChanged(state: GatewayState, request: RequestId, pending: P, turn: GatewayTurn): void
  /** Called on each sweep (every 25 ms). Returning true waives the request's deadline for this sweep. */
  due?(state: GatewayState, request: RequestId, pending: P, turn: GatewayTurn): boolean
  /**
   * Called after the deadline has passed and the request has been removed. Returns true if the client already
   * has its response.
   */
  expired?(state: GatewayState, pending: P, turn: GatewayTurn): boolean
  /** The error code for a timeout, if it is not 'deadline', and the error's details. */
  code?(pending: P): ErrorCode
  details?(pending: P): ErrorDetails
}

export function isPastDeadline(
  { envelope: { deadline } }: Pick<Pending, 'envelope'>,
  { now }: GatewayTurn,
): boolean {
  return deadline !== 0 && now >= deadline
}

/** Registers a request under a new ID, and returns that ID. */
export function addPending(state: GatewayState, pending: Pending, turn: GatewayTurn): RequestId {
  const request = nextRequest(state)
  state.pending.set(request, pending)
  if (!state.sweeping) sweepLater(state, request, turn)
  return request
}

export function sweepLater(state: GatewayState, sweptFor: RequestId, turn: GatewayTurn): void {
  state.sweeping = true
  state.sweptFor = sweptFor
  state.sweepDue = turn.now + sweepMs
  turn.after(sweepMs, state.self, { type: 'request-sweep-due' })
}

/** The pause between attempts while replicas catch up. More frequent attempts would slow them down. */
const catchUpPauseMs = 50

/**
 * Retries a request that missed its quorum because replicas are catching up. The last attempt leaves time
 * for the response, so that the client learns the reason instead of a mere timeout.
 */
export function awaitCatchUp(
  state: GatewayState,
  waiting: Pick<PendingCatchUp, 'envelope' | 'tries' | 'details'>,
  turn: GatewayTurn,
): void {
  const { deadline } = waiting.envelope
  const resumesAt = turn.now + catchUpPauseMs
  if (deadline !== 0 && resumesAt + 2 * sweepMs >= deadline)
    fail(waiting, 'unavailable', waiting.details, turn)
  else addPending(state, { type: 'catch-up', ...waiting, resumesAt }, turn)
}

/** Sends the client an error, using the failure message that matches its request. */
export function fail(
  pending: Pick<Pending, 'envelope'>,
  code: ErrorCode,
  details: ErrorDetails,
  turn: GatewayTurn,
): void {
  const client = pending.envelope.from as Address<'client'>
  const { request, message } = pending.envelope
  switch (message.type) {
    case 'put':
      return turn.send(client, { type: 'put-failed', code, details }, request)
    case 'get':
      return turn.send(client, { type: 'get-failed', code, details }, request)
    case 'scan':
      return turn.send(client, { type: 'scan-failed', code, details }, request)
    case 'tally':
      return turn.send(client, { type: 'tally-failed', code, details }, request)
    case 'range':
    case 'try-range':
      return turn.send(client, { type: 'range-failed', code, details }, request)
    case 'audit':
      return turn.send(client, { type: 'audit-failed', code }, request)
  }
  return unreachable(message)
}
