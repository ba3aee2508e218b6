// Serves pages of the partition, for a listing or for a peer that is copying it. The dispatcher reads the
// rows, which may be on disk, and the vnode responds when they arrive.

import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { type FetchPage, type RowsRead, unknownSum } from '../../core/protocol/pages.js'
import type { VnodeTurn } from '../actor.js'
import { isFromSuccessor, relay, successorFor } from './handoff/source.js'
import { addPending, type PendingPage } from './pending.js'
import { replicaCountFor, servesReads } from './placement.js'
import type { VnodeState } from './state.js'

export function fetchPage(state: VnodeState, envelope: Envelope, message: FetchPage, turn: VnodeTurn): void {
  const mustBeWhole = envelope.from.kind === 'gateway' && !message.skipsLost
  if (mustBeWhole && turn.lost?.hasPrefix(state.self.partition, message.prefix)) {
    const refusal = { type: 'page-failed', code: 'data-lost' } as const
    return turn.send(envelope.from as Address<'gateway'>, refusal, envelope.request)
  }
  const n = replicaCountOfPage(message, turn)
  const successor = successorFor(state, n)
  if (successor !== undefined && !isFromSuccessor(successor, envelope))
    return void relay(state, envelope, successor, turn)
  const complete = state.complete && servesReads(state, n)
  if (message.form === 'sum') {
    const sum = turn.partitions.sum(state.self.partition, message.prefix, message.n, message.asOf)
    const response = { type: 'page-fetched', ...noPage, sum, complete } as const
    return turn.send(envelope.from as Address<'gateway'>, response, envelope.request)
  }
  const isListing = envelope.from.kind === 'gateway' && message.since === 0
  const hasKeysAlone = message.form === 'keys' || message.form === 'count'
  const most = hasKeysAlone ? limits.listedKeysMax : limits.walkRowsMax
  const asked = envelope as Envelope<FetchPage>
  const request = addPending(state, { type: 'page', envelope: asked, wasComplete: complete })
  turn.partitions.walk({
    asker: state.self,
    partition: state.self.partition,
    owner: 0,
    request,
    prefix: message.prefix,
    after: message.after,
    limit: turn.rarely('page-of-one') ? 1 : Math.min(Math.max(1, message.limit), most),
    since: message.since,
    priority: isListing ? 'client' : 'background',
    form: message.form,
    conflicts: message.conflicts,
    n: message.n,
    asOf: message.asOf,
    deadline: envelope.deadline,
  })
}

function replicaCountOfPage({ prefix, n }: FetchPage, turn: VnodeTurn): number {
  return n && replicaCountFor(turn.deciders, prefix as Key, n)
}

const noPage = { rows: [], keys: new Uint8Array(0), count: 0, next: undefined } as const

export function respondWithPage(
  state: VnodeState,
  { envelope: asked, wasComplete }: PendingPage,
  message: RowsRead,
  turn: VnodeTurn,
): void {
  const requester = asked.from as Address<'gateway'> | Address<'vnode'>
  if (message.failed) {
    const code = asked.deadline !== 0 && turn.now > asked.deadline ? 'expired' : 'unreadable'
    turn.send(requester as Address<'gateway'>, { type: 'page-failed', code }, asked.request)
    return
  }
  const complete =
    wasComplete && state.complete && servesReads(state, replicaCountOfPage(asked.message, turn))
  const { rows, next, keys = noPage.keys, count = 0, sum = unknownSum } = message
  turn.send(
    requester as Address<'gateway'>,
    { type: 'page-fetched', rows, keys, count, next, sum, complete },
    asked.request,
    // The rows were read after the request arrived, so they may stay in flight until its deadline.
    asked.deadline,
  )
}
