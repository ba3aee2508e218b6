// Read repair (Dynamo 5). After responding to the client, a read waits briefly for the other replicas, merges
// all responses, and sends the result to each replica that is missing part of it. `replicate` merges, so a
// late or repeated repair is harmless.
//
// Repair is best effort, and bounded in time and number. Keys that are never read are left to anti-entropy.

import type { Millis, NodeId, RequestId } from '../../base/units.js'
import { vnodeAddress } from '../../core/protocol/address.js'
import { hasSlot } from '../../core/quorum/tally.js'
import { partitionOf } from '../../core/ring/ring.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { acceptsWrites } from '../active-preference.js'
import type { GatewayTurn } from '../actor.js'
import type { GatewayState, PendingRead } from './state.js'

/** How long a read waits for the replicas that were not needed for its quorum. */
export const repairWaitMs: Millis = 100
/** With more pending requests than this, a read does not wait for the remaining replicas. */
const pendingMax = 4_096

export function settleRepair(
  state: GatewayState,
  request: RequestId,
  pending: PendingRead,
  turn: GatewayTurn,
): void {
  const { n, complete, incomplete, failed } = pending.tally
  const all = (1 << n) - 1
  if ((complete | incomplete | failed | pending.spare) !== all && state.pending.size <= pendingMax) return
  endRead(state, request, pending, turn)
}

/** Closes the read, and repairs the replicas that it found stale. */
export function endRead(
  state: GatewayState,
  request: RequestId,
  pending: PendingRead,
  turn: GatewayTurn,
): void {
  state.pending.delete(request)
  const { object, replicas, responses, tally, envelope, differ, corruptSlots } = pending
  const { ring } = state
  if (!differ || object === undefined || ring === undefined) return
  const { key, hash } = envelope.message
  const encoded = encodeObject(object, hash)
  const partition = partitionOf(ring, hash)
  // A replica with a corrupt copy counts as failed, but it can still store the good copy.
  const reached = tally.complete | tally.incomplete | corruptSlots
  for (let slot = 0; slot < replicas.length; slot++) {
    const node = replicas[slot] as NodeId
    if (!hasSlot(reached, slot) || !acceptsWrites(state, node)) continue
    const response = hasSlot(corruptSlots, slot) ? undefined : responses[slot]
    if (response !== undefined && Buffer.compare(response, encoded) === 0) continue
    const copy = { type: 'replicate', key, hash, object: encoded, level: 'memory' } as const
    turn.send(vnodeAddress(node, partition), copy, 0, pending.transitDeadline)
  }
}
