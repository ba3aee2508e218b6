// The hinted handoff actor (Dynamo 4.6), which stores writes for unhealthy primaries and delivers them once
// those recover. Every node has one.

import { unreachable } from '../../base/assert.js'
import { copyBytes } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, NodeId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { Envelope, HintedHandoffMessage } from '../../core/protocol/envelope.js'
import {
  type DropHints,
  type FetchHint,
  hintKey,
  type PauseHints,
  type StoreHint,
} from '../../core/protocol/hint.js'
import type { RowsRead } from '../../core/protocol/pages.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { firstRequest, nextRequest, type ObjectActor, readsNothing, type StorageTurn } from '../actor.js'
import { awaitsPage, isWalkDone, newWalk, type PageWalk, requestPage, takePage } from '../page-walk.js'
import { unreadable } from '../storage.js'
import { isVolatileEntry } from '../vnode/handoff/cache-entries.js'
import { storeCopy } from '../vnode/replicate.js'
import {
  armDelivery,
  countPage,
  endRound,
  hintsDue,
  nodesChanged,
  replicated,
  replicateFailed,
  ringChanged,
  rowsRead,
} from './deliver.js'
import {
  type Drop,
  deleteHint,
  type HintedHandoffState,
  hasNoHints,
  hintsOf,
  type OwnerHints,
  reportMissedWrites,
} from './state.js'

export const hintedHandoffActor: ObjectActor<HintedHandoffState, HintedHandoffMessage, StorageTurn> = {
  start(self: Address, turn: StorageTurn): HintedHandoffState {
    return {
      self: self as Address<'hinted-handoff'>,
      ring: undefined,
      nodes: [],
      lastRequest: firstRequest(turn),
      owners: new Map(),
      deliveries: new Map(),
      deliveriesByHint: new Map(),
      paused: new Set(),
      drops: new Map(),
      counting: undefined,
      reportedAt: new Map(),
      deliveryDue: 0,
      corrupt: 0,
      refused: 0,
      dropped: 0,
    }
  },

  reads(message: HintedHandoffMessage): Key | undefined {
    if (message.type === 'store-hint' || message.type === 'fetch-hint')
      return hintKey(message.owner, message.key)
    return readsNothing(message)
  },

  receive(state: HintedHandoffState, envelope: Envelope<HintedHandoffMessage>, turn: StorageTurn): void {
    const message = envelope.message
    switch (message.type) {
      case 'store-hint':
        return storeHint(state, envelope, message, turn)
      case 'fetch-hint':
        return fetchHint(state, envelope, message, turn)
      case 'replicated':
        return replicated(state, envelope, turn)
      case 'replicate-failed':
        return replicateFailed(state, envelope, message, turn)
      // Counting, dropping and delivery each recognize their own pages by the request ID.
      case 'rows-read':
        if (state.counting?.request === envelope.request)
          return countPage(state, state.counting, message, turn)
        if (state.ring !== undefined && dropPage(state, state.ring, envelope.request, message, turn)) return
        return rowsRead(state, envelope, message, turn)
      case 'hints-due':
        return hintsDue(state, turn)
      case 'pause-hints':
        return pauseHints(state, message, turn)
      case 'drop-hints':
        return dropHints(state, message, turn)
      case 'check-hints':
        return checkHints(state, envelope, turn)
      case 'nodes-changed':
        return nodesChanged(state, message, turn)
      case 'ring-changed':
        return ringChanged(state, message, turn)
    }
    return unreachable(message)
  },
}

// Storing and reading hints. A hint is stored by the same function as a replica's copy, and is merged with
// any earlier hint for the same owner and key.

export function storeHint(
  state: HintedHandoffState,
  envelope: Envelope,
  message: StoreHint,
  turn: StorageTurn,
): void {
  const { ring } = state
  const { owner, key, hash, object } = message
  // Such a write counts only on its primary, which may evict a later version before the hint arrives.
  if (isVolatileEntry(key, object)) {
    const failed = { type: 'replicate-failed', code: 'unavailable' } as const
    return turn.send(envelope.from as Address<'vnode'>, failed, envelope.request)
  }
  const known = state.owners.get(owner)
  const isFull = (known?.bytes ?? 0) + object.length > limits.hintBytesMax || turn.rarely('hint-refused')
  const isOld = known !== undefined && known.count > 0 && turn.now - known.since > limits.hintAgeMsMax
  if (ring === undefined || ((isFull || isOld) && !message.neededForQuorum)) {
    state.refused++
    turn.note(
      `refuses hints for node ${owner}: ${isFull ? 'the size limit is reached' : 'the age limit is reached'}`,
    )
    reportMissedWrites(state, owner, turn)
    const failed = { type: 'replicate-failed', code: 'overloaded' } as const
    return turn.send(envelope.from as Address<'vnode'>, failed, envelope.request)
  }
  const hint = hintKey(owner, key)
  const earlier = turn.objects.getEncoded(hint, hash)
  if (earlier === unreadable) {
    // Keep the earlier hint: it may be the only copy of a write, and may be readable next time. In contrast,
    // a replica's corrupt copy is replaced (vnode/replicate.ts), because other replicas have its contents.
    const failed = { type: 'replicate-failed', code: 'unreadable' } as const
    return turn.send(envelope.from as Address<'vnode'>, failed, envelope.request)
  }
  const bytesAdded = object.length + (earlier === undefined ? key.length : -earlier.length)
  if (storeCopy(partitionOf(ring, hash), hint, envelope, message, turn) === 'refused') return
  const hints = hintsOf(state, owner, turn.now)
  if (hints.count === 0) {
    hints.since = turn.now
    const health = state.nodes[owner]?.state ?? 'unreachable'
    turn.note(
      `keeps hints for node ${owner}, which ${health === 'up' ? 'has missed a write' : `is ${health}`}`,
    )
  }
  if (earlier === undefined) hints.count++
  turn.count('hintsKept')
  hints.bytes += bytesAdded
  hints.storedInRound++
  hints.isAssumed = false
  hints.round?.rewritten.add(hint)
  const delivery = state.deliveriesByHint.get(hint)
  if (delivery !== undefined) delivery.isStale = true
  armDelivery(state, turn)
}

export function fetchHint(
  _state: HintedHandoffState,
  envelope: Envelope,
  message: FetchHint,
  turn: StorageTurn,
): void {
  const gateway = envelope.from as Address<'gateway'>
  const found = turn.objects.getEncoded(hintKey(message.owner, message.key), message.hash)
  if (found === unreadable) {
    turn.send(gateway, { type: 'fetch-failed', code: 'unreadable' }, envelope.request)
    return
  }
  const object = found === undefined ? undefined : copyBytes(found)
  turn.send(
    gateway,
    { type: 'hint-fetched', owner: message.owner, object },
    envelope.request,
    turn.transitDeadline,
  )
}

/**
 * Reports `noHints` only once the deletion of all earlier hints is fsynced, because a power failure would
 * otherwise bring them back.
 */
function checkHints(state: HintedHandoffState, envelope: Envelope, turn: StorageTurn): void {
  const reaper = envelope.from as Address<'reaper'>
  const hintsLeft = { type: 'hints-checked', noHints: false } as const
  if (!hasNoHints(state)) return turn.send(reaper, hintsLeft, envelope.request)
  turn.sendDurable('disk', reaper, { type: 'hints-checked', noHints: true }, hintsLeft, envelope.request)
}

// Operator commands: pause or resume delivery to an owner, or drop its hints. The owner is missing the
// dropped writes until anti-entropy repairs it.

function pauseHints(state: HintedHandoffState, message: PauseHints, turn: StorageTurn): void {
  const { owner, paused } = message
  if (!paused) {
    state.paused.delete(owner)
    return armDelivery(state, turn, 1)
  }
  state.paused.add(owner)
  const hints = state.owners.get(owner)
  if (hints?.round !== undefined) endRound(state, owner, hints)
}

function dropHints(state: HintedHandoffState, message: DropHints, turn: StorageTurn): void {
  const { owner } = message
  if (state.ring === undefined) return
  const hints = hintsOf(state, owner, turn.now)
  if (hints.round !== undefined) endRound(state, owner, hints)
  startDropPass(state, owner, hints, hints.count, turn)
}

function startDropPass(
  state: HintedHandoffState,
  owner: NodeId,
  hints: OwnerHints,
  left: number,
  turn: StorageTurn,
): void {
  hints.storedInRound = 0
  const walk = newWalk('hints', [owner], turn.now)
  state.drops.set(owner, { walk, found: 0, left })
  readPageToDrop(state, walk, turn)
}

function readPageToDrop(state: HintedHandoffState, walk: PageWalk, turn: StorageTurn): void {
  requestPage(walk, state.self, nextRequest(state), turn, limits.hintsInFlightMax, 'client')
}

/** Deletes a page of hints. Returns false if the page was not requested by a drop. */
function dropPage(
  state: HintedHandoffState,
  ring: Ring,
  request: number,
  message: RowsRead,
  turn: StorageTurn,
): boolean {
  for (const [owner, drop] of state.drops) {
    if (!awaitsPage(drop.walk, request)) continue
    const hints = hintsOf(state, owner, turn.now)
    for (const row of message.rows) deleteHint(hints, ring, row, turn)
    state.dropped += message.rows.length
    drop.found += message.rows.length
    drop.left -= message.rows.length
    takePage(drop.walk, message)
    if (!isWalkDone(drop.walk)) readPageToDrop(state, drop.walk, turn)
    else finishDropPass(state, owner, hints, drop, message.failed, turn)
    return true
  }
  return false
}

/**
 * Starts another pass if this one found hints, because a page shows only some of the hints that are not
 * flushed yet. A steady stream of new hints does not keep the drop from finishing, though. Any remaining
 * hints stay listed, and are delivered or dropped later.
 */
function finishDropPass(
  state: HintedHandoffState,
  owner: NodeId,
  hints: OwnerHints,
  drop: Drop,
  hasFailed: boolean,
  turn: StorageTurn,
): void {
  const hasNew = hints.storedInRound > 0
  if (!hasFailed && drop.found > 0 && (drop.left > 0 || !hasNew)) {
    return startDropPass(state, owner, hints, drop.left, turn)
  }
  state.drops.delete(owner)
  state.reportedAt.delete(owner)
  reportMissedWrites(state, owner, turn)
  if (!hasFailed && drop.found === 0 && !hasNew) state.owners.delete(owner)
  else armDelivery(state, turn)
}
