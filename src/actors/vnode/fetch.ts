// Serves reads on a replica. The response contains the object, and says whether the replica may be missing
// writes. A corrupt copy is reported as an error, never as "not found", because a reader that took the key to
// be absent would lose the value with its next put.

import { copyBytes } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { NodeId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { type FetchPage, type RowsRead, unknownSum } from '../../core/protocol/pages.js'
import type { Fetch } from '../../core/protocol/read.js'
import { copiesOf } from '../../core/versions/mode.js'
import type { StoredObject } from '../../core/versions/object.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { type Turn, unreadable } from '../actor.js'
import { isFromSuccessor, relay, successorFor } from './handoff/giver.js'
import { addPending } from './pending.js'
import type { VnodeState } from './state.js'

export function fetch(state: VnodeState, envelope: Envelope, message: Fetch, turn: Turn): void {
  const requester = envelope.from as Address<'gateway'>
  const object = turn.get(message.key, message.hash)
  const successor = successorForObject(state, object)
  if (successor !== undefined && !isFromSuccessor(successor, envelope))
    return relay(state, envelope, successor, turn)
  if (object === unreadable || turn.rarely('fetch-unreadable')) {
    turn.send(requester, { type: 'fetch-failed', code: 'unreadable' }, envelope.request)
    return
  }
  turn.send(
    requester,
    {
      type: 'fetched',
      object: object === undefined ? undefined : copyBytes(encodeObject(object, message.hash)),
      complete: state.complete,
      intact: !state.lacksLogged && !state.isUnsure,
    },
    envelope.request,
    turn.travelEnd,
  )
}

/**
 * Returns the node that has taken over this object, if any. Without an object the replica count is unknown,
 * so any successor may have it.
 */
function successorForObject(
  state: VnodeState,
  object: StoredObject | typeof unreadable | undefined,
): NodeId | undefined {
  if (state.transfers.length === 0) return undefined
  if (object !== undefined && object !== unreadable) return successorFor(state, copiesOf(object))
  for (const { until } of state.transfers) {
    const successor = successorFor(state, until)
    if (successor !== undefined) return successor
  }
  return undefined
}

// Serves pages of the partition, for a listing or for a peer that is copying it. The dispatcher reads the
// rows, which may be on disk, and the vnode responds when they arrive.

export function fetchPage(state: VnodeState, envelope: Envelope, message: FetchPage, turn: Turn): void {
  // After a transfer, the successor responds. A source that remains a replica at a later position has no
  // successor here.
  const successor = successorFor(state, state.ring?.change?.copies ?? state.ring?.copies ?? 0)
  if (successor !== undefined && !isFromSuccessor(successor, envelope))
    return relay(state, envelope, successor, turn)
  if (message.form === 'sum') {
    const sum = turn.sum(state.self.partition, message.prefix, message.n, message.asOf)
    const { complete } = state
    const answer = { type: 'page-fetched', ...noPage, sum, complete } as const
    return turn.send(envelope.from as Address<'gateway'>, answer, envelope.request)
  }
  const isListing = envelope.from.kind === 'gateway' && message.since === 0
  const hasKeysAlone = message.form === 'keys' || message.form === 'count'
  const most = hasKeysAlone ? limits.listedKeysMax : limits.walkRowsMax
  const request = addPending(state, { type: 'page', envelope: envelope as Envelope<FetchPage> })
  turn.walk({
    asker: state.self,
    partition: state.self.partition,
    owner: 0,
    request,
    prefix: message.prefix,
    after: message.after,
    limit: turn.rarely('page-of-one') ? 1 : Math.min(Math.max(1, message.limit), most),
    begunAt: message.begunAt,
    since: message.since,
    priority: isListing ? 'client' : 'background',
    form: message.form,
    conflicts: message.conflicts,
    n: message.n,
    asOf: message.asOf,
    deadline: envelope.deadline,
  })
}

const noPage = { rows: [], keys: new Uint8Array(0), count: 0, next: undefined } as const

export function answerPage(
  state: VnodeState,
  asked: Envelope<FetchPage>,
  message: RowsRead,
  turn: Turn,
): void {
  const requester = asked.from as Address<'gateway'> | Address<'vnode'>
  if (message.failed) {
    const code = asked.deadline !== 0 && turn.now > asked.deadline ? 'expired' : 'unreadable'
    turn.send(requester as Address<'gateway'>, { type: 'page-failed', code }, asked.request)
    return
  }
  const { rows, next, keys = noPage.keys, count = 0, sum = unknownSum } = message
  turn.send(
    requester as Address<'gateway'>,
    { type: 'page-fetched', rows, keys, count, next, sum, complete: state.complete },
    asked.request,
    // The rows were read after the request arrived, so they may stay in flight until its deadline.
    asked.deadline,
  )
}
