// Lets a coordinator that needs the logs of other nodes (dw > 1) go around one that has stalled
// (actors/stalls.ts). put-slots.ts then asks a replica that has the version in memory to log it too.
//
// Invariant: the stalled log's acknowledgement still counts when it arrives, so the quorum is unchanged.

import type { Millis } from '../../base/units.js'
import type { Put } from '../../core/protocol/write.js'
import { hasSlot } from '../../core/quorum/tally.js'
import type { VnodeTurn } from '../actor.js'
import { silenceEnd } from '../stalls.js'
import type { PendingPut } from './pending.js'
import type { VnodeState } from './state.js'

/** Whether the put needs another node's log, and has a spare replica that could take its place. */
export function avoidsStalledLogs({ n, w, dw, level }: Put): boolean {
  return dw > 1 && w < n && level !== 'memory'
}

/** Stops counting on a stalled log, at most once per put. `dueAt` is when this sweep was due. */
export function giveUpStalledLog(
  state: VnodeState,
  pending: PendingPut,
  dueAt: Millis,
  turn: VnodeTurn,
): boolean {
  if (!pending.mayHedge || pending.hasResponded) return false
  const { asked, writers, tally, begunAt } = pending
  const stalled = asked.find(
    ({ node, slot }) =>
      node !== state.self.node &&
      hasSlot(writers & ~tally.durable, slot) &&
      turn.peerLogs.isOverdue(node, pending.level, begunAt, silenceEnd(dueAt, turn.now)),
  )
  // If this node's own log is late too, the disk is slow for all of them.
  const isOwnLate = asked.some(({ node, copy }) => node === state.self.node && copy !== 'durable')
  if (stalled === undefined || isOwnLate || !turn.hedges.take(pending, turn)) return false
  pending.writers &= ~(1 << stalled.slot)
  return true
}
