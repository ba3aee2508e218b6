// Applies the current quorums of a managed bucket (client/catalog/managed-quorums.ts) to a request, because
// its client may have created it before they changed.

import type { Key } from '../../base/units.js'
import type { CountRequest } from '../../core/protocol/count.js'
import { type Envelope, type Message, PlainEnvelope } from '../../core/protocol/envelope.js'
import type { Scan } from '../../core/protocol/pages.js'
import type { Range } from '../../core/protocol/range.js'
import type { Get } from '../../core/protocol/read.js'
import type { Put } from '../../core/protocol/write.js'
import type { ExactQuorums } from '../../core/quorum/transition.js'
import type { GatewayTurn } from '../actor.js'

export function withQuorums(envelope: Envelope<Get | Put>, { n, r, w }: ExactQuorums): Envelope<Get | Put> {
  const { message } = envelope
  if (message.n === n && message.w === w) return envelope
  const rest = message.type === 'put' ? { dw: w, pw: w } : { pr: Math.min(message.pr, r) }
  return withMessage(envelope, { ...message, n, r, w, ...rest })
}

/** A listing keeps an r that is greater than the bucket's. */
export function currentListing<M extends Scan | CountRequest | Range>(
  envelope: Envelope<M>,
  turn: GatewayTurn,
): Envelope<M> {
  const { message } = envelope
  const quorums = turn.deciders.quorumsOf(message.prefix as Key)
  if (quorums === undefined || (message.n === quorums.n && message.r >= quorums.r)) return envelope
  return withMessage(envelope, { ...message, n: quorums.n, r: quorums.r })
}

function withMessage<M extends Message>({ to, from, request, deadline }: Envelope, message: M): Envelope<M> {
  return new PlainEnvelope(to, from, request, deadline, message) as Envelope<M>
}
