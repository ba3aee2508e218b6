// Implements `verify` and `repair` for a partition. The first live replica compares itself with each of the
// others, which is enough because two replicas that equal a third are equal.

import type { NodeId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { type Audit, addReports, emptyReport, type Synced } from '../../core/protocol/sync.js'
import { preferenceList } from '../../core/ring/preference.js'
import { acceptsWrites, hasDiedOrRestarted } from '../active-preference.js'
import { type GatewayTurn, startCountOf } from '../actor.js'
import { addPending, fail, type RequestKind } from './pending-requests.js'
import type { GatewayState, PendingAudit } from './state.js'

export function audit(state: GatewayState, envelope: Envelope<Audit>, turn: GatewayTurn): void {
  const { ring } = state
  const { partition, n } = envelope.message
  if (ring === undefined || partition >= ring.partitions) return fail({ envelope }, 'unavailable', {}, turn)
  const replicas = preferenceList(ring, partition).slice(0, n)
  const up = replicas.filter((node) => acceptsWrites(state, node))
  const pending: PendingAudit = {
    type: 'audit',
    envelope,
    replicas: up.slice(0, 1),
    startCounts: up.slice(0, 1).map((node) => startCountOf(state, node)),
    peers: up.slice(1),
    missing: replicas.filter((node) => !up.includes(node)),
    report: emptyReport,
  }
  askNext(state, pending, turn)
}

function askNext(state: GatewayState, pending: PendingAudit, turn: GatewayTurn): void {
  const { partition, repairs, deep } = pending.envelope.message
  const [leader] = pending.replicas
  const [peer] = pending.peers
  if (leader === undefined || peer === undefined) return respond(pending, turn)
  const request = addPending(state, pending, turn)
  turn.send(
    vnodeAddress(leader, partition),
    { type: 'sync', peer, repairs, deep, isRoutine: false, replicasMin: 0 },
    request,
  )
}

export function synced(state: GatewayState, envelope: Envelope, message: Synced, turn: GatewayTurn): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'audit') return
  state.pending.delete(envelope.request)
  const peer = pending.peers.shift() as NodeId
  pending.report = addReports(pending.report, message.report)
  if (message.failure !== undefined) pending.missing.push(peer)
  askNext(state, pending, turn)
}

function respond(pending: PendingAudit, turn: GatewayTurn): void {
  const { envelope, report, missing } = pending
  turn.send(envelope.from as Address<'client'>, { type: 'audit-answered', report, missing }, envelope.request)
}

export const auditKind: RequestKind<PendingAudit> = {
  /** Fails the request if the replica that runs the comparisons has died. The client may retry. */
  nodesChanged(state, request, pending, turn) {
    const [leader = 0] = pending.replicas
    if (!hasDiedOrRestarted(state, leader, pending.startCounts[0] ?? 0)) return
    state.pending.delete(request)
    fail(pending, 'unavailable', {}, turn)
  },
}
