// Responds to a put once its coordinator has counted the acknowledgements (coordinate.ts). A decider whose
// term has ended cannot know whether its successor has seen the write. It describes the write to the gateway,
// which asks the successor (gateway/inquiry.ts).
//
// Invariant: a write is reported as unconfirmed only after its term has ended.

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Address } from '../../core/protocol/address.js'
import type { Put, PutResponse, UnconfirmedWrite } from '../../core/protocol/write.js'
import { countBits } from '../../core/quorum/tally.js'
import { latestOf } from '../../core/versions/merge.js'
import type { Sibling } from '../../core/versions/object.js'
import { decodeObject } from '../../core/versions/object-codec.js'
import type { VnodeTurn } from '../actor.js'
import { timestampIn } from '../deciders.js'
import { acknowledgeForSuccessor } from './handoff/source.js'
import type { PendingPut } from './pending.js'
import type { VnodeState } from './state.js'
import { isInTerm, notePutEnded, refuseAsNonDecider, releaseWord } from './term.js'

/** Even an increment needs its term: two deciders would both count, but return the same number. */
export function quorumReached(state: VnodeState, pending: PendingPut, turn: VnodeTurn): void {
  if (isInTerm(state, pending.term, turn)) respondToAll(state, pending, turn)
  else reportEndedTerm(state, pending, turn)
}

/**
 * If a long stall has let the copies of a decided put expire in transit, the decider ends its term, so that
 * an inquiry replicates whichever version is stored by then.
 */
export function quorumMissed(state: VnodeState, pending: PendingPut, turn: VnodeTurn): void {
  if (pending.term === 0 || turn.now <= pending.transitDeadline)
    return failPut(state, pending, 'quorum-lost', turn)
  if (isInTerm(state, pending.term, turn)) releaseWord(state, turn)
  reportEndedTerm(state, pending, turn)
}

function versionOf({ encoded, envelope }: PendingPut): Sibling {
  return latestOf(decodeObject(encoded, (envelope.message as Put).hash))
}

function reportEndedTerm(state: VnodeState, pending: PendingPut, turn: VnodeTurn): void {
  const isWrite = pending.response === undefined && (pending.envelope.message as Put).change !== 'merge'
  failPut(state, pending, 'coordinator-lost', turn, isWrite ? unconfirmedWrite(state, pending) : undefined)
}

function unconfirmedWrite({ term }: VnodeState, pending: PendingPut): UnconfirmedWrite {
  const { dot, stamp } = versionOf(pending)
  const lastWord = term.since === pending.term ? term.word : undefined
  return {
    dot,
    stamp,
    termUntil: lastWord === undefined ? stamp : timestampIn(lastWord),
    parent: pending.parent,
    response: responseOf(pending),
    unpurgedUntil: pending.transitDeadline,
  }
}

function respondToAll(state: VnodeState, pending: PendingPut, turn: VnodeTurn): void {
  const { envelope, followers, list, tally, level } = pending
  // After a crash, exact buckets ignore a replaced node until it has caught up (`isIntact`).
  const isReplaced = state.transfers.length > 0 && !list.includes(state.self.node)
  if (isReplaced && tally.dw > 0 && pending.response === undefined && !(envelope.message as Put).exact)
    acknowledgeForSuccessor(state, envelope, responseOf(pending), level, turn)
  else
    turn.send(envelope.from as Address<'gateway'>, pending.response ?? responseOf(pending), envelope.request)
  for (const { envelope, response } of followers)
    turn.send(envelope.from as Address<'gateway'>, response, envelope.request)
  notePutEnded(state, pending, true, turn)
}

function responseOf({ tally, context, level, existed, previous, result }: PendingPut): PutResponse {
  const stored = countBits(tally.stored)
  const durable = countBits(tally.durable)
  return { type: 'put-answered', context, stored, durable, level, existed, previous, result }
}

/** Maps each indeterminate error code to its counterpart for a put that certainly had no effect. */
const withoutEffect = {
  'quorum-lost': 'unavailable',
  'coordinator-lost': 'decider-changed',
  deadline: 'expired',
} as const satisfies Record<string, ErrorCode>

export function failPut(
  state: VnodeState,
  pending: PendingPut,
  reason: keyof typeof withoutEffect,
  turn: VnodeTurn,
  unconfirmed?: UnconfirmedWrite,
): void {
  const { tally, envelope, response } = pending
  const code = response === undefined ? reason : withoutEffect[reason]
  const details: ErrorDetails = {
    needed: tally.w,
    stored: countBits(tally.stored),
    durable: countBits(tally.durable),
    dw: tally.dw,
    ...(tally.pw > 0 && { pw: tally.pw, atHome: countBits(tally.primariesStored) }),
  }
  const failure = { type: 'put-failed', code, details, ...(unconfirmed && { unconfirmed }) } as const
  turn.send(envelope.from as Address<'gateway'>, failure, envelope.request)
  for (const { envelope } of pending.followers) refuseAsNonDecider(envelope, turn)
  notePutEnded(state, pending, false, turn)
}
