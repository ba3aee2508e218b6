// The operator's commands for hints: stop delivery to an owner, resume it, or drop the hints of an owner. Dropped hints are
// writes that the owner lacks until anti-entropy repairs it.

import { limits } from '../../base/limits.js'
import type { NodeId } from '../../base/units.js'
import type { DropHints, PauseHints } from '../../protocol/hint.js'
import type { RowsRead } from '../../protocol/pages.js'
import type { Ring } from '../../ring/ring.js'
import { nextRequest, type Turn } from '../actor.js'
import type { PageWalk } from '../page-walk.js'
import { askPage, awaitsPage, hasEnded, newWalk, takePage } from '../page-walk.js'
import { armDelivery, endRound } from './deliver.js'
import {
  type Drop,
  deleteHint,
  type HintedHandoffState,
  hintsOf,
  type OwnerHints,
  reportMissedWrites,
} from './state.js'

export function pauseHints(state: HintedHandoffState, message: PauseHints, turn: Turn): void {
  const { owner, paused } = message
  if (!paused) {
    state.paused.delete(owner)
    return armDelivery(state, turn, 1)
  }
  state.paused.add(owner)
  const hints = state.owners.get(owner)
  if (hints?.round !== undefined) endRound(state, owner, hints)
}

export function dropHints(state: HintedHandoffState, message: DropHints, turn: Turn): void {
  const { owner } = message
  if (state.ring === undefined) return
  const hints = hintsOf(state, owner, turn.now)
  if (hints.round !== undefined) endRound(state, owner, hints)
  beginPass(state, owner, hints, hints.count, turn)
}

function beginPass(
  state: HintedHandoffState,
  owner: NodeId,
  hints: OwnerHints,
  left: number,
  turn: Turn,
): void {
  hints.storedInRound = 0
  const walk = newWalk('hints', [owner], turn.now)
  state.drops.set(owner, { walk, found: 0, left })
  readPageToDrop(state, walk, turn)
}

function readPageToDrop(state: HintedHandoffState, walk: PageWalk, turn: Turn): void {
  askPage(walk, state.self, nextRequest(state), turn, limits.hintsInFlightMax, 'client')
}

/** False when the rows were not read to be dropped. */
export function dropPage(
  state: HintedHandoffState,
  ring: Ring,
  request: number,
  message: RowsRead,
  turn: Turn,
): boolean {
  for (const [owner, drop] of state.drops) {
    if (!awaitsPage(drop.walk, request)) continue
    const hints = hintsOf(state, owner, turn.now)
    for (const row of message.rows) deleteHint(hints, ring, row, turn)
    state.dropped += message.rows.length
    drop.found += message.rows.length
    drop.left -= message.rows.length
    takePage(drop.walk, message)
    if (!hasEnded(drop.walk)) readPageToDrop(state, drop.walk, turn)
    else passEnded(state, owner, hints, drop, message.failed, turn)
    return true
  }
  return false
}

/**
 * Begins another pass if this one has found hints: a page shows only some of those that are in memory alone. But new hints that
 * arrive all the time do not keep the drop from ending. Hints that are left stay listed, and are delivered or dropped later.
 */
function passEnded(
  state: HintedHandoffState,
  owner: NodeId,
  hints: OwnerHints,
  drop: Drop,
  hasFailed: boolean,
  turn: Turn,
): void {
  const hasNew = hints.storedInRound > 0
  if (!hasFailed && drop.found > 0 && (drop.left > 0 || !hasNew)) {
    return beginPass(state, owner, hints, drop.left, turn)
  }
  state.drops.delete(owner)
  state.reportedAt.delete(owner)
  reportMissedWrites(state, owner, turn)
  if (!hasFailed && drop.found === 0 && !hasNew) state.owners.delete(owner)
  else armDelivery(state, turn)
}
