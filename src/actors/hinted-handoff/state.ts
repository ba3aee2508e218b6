// The state of hinted handoff: how much the node stores for each owner, and which hints are in flight. The
// hints themselves are objects in the node's buffer and store, under special keys (core/protocol/hint.ts).

import type { Key, Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import { singleAddress } from '../../core/protocol/address.js'
import { keyOfHint } from '../../core/protocol/hint.js'
import type { WalkedRow } from '../../core/protocol/pages.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { isHealthy } from '../active-preference.js'
import type { ActorState, StorageTurn } from '../actor.js'
import type { PageWalk } from '../page-walk.js'

/**
 * The hints for one owner. `count` and `bytes` are estimates, until a delivery round finds no hint and
 * removes the entry.
 */
export interface OwnerHints {
  count: number
  bytes: number
  /** Since when this node has continuously had hints for the owner. It never predates this incarnation. */
  since: Millis
  /**
   * The number of hints stored since the delivery round or drop pass started. Unless it is 0, a round that
   * finds no hints does not prove that none are left.
   */
  storedInRound: number
  round: DeliveryRound | undefined
  /** True while this incarnation knows of no such hint, and only checks whether it has inherited any. */
  isAssumed: boolean
}

/** One pass over all hints for an owner. */
export interface DeliveryRound {
  /**
   * The owner's start count when the round started, or 0 if it has left the cluster. If the owner restarts,
   * so does the round.
   */
  readonly startCount: number
  readonly walk: PageWalk
  /** The hints stored since the page was requested. The page may show outdated versions of them. */
  readonly rewritten: Set<Key>
  /** When the current page arrived from the store. */
  pageAt: Millis
  outstanding: number
  found: number
  failed: number
}

/** A hint that has been sent but not yet acknowledged. */
export interface Delivery {
  readonly owner: NodeId
  readonly hint: Key
  readonly hash: number
  readonly partition: Partition
  readonly bytes: number
  /** Whether the hint has changed since it was sent, so the acknowledgement does not cover its new state. */
  isStale: boolean
}

/** An operator's command to delete one owner's hints. It makes passes over them until a pass finds none. */
export interface Drop {
  readonly walk: PageWalk
  /** The number of hints found in the current pass. */
  found: number
  /** The number of hints when the drop started, minus those deleted since. */
  left: number
}

export interface HintedHandoffState extends ActorState<'hinted-handoff'> {
  /** The owners for which the node stores hints, or may have inherited some from an earlier incarnation. */
  readonly owners: Map<NodeId, OwnerHints>
  readonly deliveries: Map<RequestId, Delivery>
  /** The same deliveries, indexed by the hint's key. */
  readonly deliveriesByHint: Map<Key, Delivery>
  /** The owners for which an operator has paused delivery. */
  readonly paused: Set<NodeId>
  /** The owners whose hints are being dropped at an operator's request. */
  readonly drops: Map<NodeId, Drop>
  /** The walk that counts the hints of earlier incarnations. */
  counting: PageWalk | undefined
  /** When `reportMissedWrites` last notified anti-entropy about each owner. */
  readonly reportedAt: Map<NodeId, Millis>
  /** When the next `hints-due` fires, or 0 if no timer is set. */
  deliveryDue: Millis
  // Counts of hints that will never be delivered. The owner is missing these writes until anti-entropy
  // repairs it.
  /** The number of corrupt hints, which no replica can store. */
  corrupt: number
  /** Hints refused because of the size or age limit. */
  refused: number
  /** Hints that an operator dropped. */
  dropped: number
}

/**
 * Whether hints for `owner` can be delivered: either it is healthy, or it has left the cluster and other
 * nodes have its keys. A departing node ignores a pause, because its departure waits for its hints.
 */
export function isDeliverable(state: HintedHandoffState, owner: NodeId): boolean {
  if (state.drops.has(owner) || (state.paused.has(owner) && !isDeparting(state))) return false
  const hasLeft = state.ring !== undefined && !state.ring.nodes.includes(owner)
  return hasLeft || isHealthy(state, owner)
}

/** Whether this node is leaving the cluster, is being replaced, or has left. */
function isDeparting({ ring, self }: HintedHandoffState): boolean {
  return ring !== undefined && !(ring.change?.owners ?? ring.nodes).includes(self.node)
}

/** The minimum interval between two reports for one owner. */
const reportEveryMs: Millis = 10_000

/** Notifies anti-entropy on every node that `owner` is missing writes that no hint will deliver. */
export function reportMissedWrites(state: HintedHandoffState, owner: NodeId, turn: StorageTurn): void {
  const reportedAt = state.reportedAt.get(owner) ?? -reportEveryMs
  if (state.ring === undefined || turn.now < reportedAt + reportEveryMs) return
  state.reportedAt.set(owner, turn.now)
  for (const node of state.ring.nodes) {
    turn.send(singleAddress('anti-entropy', node), { type: 'writes-missed', owner })
  }
}

/** Deletes a hint that will not be delivered. */
export function deleteHint(
  hints: OwnerHints,
  ring: Ring,
  { key: hint, object }: WalkedRow,
  turn: StorageTurn,
): void {
  const key = keyOfHint(hint)
  const hash = hashOf(ring, key)
  turn.objects.delete(partitionOf(ring, hash), hint, hash)
  hints.count = Math.max(0, hints.count - 1)
  hints.bytes = Math.max(0, hints.bytes - key.length - object.length)
}

/** Returns the owner's entry, creating it if necessary. */
export function hintsOf(state: HintedHandoffState, owner: NodeId, now: Millis): OwnerHints {
  return state.owners.getOrInsertComputed(owner, () => ({
    count: 0,
    bytes: 0,
    since: now,
    storedInRound: 0,
    round: undefined,
    isAssumed: false,
  }))
}

/** True if the node is certain that it stores no hints. Their deletion may not be fsynced yet. */
export function hasNoHints({ ring, owners, drops }: HintedHandoffState): boolean {
  return ring !== undefined && owners.size === 0 && drops.size === 0
}
