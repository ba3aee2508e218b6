// State of hinted handoff: how much the node keeps for each owner, and which hints are under way. The hints themselves are
// objects in the node's buffer and store, under keys of their own (core/protocol/hint.ts).

import type { Key, Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import { type Address, singleAddress } from '../../core/protocol/address.js'
import { keyOfHint } from '../../core/protocol/hint.js'
import type { NodeView } from '../../core/protocol/nodes.js'
import type { WalkedRow } from '../../core/protocol/pages.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { isHealthy } from '../active-preference.js'
import type { Turn } from '../actor.js'
import type { PageWalk } from '../page-walk.js'

/** The hints for one owner. `count` and `bytes` are estimates, until a delivery round finds no hint and removes the entry. */
export interface OwnerHints {
  count: number
  bytes: number
  /** Since when there have been hints for this owner without a break, but not before this life of the keeper. */
  since: Millis
  /**
   * Hints stored since the delivery round, or the pass that drops hints, began. With any, a round that finds no hint does not prove
   * that none is left.
   */
  storedInRound: number
  round: DeliveryRound | undefined
}

/** One pass over all hints for an owner. */
export interface DeliveryRound {
  /** The owner's life when the round began; 0 if it has left the cluster. A later life needs a new round. */
  readonly generation: number
  readonly walk: PageWalk
  /** Hints stored since the page was asked for: the page may show an earlier state of them. */
  readonly rewritten: Set<Key>
  /** When the current page arrived from the store. */
  pageAt: Millis
  unanswered: number
  found: number
  failed: number
}

/** A hint that was sent and is not confirmed yet. */
export interface Delivery {
  readonly owner: NodeId
  readonly hint: Key
  readonly hash: number
  readonly partition: Partition
  readonly bytes: number
  /** The hint has changed since it was sent: the confirmation does not cover the new state. */
  isStale: boolean
}

/** An operator's command to delete the hints for one owner: passes over them, until one finds none. */
export interface Drop {
  readonly walk: PageWalk
  /** Hints that the pass has found. */
  found: number
  /** How many hints there were when the drop began, less those deleted since. */
  left: number
}

export interface HintedHandoffState {
  readonly self: Address<'hinted-handoff'>
  ring: Ring | undefined
  nodes: readonly (NodeView | undefined)[]
  lastRequest: RequestId
  /** Owners for which the node keeps hints, or may keep some of an earlier life. */
  readonly owners: Map<NodeId, OwnerHints>
  readonly deliveries: Map<RequestId, Delivery>
  /** The same deliveries by the key of the hint. */
  readonly deliveriesByHint: Map<Key, Delivery>
  /** Owners to which an operator has stopped delivery. */
  readonly paused: Set<NodeId>
  /** Owners whose hints are being deleted for an operator. */
  readonly drops: Map<NodeId, Drop>
  /** Counts the hints of earlier lives. */
  counting: PageWalk | undefined
  /** When `reportMissedWrites` last told anti-entropy of this owner. */
  readonly reportedAt: Map<NodeId, Millis>
  /** When the next `hints-due` comes; 0 for none. */
  deliveryDue: Millis
  // Hints that will never be delivered. The owner lacks these writes until anti-entropy repairs it.
  /** Hints that no replica can store. */
  damaged: number
  /** Hints refused because of the limits of size and age. */
  refused: number
  /** Hints that an operator dropped. */
  dropped: number
}

/** True when hints for `owner` can be delivered: it is healthy, or has left the cluster, and other nodes have its keys. */
export function isDeliverable(state: HintedHandoffState, owner: NodeId): boolean {
  if (state.drops.has(owner) || state.paused.has(owner)) return false
  const hasLeft = state.ring !== undefined && !state.ring.nodes.includes(owner)
  return hasLeft || isHealthy(state, owner)
}

/** The least time between two reports for one owner. */
const reportEveryMs: Millis = 10_000

/** Tells anti-entropy on every node that `owner` lacks writes which no hint will bring. */
export function reportMissedWrites(state: HintedHandoffState, owner: NodeId, turn: Turn): void {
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
  turn: Turn,
): void {
  const key = keyOfHint(hint)
  const hash = hashOf(ring, key)
  turn.delete(partitionOf(ring, hash), hint, hash)
  hints.count = Math.max(0, hints.count - 1)
  hints.bytes = Math.max(0, hints.bytes - key.length - object.length)
}

/** The entry of this owner, which is made if it is missing. */
export function hintsOf(state: HintedHandoffState, owner: NodeId, now: Millis): OwnerHints {
  let hints = state.owners.get(owner)
  if (hints === undefined) {
    hints = { count: 0, bytes: 0, since: now, storedInRound: 0, round: undefined }
    state.owners.set(owner, hints)
  }
  return hints
}
