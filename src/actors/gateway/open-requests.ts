// The table of open requests: a request enters it here, and a failed one is answered here. What happens to it meanwhile is in the record
// of its kind (gateway.ts).

import { unreachable } from '../../base/assert.js'
import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { RequestId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { Turn } from '../actor.js'
import type { GatewayState, Pending } from './state.js'

/** How exact deadlines are. A lower value costs a walk over the table more often. */
export const sweepMs = 25

/** What open requests of one kind do while no answer comes. */
export interface RequestKind<P extends Pending> {
  /** A node that has died or begun a new life has lost what it was asked. */
  nodesChanged(state: GatewayState, request: RequestId, pending: P, turn: Turn): void
  /** Called every 25 ms. True: the deadline, if it has passed, does not end the request. */
  due?(state: GatewayState, request: RequestId, pending: P, turn: Turn): boolean
  /** The deadline has passed, and the request is no longer open. True: the client has its answer already. */
  expired?(state: GatewayState, pending: P, turn: Turn): boolean
  /** Why it is too late, if not 'deadline', and the details of that error. */
  code?(pending: P): ErrorCode
  details?(pending: P): ErrorDetails
}

export function isOver({ envelope: { deadline } }: Pick<Pending, 'envelope'>, { now }: Turn): boolean {
  return deadline !== 0 && now >= deadline
}

export function open(state: GatewayState, request: RequestId, pending: Pending, turn: Turn): void {
  state.pending.set(request, pending)
  if (state.sweeping) return
  state.sweeping = true
  turn.after(sweepMs, state.self, { type: 'request-sweep-due' })
}

/** Answers the client with an error, in the message of its kind of request. */
export function fail(
  pending: Pick<Pending, 'envelope'>,
  code: ErrorCode,
  details: ErrorDetails,
  turn: Turn,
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
      return turn.send(client, { type: 'range-failed', code, details }, request)
    case 'audit':
      return turn.send(client, { type: 'audit-failed', code }, request)
  }
  return unreachable(message)
}
