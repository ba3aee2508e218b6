// Adoption: a node's new incarnation takes over the object buffer of the previous one, whose thread may have
// died at any instruction. It checks each index slot and repairs whatever a half-finished step left behind.
// It rebuilds nothing, because it may crash too, and readers keep reading in the meantime.
//
//     What a crash can leave                                    Repair
//     a put before its last store: an entry without a slot      none: its bytes are free
//     a removal: two slots that point to one entry, or a slot `index.remove`, which may itself be interrupted
//       with its new hash but still its old entry
//     a growing index: slots in the area that is not in use     `index.clearUnusedArea`
//
// Invariant: every object whose put returned true is either still there, or counted as `dropped` because its
// bytes fail the check.

import type { Key } from '../../base/units.js'
import { scanSegment } from './expiry.js'
import { entryHeaderBytes, entryState, entryWord, headerWord } from './layout.js'
import type { LiveEntries } from './live-entries.js'
import { regainFreeSegment } from './reclaim.js'

export type IsIntact = (key: Key, hash: number, value: Uint8Array) => boolean

export interface Adoption {
  readonly objects: number
  readonly unflushed: number
  /** The number of entries that failed the check. The node has lost these objects. */
  readonly dropped: number
}

/** Initializes a newly created `entries` from the contents of its memory. */
export function adoptMemory(
  entries: LiveEntries,
  isIntact: IsIntact,
): Adoption & { readonly sequence: number } {
  const { index, words, arena } = entries
  index.clearUnusedArea()
  // Deleted objects may still have rows, so only the store can now tell whether a key that is not in memory
  // exists.
  if (entries.hasUncommittedDeletes) {
    entries.hasAllRows = false
    entries.isLogRestored = false
  }
  entries.hasUncommittedDeletes = false
  const wasMoving = ((words[headerWord.moveCount] as number) & 1) === 1
  let dropped = 0
  for (let slot = 0; slot < index.slots; slot++) {
    for (let unit = index.unit(slot); unit !== 0; unit = index.unit(slot)) {
      const verdict = checkSlot(entries, slot, unit, isIntact)
      if (verdict === 'whole') break
      if (verdict === 'corrupt' || !wasMoving) {
        dropped++
        entries.isNodeComplete = false
        entries.hasAllRows = false
        entries.isLogRestored = false
      }
      // The next entry in the same probe sequence may move here, and is then checked as well.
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
 * Drops every entry that is marked flushed. Used when the store has lost rows: such an entry may be the
 * node's only copy, and nothing would write its row again.
 */
export function dropFlushed(entries: LiveEntries): void {
  const { index } = entries
  // This must come first. See the invariants in live-entries.ts.
  entries.hasAllRows = false
  for (let slot = 0; slot < index.slots; slot++) {
    // A removal may move the next entry of the probe sequence to this slot.
    for (let unit = index.unit(slot); unit !== 0; unit = index.unit(slot)) {
      if (entries.state(unit) !== entryState.flushed) break
      entries.removeSlot(slot, unit)
    }
  }
}

/** Classifies a slot as intact, left by an interrupted removal, or pointing to a corrupt live entry. */
function checkSlot(
  entries: LiveEntries,
  slot: number,
  unit: number,
  isIntact: IsIntact,
): 'whole' | 'moving' | 'corrupt' {
  const { arena, index, words } = entries
  const hash = index.hash(slot)
  if (!arena.canHold(unit, 0)) return 'corrupt'
  if (words[unit * 2 + entryWord.hash] !== hash) return 'moving'
  const keyLength = entries.keyLength(unit)
  const valueLength = entries.valueLength(unit)
  if (valueLength < 0 || !arena.canHold(unit, entryHeaderBytes + keyLength + valueLength)) return 'corrupt'
  const key = entries.key(unit)
  const found = index.find(key, hash)
  if (found !== slot) return found >= 0 && index.unit(found) === unit ? 'moving' : 'corrupt'
  const value = entries.value(unit, keyLength)
  return isIntact(key, hash >>> 0, value) ? 'whole' : 'corrupt'
}

/** Adds all live entries to the arena's counts. Returns the sequence number of the newest. */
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
    // Sequence numbers wrap at 2^32, so age is measured back from the newest.
    const age = -((newest - (words[unit * 2 + entryWord.sequence] as number)) >>> 0)
    arena.recount(unit, entries.units(unit), age)
  }
  return newest
}
