// Hints as a part of reads (Dynamo 4.6). Where a primary is not healthy, the gateway asks its fallbacks for their hints of the
// key and merges them with the other answers. A hint is never a complete answer: it holds what was written while the primary
// was away, and nothing older. When no primary answers and no fallback has a hint, it is unknown whether the key exists.

import { onlyMalformed } from '../../base/bytes.js'
import type { NodeId, RequestId } from '../../base/units.js'
import { singleAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { HintFetched } from '../../core/protocol/hint.js'
import { noteHintFound, noteReadFailed } from '../../core/quorum/tally.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { merge } from '../../core/versions/merge.js'
import { decodeObject } from '../../core/versions/object-codec.js'
import { readableFallbacks } from '../active-preference.js'
import type { Turn } from '../actor.js'
import { settleRead } from './read-verdict.js'
import type { GatewayState, HintRead, PendingRead } from './state.js'

/** Fallbacks that are asked for one primary, at most. */
const fallbacksMax = 8

/**
 * Slots, as bits, of primaries that are back and may lack writes that other nodes still keep as hints for them. `passedOver`: nodes whose
 * hints do not matter.
 */
export function slotsWithHints(
  replicas: readonly NodeId[],
  turn: Turn,
  passedOver: readonly NodeId[] = replicas,
): number {
  let slots = 0
  for (let slot = 0; slot < replicas.length; slot++) {
    if (turn.hasHintsBeside(replicas[slot] as NodeId, passedOver)) slots |= 1 << slot
  }
  return slots
}

/**
 * Asks the fallbacks of one primary. All of them, because the fallback that took a write was the next healthy node then, and need
 * not be now. False when there is none.
 */
export function readHints(
  state: GatewayState,
  request: RequestId,
  pending: PendingRead,
  slot: number,
  turn: Turn,
): boolean {
  // A read only begins with a ring.
  const ring = state.ring as Ring
  const { envelope, replicas, hintReads } = pending
  const { key, hash } = envelope.message
  const list = preferenceList(ring, partitionOf(ring, hash))
  const owner = replicas[slot] as NodeId
  const fallbacks = readableFallbacks(state, list, replicas.length)
    .filter((node) => !hintReads.some((other) => other.node === node && other.slot === slot))
    .slice(0, fallbacksMax)
  for (const node of fallbacks) {
    hintReads.push({ node, slot, answered: false, hasHint: false, failed: false })
    const question = { type: 'fetch-hint', owner, key, hash } as const
    turn.send(singleAddress('hinted-handoff', node), question, request, envelope.deadline)
  }
  return fallbacks.length > 0
}

export function hintFetched(state: GatewayState, envelope: Envelope, message: HintFetched, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'read') return
  const slot = pending.replicas.indexOf(message.owner)
  const read = pending.hintReads.find((each) => each.node === envelope.from.node && each.slot === slot)
  if (read === undefined) return
  read.answered = true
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

/** A failure does not say which of the node's hints it concerns: all that are open with it have failed. */
export function hintReadsFailed(pending: PendingRead, node: NodeId): void {
  for (const read of pending.hintReads) {
    if (read.node !== node || read.answered) continue
    read.answered = true
    read.failed = true
  }
  countHints(pending)
}

/**
 * Fills the slots of absent primaries whose fallbacks have all answered, each as an incomplete answer. A node fills one slot,
 * however many hints it has. Nodes with a hint come first.
 */
function countHints(pending: PendingRead): void {
  const { tally, hintReads, replicas } = pending
  const used = new Set<NodeId>()
  const withoutHint: [number, readonly HintRead[]][] = []
  for (let slot = 0; slot < replicas.length; slot++) {
    const bit = 1 << slot
    const reads = hintReads.filter((each) => each.slot === slot)
    const isAway = (tally.primariesLost & bit) !== 0
    if (!isAway || reads.length === 0 || reads.some(({ answered }) => !answered)) continue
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
    // A hint that cannot be read may be the only copy of a write. A read of all replicas must fail then. A read of fewer
    // answers with what the others have.
    const mayMissWrite = tally.r === tally.n && reads.some(({ failed }) => failed)
    const free = mayMissWrite ? undefined : reads.find(({ node }) => !used.has(node))
    if (free === undefined) noteReadFailed(tally, slot)
    else {
      used.add(free.node)
      tally.incomplete |= 1 << slot
    }
  }
}
