// A node's new life takes over the object buffer of the last one, whose thread may have died at any instruction. It checks each slot
// of the index and repairs what a half-done step left. It rebuilds nothing, since it may die as well, and readers go on meanwhile.
//
// What a death can leave                                      Repair
//     a put before its last store: an entry without a slot      none: its bytes are free
//     a removal: two slots that point to one entry, or a slot   `index.remove`, which may itself die at any instruction
//       with its new hash and still its old entry
//     a growing index: slots in the area that is not in use     `index.clearUnusedArea`
//
// Invariant: each object whose put returned true is still there, or counts as `dropped` because its bytes fail the check.

import type { Key } from '../../base/units.js'
import { scanSegment } from './expiry.js'
import { entryHeaderBytes, entryState, entryWord, headerWord } from './layout.js'
import type { LiveEntries } from './live-entries.js'
import { regainFreeSegment } from './reclaim.js'

export type IsWhole = (key: Key, hash: number, value: Uint8Array) => boolean

export interface Adoption {
  readonly objects: number
  readonly unflushed: number
  /** Entries that failed the check: the node has lost these objects. */
  readonly dropped: number
}

/** Fills `entries`, which are new, from their memory. */
export function adoptMemory(
  entries: LiveEntries,
  isWhole: IsWhole,
): Adoption & { readonly sequence: number } {
  const { index, words, arena } = entries
  index.clearUnusedArea()
  // Deleted objects may still have rows. Only the store can tell now whether a key that memory lacks exists.
  if (entries.hasPendingDeletes) {
    entries.hasAllRows = false
    entries.isLogRestored = false
  }
  entries.hasPendingDeletes = false
  const wasMoving = ((words[headerWord.moveCount] as number) & 1) === 1
  let dropped = 0
  for (let slot = 0; slot < index.slots; slot++) {
    for (let unit = index.unit(slot); unit !== 0; unit = index.unit(slot)) {
      const verdict = checkSlot(entries, slot, unit, isWhole)
      if (verdict === 'whole') break
      if (verdict === 'damaged' || !wasMoving) {
        dropped++
        entries.isNodeComplete = false
        entries.hasAllRows = false
        entries.isLogRestored = false
      }
      // The next entry of the same probe sequence may move here: it is checked as well.
      index.remove(slot)
    }
  }
  index.endMoves()
  const newest = recount(entries)
  for (let slot = 0; slot < index.slots; slot++) {
    const unit = index.unit(slot)
    if (unit === 0 || (entries.state(unit) & entryState.unflushed) === 0) continue
    entries.setState(unit, entryState.unflushed)
    arena.countUnflushed(unit, entries.units(unit))
    index.unflushed.add(slot)
    entries.unflushedObjects++
  }
  arena.finishRecount()
  regainFreeSegment(entries)
  entries.now = entries.lifetimes.wall()
  for (let segment = 0; segment < arena.touched; segment++)
    if (arena.isFull(segment)) scanSegment(entries, segment, false)
  return { objects: entries.objects, unflushed: entries.unflushedObjects, dropped, sequence: newest }
}

/**
 * Drops every entry that is marked flushed. For a store that has lost rows: such an entry may be the node's only
 * copy, and nothing would write its row again.
 */
export function dropFlushed(entries: LiveEntries): void {
  const { index } = entries
  // First, see LiveEntries.
  entries.hasAllRows = false
  for (let slot = 0; slot < index.slots; slot++) {
    // A removal may move the next entry of the probe sequence to this slot.
    for (let unit = index.unit(slot); unit !== 0; unit = index.unit(slot)) {
      if (entries.state(unit) !== entryState.flushed) break
      entries.removeSlot(slot, unit)
    }
  }
}

/** `moving`: left by a removal. `damaged`: a live entry whose bytes are wrong. */
function checkSlot(
  entries: LiveEntries,
  slot: number,
  unit: number,
  isWhole: IsWhole,
): 'whole' | 'moving' | 'damaged' {
  const { arena, index, words } = entries
  const hash = index.hash(slot)
  if (!arena.canHold(unit, 0)) return 'damaged'
  if (words[unit * 2 + entryWord.hash] !== hash) return 'moving'
  const keyLength = entries.keyLength(unit)
  const valueLength = entries.valueLength(unit)
  if (valueLength < 0 || !arena.canHold(unit, entryHeaderBytes + keyLength + valueLength)) return 'damaged'
  const key = entries.key(unit)
  const found = index.find(key, hash)
  if (found !== slot) return found >= 0 && index.unit(found) === unit ? 'moving' : 'damaged'
  const value = entries.value(unit, keyLength)
  return isWhole(key, hash >>> 0, value) ? 'whole' : 'damaged'
}

/** Counts all live entries into the arena. Returns the sequence of the newest. */
function recount(entries: LiveEntries): number {
  const { arena, index, words } = entries
  entries.pools.clearAllCounts()
  let newest = 0
  let isFirst = true
  for (let slot = 0; slot < index.slots; slot++) {
    const unit = index.unit(slot)
    if (unit === 0) continue
    const sequence = words[unit * 2 + entryWord.sequence] as number
    if (isFirst || ((sequence - newest) | 0) > 0) newest = sequence
    isFirst = false
    entries.objects++
  }
  for (let slot = 0; slot < index.slots; slot++) {
    const unit = index.unit(slot)
    if (unit === 0) continue
    // Sequences wrap at 2^32, so age counts back from the newest.
    const age = -((newest - (words[unit * 2 + entryWord.sequence] as number)) >>> 0)
    arena.recount(unit, entries.units(unit), age)
  }
  return newest
}
