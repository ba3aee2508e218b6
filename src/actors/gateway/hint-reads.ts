// Includes hints in reads (Dynamo 4.6). If a primary is unhealthy, the gateway asks the fallbacks for their
// hints of the key and merges these with the other responses.
//
// A hint is never a complete response, because it holds only the writes made while the primary was
// unreachable. If no primary responds and no fallback has a hint, it is unknown whether the key exists.

import { onlyMalformed } from '../../base/bytes.js'
import type { NodeId, RequestId } from '../../base/units.js'
import { singleAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { HintFetched } from '../../core/protocol/hint.js'
import { countBits, noteHintFound, noteReadFailed } from '../../core/quorum/tally.js'
import { majorityOf } from '../../core/quorum/transition.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { merge } from '../../core/versions/merge.js'
import { decodeObject } from '../../core/versions/object-codec.js'
import { hasFailedPrimary, readableFallbacks } from '../active-preference.js'
import type { GatewayTurn } from '../actor.js'
import { settleRead } from './read-verdict.js'
import type { GatewayState, HintRead, PendingRead } from './state.js'

/** The maximum number of fallbacks queried for one primary. */
const fallbacksMax = 8

/**
 * Returns a bitmask of the slots whose primaries are back, but may be missing writes that other nodes still
 * store as hints. Hints on the nodes in `passedOver` are ignored.
 */
export function slotsWithHints(
  replicas: readonly NodeId[],
  turn: GatewayTurn,
  passedOver: readonly NodeId[] = replicas,
): number {
  let slots = 0
  for (let slot = 0; slot < replicas.length; slot++) {
    if (turn.hasHintsBeside(replicas[slot] as NodeId, passedOver)) slots |= 1 << slot
  }
  return slots
}

type CountedRead = Pick<PendingRead, 'tally' | 'replicas'>

/**
 * Whether a read with a small r must not yet count the primaries that may be missing hinted writes. While
 * nodes only pause, a write reaches a majority of primaries, and too few have responded to include one.
 */
export function mayMissMajority(state: GatewayState, { tally, replicas }: CountedRead): boolean {
  const { n, r, failed, mayLackHints, primariesResponded } = tally
  if (mayLackHints === 0 || failed !== 0 || hasFailedPrimary(state, replicas, n)) return false
  return Math.max(r, countBits(primariesResponded)) < majorityOf(n).r
}

/** Whether a primary has received its hints since the read began, so that a new read need not wait. */
export function wereHintsDelivered({ tally, replicas }: CountedRead, turn: GatewayTurn): boolean {
  return (tally.mayLackHints & tally.complete & ~slotsWithHints(replicas, turn)) !== 0
}

/**
 * Queries the fallbacks of one primary, and returns false if there are none. All are queried, because a write
 * went to whichever node was the next healthy one at the time.
 */
export function readHints(
  state: GatewayState,
  request: RequestId,
  pending: PendingRead,
  slot: number,
  turn: GatewayTurn,
): boolean {
  // A read never starts without a ring.
  const ring = state.ring as Ring
  const { envelope, replicas, hintReads } = pending
  const { key, hash } = envelope.message
  const list = preferenceList(ring, partitionOf(ring, hash))
  const owner = replicas[slot] as NodeId
  const fallbacks = readableFallbacks(state, list, replicas.length)
    .filter((node) => !hintReads.some((other) => other.node === node && other.slot === slot))
    .slice(0, fallbacksMax)
  for (const node of fallbacks) {
    hintReads.push({ node, slot, hasResponded: false, hasHint: false, failed: false, wasRefused: false })
    const query = { type: 'fetch-hint', owner, key, hash } as const
    turn.send(singleAddress('hinted-handoff', node), query, request, envelope.deadline)
  }
  return fallbacks.length > 0
}

export function hintFetched(
  state: GatewayState,
  envelope: Envelope,
  message: HintFetched,
  turn: GatewayTurn,
): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'read') return
  const slot = pending.replicas.indexOf(message.owner)
  const read = pending.hintReads.find((each) => each.node === envelope.from.node && each.slot === slot)
  if (read === undefined) return
  read.hasResponded = true
  const { hash, conflicts } = pending.envelope.message
  if (message.object !== undefined) {
    try {
      pending.object = merge(pending.object, decodeObject(message.object, hash), conflicts)
      pending.differ = true
      noteHintFound(pending.tally, slot)
      read.hasHint = true
    } catch (error) {
      onlyMalformed(error)
      read.failed = true
    }
  }
  countHints(pending)
  settleRead(state, envelope.request, pending, turn)
}

/** Fails all pending hint reads from the node, because its error does not say which hint it concerns. */
export function hintReadsFailed(pending: PendingRead, node: NodeId, wasRefused: boolean): void {
  for (const read of pending.hintReads) {
    if (read.node !== node || read.hasResponded) continue
    read.hasResponded = true
    read.failed = true
    read.wasRefused = wasRefused
  }
  countHints(pending)
}

/**
 * Counts an incomplete response for each unreachable primary whose fallbacks have all responded. A node fills
 * only one slot, however many hints it has, and nodes with a hint are assigned first.
 */
function countHints(pending: PendingRead): void {
  const { tally, hintReads, replicas } = pending
  const used = new Set<NodeId>()
  const withoutHint: [number, readonly HintRead[]][] = []
  for (let slot = 0; slot < replicas.length; slot++) {
    const bit = 1 << slot
    const reads = hintReads.filter((each) => each.slot === slot)
    const isUnreachable = (tally.primariesLost & bit) !== 0
    if (!isUnreachable || reads.length === 0 || reads.some(({ hasResponded }) => !hasResponded)) continue
    tally.incomplete &= ~bit
    tally.fallbacksCounted &= ~bit
    tally.failed &= ~bit
    const keeper = reads.find(({ node, hasHint }) => hasHint && !used.has(node))
    if (keeper === undefined) withoutHint.push([slot, reads])
    else {
      used.add(keeper.node)
      tally.incomplete |= bit
      tally.fallbacksCounted |= bit
    }
  }
  for (const [slot, reads] of withoutHint) {
    // An unreadable hint may be the only copy of a write. A read with r = n must then fail, whereas a read
    // with a smaller r returns what the other replicas have.
    const mayMissWrite = tally.r === tally.n && reads.some(({ failed }) => failed)
    const free = mayMissWrite
      ? undefined
      : reads.find(({ node, wasRefused }) => !wasRefused && !used.has(node))
    if (free === undefined) noteReadFailed(tally, slot)
    else {
      used.add(free.node)
      tally.incomplete |= 1 << slot
    }
  }
}
