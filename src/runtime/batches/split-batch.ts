// Turns a replication batch, or the response to one, back into the envelopes that the actors exchange.

import type { Partition, RequestId } from '../../base/units.js'
import { type Envelope, type Message, PlainEnvelope } from '../../core/protocol/envelope.js'
import { actorAt, eachCopy, eachResponse } from '../../core/protocol/replication-batch.js'

export function partOfBatch(
  { to, from, deadline }: Envelope,
  partition: Partition,
  request: RequestId,
  message: Message,
): Envelope {
  return new PlainEnvelope(actorAt(to, partition), actorAt(from, partition), request, deadline, message)
}

/** Any other envelope is passed on as it is. */
export function splitBatch(envelope: Envelope, receive: (part: Envelope) => void): void {
  const { message } = envelope
  const visit = (partition: Partition, request: RequestId, part: Message) =>
    receive(partOfBatch(envelope, partition, request, part))
  if (message.type === 'replicate-run') eachCopy(message, visit)
  else if (message.type === 'run-stored' || message.type === 'run-failed') eachResponse(message, visit)
  else receive(envelope)
}
