// Reassigns the nodes of a put that waits for a slow node and has no unused fallback.
//
// A fallback may be covering for a node that was slow only briefly. Once that node has stored the version
// too, the fallback is free to store a hint for the stalled slot. The put then needs only w healthy nodes.
//
// Invariant: a node counts for at most one slot.

import type { NodeId } from '../../base/units.js'
import { hasSlot } from '../../core/quorum/tally.js'
import { isHealthy, type KnownNodes } from '../active-preference.js'
import type { Asked, PendingPut } from './pending.js'

/** Returns the next node to ask on behalf of a stalled slot, and the slot that this node is to fill. */
export function reassign(known: KnownNodes, pending: PendingPut): Pick<Asked, 'node' | 'slot'> | undefined {
  const { list, tally, asked } = pending
  const usesFallback = tally.primariesLost !== 0 || asked.length > tally.n
  if (!usesFallback) return undefined
  const primaries = list.slice(0, tally.n)
  const stalled = primaries.findIndex((_, slot) => isStalled(known, pending, slot))
  if (stalled < 0) return undefined
  for (const [slot, node] of primaries.entries()) {
    const wasSkipped = isHealthy(known, node) && !asked.some((each) => each.node === node)
    const canHelp = hasSlot(tally.stored, slot) || isStalled(known, pending, slot)
    if (wasSkipped && canHelp) return { node, slot }
  }
  const node = releaseFallback(known, pending)
  return node === undefined ? undefined : { node, slot: stalled }
}

function isStalled(known: KnownNodes, { tally, asked }: PendingPut, slot: number): boolean {
  if (hasSlot(tally.stored | tally.failed, slot)) return false
  const last = asked.findLast((each) => each.slot === slot)
  return last !== undefined && !isHealthy(known, last.node)
}

/** Finds a healthy fallback whose slot has another copy, and stops counting it for that slot. */
function releaseFallback(known: KnownNodes, pending: PendingPut): NodeId | undefined {
  const copies = pending.asked.filter(({ node, copy }) => node !== 0 && copy !== 'none')
  for (const candidate of copies) {
    const { node, slot } = candidate
    const others = copies.filter((each) => each !== candidate && each.slot === slot)
    if (node === pending.list[slot] || !isHealthy(known, node) || others.length === 0) continue
    if (!others.some(({ copy }) => copy === 'durable')) {
      pending.tally.durable &= ~(1 << slot)
      pending.writers &= ~(1 << slot)
    }
    candidate.node = 0
    return node
  }
  return undefined
}
