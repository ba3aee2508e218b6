// The actor that serves the requests of clients: its state, and a switch over its messages.

import { unreachable } from '../../base/assert.js'
import { NumberMap } from '../../base/number-map.js'
import type { Incarnation } from '../../base/units.js'
import type { Address } from '../../protocol/address.js'
import type { Envelope, GatewayMessage } from '../../protocol/envelope.js'
import type { Tally } from '../../protocol/key-list.js'
import type { Scan } from '../../protocol/pages.js'
import type { Range } from '../../protocol/range.js'
import type { Get } from '../../protocol/read.js'
import type { Audit } from '../../protocol/sync.js'
import type { Put } from '../../protocol/write.js'
import { type Actor, firstRequest, type Turn } from '../actor.js'
import { audit, synced } from './audit.js'
import { putAnswered, putFailed } from './coordinated-put.js'
import { decisionAnswered, decisionFailed } from './decided.js'
import { replicated, replicateFailed } from './direct-put.js'
import { get } from './get.js'
import { hintFetched } from './hint-reads.js'
import { nodesChanged, requestSweepDue, ringChanged } from './kinds.js'
import { startLogRotation } from './log-writers.js'
import { put } from './put.js'
import { entriesFailed, entriesFetched, range } from './range.js'
import { fetched, fetchFailed } from './read.js'
import { pageFailed, pageFetched, scan } from './scan.js'
import type { GatewayState, PendingDecision } from './state.js'
import { accountsFailed, accountsFetched, tally } from './tally.js'
import { UnseenWrites } from './unseen-writes.js'

/** Differs from the actor of the node's vnodes, which is the incarnation itself. */
function actorOf(incarnation: Incarnation): Incarnation {
  return Math.max(1, (incarnation + 2 ** 52) % 2 ** 53)
}

export const gatewayActor: Actor<GatewayState, GatewayMessage> = {
  start(self: Address, turn: Turn): GatewayState {
    return {
      self: self as Address<'gateway'>,
      ring: undefined,
      nodes: [],
      lastRequest: firstRequest(turn),
      actor: actorOf(turn.incarnation),
      counter: 0,
      lastStamp: 0,
      lastAttempt: actorOf(turn.incarnation),
      logRotation: startLogRotation(),
      pending: new NumberMap(),
      unseenWrites: new UnseenWrites(turn.travelEnd - turn.now),
      sweeping: false,
    }
  },

  receive(state: GatewayState, envelope: Envelope<GatewayMessage>, turn: Turn): void {
    const message = envelope.message
    switch (message.type) {
      case 'get':
        return get(state, envelope as Envelope<Get>, turn)
      case 'fetched':
        return fetched(state, envelope, message, turn)
      case 'hint-fetched':
        return hintFetched(state, envelope, message, turn)
      case 'fetch-failed':
        return fetchFailed(state, envelope, message, turn)
      case 'put':
        return put(state, envelope as Envelope<Put>, turn)
      case 'put-answered': {
        const decision = decisionOf(state, envelope)
        if (decision === undefined) return putAnswered(state, envelope, message, turn)
        return decisionAnswered(state, envelope.request, decision, message, turn)
      }
      case 'put-failed': {
        const decision = decisionOf(state, envelope)
        if (decision === undefined) return putFailed(state, envelope, message, turn)
        return decisionFailed(state, envelope.request, decision, message, turn)
      }
      case 'scan':
        return scan(state, envelope as Envelope<Scan>, turn)
      case 'page-fetched':
        return pageFetched(state, envelope, message, turn)
      case 'page-failed':
        return pageFailed(state, envelope, turn)
      case 'tally':
        return tally(state, envelope as Envelope<Tally>, turn)
      case 'accounts-fetched':
        return accountsFetched(state, envelope, message, turn)
      case 'accounts-failed':
        return accountsFailed(state, envelope, turn)
      case 'range':
        return range(state, envelope as Envelope<Range>, turn)
      case 'entries-fetched':
        return entriesFetched(state, envelope, message, turn)
      case 'entries-failed':
        return entriesFailed(state, envelope, message, turn)
      case 'audit':
        return audit(state, envelope as Envelope<Audit>, turn)
      case 'synced':
        return synced(state, envelope, message, turn)
      case 'replicated':
        return replicated(state, envelope, message, turn)
      case 'replicate-failed':
        return replicateFailed(state, envelope, message, turn)
      case 'request-sweep-due':
        return requestSweepDue(state, turn)
      case 'nodes-changed':
        return nodesChanged(state, message, turn)
      case 'ring-changed':
        return ringChanged(state, message)
    }
    return unreachable(message)
  },
}

/** The open request that a decider has answered; undefined for an answer to another one. */
function decisionOf({ pending }: GatewayState, { request }: Envelope): PendingDecision | undefined {
  const open = pending.get(request)
  return open?.type === 'decision' ? open : undefined
}
