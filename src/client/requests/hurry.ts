// Selects the late writes that should not wait for a hung node (actors/gateway/silent-decider.ts).

import { type Address, singleAddress } from '../../core/protocol/address.js'
import { type Envelope, PlainEnvelope } from '../../core/protocol/envelope.js'
import { isDecided } from '../../core/protocol/write.js'
import { type OpenRequest, raw } from './open-request.js'
import type { WriteQueues } from './write-queue.js'

/** Returns one notice for each gateway that has urgent writes among the late requests. */
export function hurryNotices(late: readonly OpenRequest[], writes: WriteQueues, from: Address): Envelope[] {
  const urgent = late.filter((open) => isUrgent(open, writes))
  return [...new Set(urgent.map((open) => open.gateway))].map((gateway) => {
    const requests = urgent.filter((open) => open.gateway === gateway).map(({ id }) => id)
    return new PlainEnvelope(singleAddress('gateway', gateway), from, 0, 0, { type: 'hurry', requests })
  })
}

/** A write is urgent if another one waits for its key, or if a lock or transaction can safely repeat it. */
function isUrgent({ envelope: { message }, read }: OpenRequest, writes: WriteQueues): boolean {
  if (message.type !== 'put' || !isDecided(message)) return false
  return read === raw || writes.find(message.key, message.hash)?.peek() !== undefined
}
