// Collects hints ahead of a get, a listing or a range whose primaries cannot be relied on to have every
// write. That is the case if other nodes store hints for all of them, as with n = 1 after a node was slow,
// or if full disks keep the hints from being delivered. hint-reads.ts covers the primaries that are down.
//
// Invariant: the hints are read before the primaries. A hint is deleted only after its owner has stored it,
// so a write that is delivered in between is found at least once.

import type { NodeId, RequestId } from '../../base/units.js'
import { singleAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Ring } from '../../core/ring/ring.js'
import { isAlive, isReadable } from '../active-preference.js'
import { type GatewayTurn, startCountOf } from '../actor.js'
import { addPending, isPastDeadline, type RequestKind } from './pending-requests.js'
import type { GatewayState, HintQuery, HintResponse, HintSource, PendingHints } from './state.js'

/**
 * Returns the hints that a read of r of these replicas must collect first. Usually there are none. `paused`
 * lists the primaries whose writes the read must find without their response.
 */
export function hintSources(
  state: GatewayState,
  ring: Ring,
  replicas: readonly NodeId[],
  r: number,
  turn: GatewayTurn,
  paused: readonly NodeId[] = [],
): HintSource[] {
  const owners = replicas.filter((node) => turn.hasHintsBeside(node, replicas))
  if (!owners.some((node) => isAlive(state, node))) return []
  const unhinted = replicas.filter((node) => isAlive(state, node) && !owners.includes(node))
  const needed = paused.length > 0 || hasFullDisk(state, owners) ? r : 1
  if (unhinted.filter((node) => !paused.includes(node)).length >= needed) return []
  const keepers = ring.nodes.filter((node) => !replicas.includes(node) && isAlive(state, node))
  return sourcesAmong(ring, keepers, owners, turn)
}

/** Returns the pairs in which the keeper may store hints for the owner. */
export function sourcesAmong(
  ring: Ring,
  keepers: readonly NodeId[],
  owners: readonly NodeId[],
  turn: GatewayTurn,
): HintSource[] {
  return keepers.flatMap((keeper) => {
    const others = ring.nodes.filter((node) => node !== keeper)
    const kept = owners.filter((owner) => owner !== keeper && turn.hasHintsBeside(owner, others))
    return kept.map((owner) => ({ keeper, owner }))
  })
}

export function hasFullDisk({ nodes }: GatewayState, among: readonly NodeId[]): boolean {
  return among.some((node) => nodes[node]?.state === 'full')
}

/** Queries the sources one after the other, and then calls `query.proceed`. */
export function collectHints(
  state: GatewayState,
  envelope: PendingHints['envelope'],
  sources: readonly HintSource[],
  query: HintQuery,
  turn: GatewayTurn,
): void {
  askNext(state, { type: 'hints', envelope, sources, query, responses: [], startCount: 0 }, turn)
}

function isAwaited(state: GatewayState, { query }: PendingHints, keeper: NodeId): boolean {
  return query.awaitsUnhealthy ? isAlive(state, keeper) : isReadable(state, keeper)
}

function askNext(state: GatewayState, pending: PendingHints, turn: GatewayTurn): void {
  const { envelope, sources, query, responses } = pending
  for (const { keeper, owner } of sources.slice(responses.length)) {
    if (!isAwaited(state, pending, keeper)) {
      responses.push(undefined)
      continue
    }
    const request = addPending(state, { ...pending, startCount: startCountOf(state, keeper) }, turn)
    const message = query.messageFor(owner)
    const kind = message.type === 'fetch-hint' ? 'hinted-handoff' : 'host'
    return turn.send(singleAddress(kind, keeper), message, request, envelope.deadline)
  }
  query.proceed(responses, turn)
}

/** Returns false if the response belongs to another kind of request. */
export function hintsReceived(
  state: GatewayState,
  { request, message }: Envelope,
  turn: GatewayTurn,
): boolean {
  const pending = state.pending.get(request)
  if (pending?.type !== 'hints') return false
  noteResponse(state, request, pending, 'code' in message ? undefined : (message as HintResponse), turn)
  return true
}

function noteResponse(
  state: GatewayState,
  request: RequestId,
  pending: PendingHints,
  response: HintResponse | undefined,
  turn: GatewayTurn,
): void {
  // The sweep reports the timeout.
  if (isPastDeadline(pending, turn)) return
  state.pending.delete(request)
  pending.responses.push(response)
  askNext(state, pending, turn)
}

export const hintsKind: RequestKind<PendingHints> = {
  /** Stops waiting for a node that is unresponsive or has restarted. */
  nodesChanged(state, request, pending, turn) {
    const { keeper } = pending.sources[pending.responses.length] as HintSource
    if (!isAwaited(state, pending, keeper) || startCountOf(state, keeper) !== pending.startCount)
      noteResponse(state, request, pending, undefined, turn)
  },

  /** A put has written nothing yet. */
  code: ({ envelope }) => (envelope.message.type === 'put' ? 'expired' : 'deadline'),
}
