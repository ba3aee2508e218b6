// Makes room in an object buffer when one free segment is left, in this order:
//     1. Empty the segment with the fewest live units into another one, if at most 3/4 are live. Nothing is lost.
//     2. Drop objects that have expired (expiry.ts).
//     3. Evict by S3-FIFO (Yang et al., SOSP 2023). New entries are in a small queue of segments. Those that were used again there move
//        to the main queue; the others are dropped, and go straight to the main queue if they come back soon. An entry of the main
//        queue that was used since its last pass is appended again, with one use less. So a scan leaves the main queue alone.
//
// Pool 0 pays for the room that others need, because each other pool (pools.ts) has its own room up to its limit.
//
// Invariants: unflushed entries always survive. Each emptied segment yields at least an eighth of itself, so a put's work is bounded.

import { assert } from '../../base/assert.js'
import { isSmall, mainOf, poolOf, type Queue } from './arena.js'
import { dropExpired, scanSegment } from './expiry.js'
import { entryState, entryWord } from './layout.js'
import type { LiveEntries } from './live-entries.js'
import {
  cheapestNeighbours,
  freeNeighbours,
  leastLive,
  leastUnflushed,
  mostRoom,
  nextToEvict,
  poolToEvict,
  shouldCompact,
} from './segment-choice.js'

/**
 * Segments emptied without loss for one put. Entries too large to be packed together gain nothing by more.
 */
const losslessTriesMax = 8
/** Segments reclaimed for one put before used entries are evicted like others. */
const sparingTriesMax = 16
/** Segments reclaimed for one put before it is refused. */
const triesMax = 64

/** Which entries survive when a segment is emptied, besides unflushed ones. */
type Survivors = 'all' | 'used' | 'none'

/** Makes room in the open segment of this queue. False: too much is unflushed. */
export function makeRoom(entries: LiveEntries, units: number, queue: Queue): boolean {
  const { arena } = entries
  entries.now = entries.lifetimes.wall()
  for (let tries = 0; tries < triesMax; tries++) {
    if (arena.hasRoom(units, queue)) return true
    if (arena.freeSegments > 1) {
      const victim = shouldCompact(arena) ? leastLive(arena, arena.segmentUnits >>> 1) : -1
      if (victim < 0) openNext(entries, queue)
      else emptySegment(entries, victim, 'all', arena.queueOfSegment(victim))
    } else if (!reclaimSegment(entries, tries)) return false
  }
  return arena.hasRoom(units, queue)
}

/** Opens the next segment of this queue, and scans the full one while it is in the processor's caches. */
function openNext(entries: LiveEntries, queue: Queue): void {
  const full = entries.arena.openNext(queue)
  if (full >= 0) scanSegment(entries, full, false)
}

/** Makes room in the index for one more key. False: too much is unflushed. */
export function makeSlot(entries: LiveEntries): boolean {
  const hasPlace = () => entries.objects < entries.index.objectsMax
  if (hasPlace()) return true
  entries.now = entries.lifetimes.wall()
  if (dropExpired(entries, hasPlace)) return true
  for (let tries = 0; tries < triesMax && entries.objects >= entries.index.objectsMax; tries++) {
    if (!evictOldest(entries, tries < sparingTriesMax)) return false
  }
  return hasPlace()
}

/** Makes a run for one large entry of this queue. Returns its unit, or 0 if too much is unflushed. */
export function makeRun(entries: LiveEntries, units: number, queue: Queue): number {
  const { arena } = entries
  const count = Math.ceil(units / arena.segmentUnits)
  entries.now = entries.lifetimes.wall()
  let first = freeNeighbours(arena, count)
  if (first < 0 && dropExpired(entries, () => freeNeighbours(arena, count) >= 0))
    first = freeNeighbours(arena, count)
  const isFree = first >= 0
  if (!isFree) first = cheapestNeighbours(arena, count, poolOf(queue))
  if (first < 0) return 0
  for (let segment = first; segment < first + count; segment++) {
    const head = arena.firstOfRun(segment)
    if (head >= 0) evictRun(entries, head)
    assert(arena.reserve(segment), 'a run is made of segments that can be emptied')
  }
  if (!isFree && !emptyReserved(entries, first, count, poolOf(queue))) {
    for (let segment = first; segment < first + count; segment++) arena.unreserve(segment)
    return 0
  }
  return arena.openRun(first, count, queue)
}

/** Empties the segments that are reserved for a run of this pool. What other pools have there survives. */
function emptyReserved(entries: LiveEntries, first: number, count: number, pool: number): boolean {
  const { arena } = entries
  for (let segment = first; segment < first + count; segment++) {
    const live = arena.liveIn(segment, first + count)
    if (live === 0) break
    const roomy = (arena.freeSegments - 1) * arena.segmentUnits > live
    if (!ensureFree(entries, 2)) return false
    const queue = arena.queueOfSegment(segment)
    const isOther = poolOf(queue) !== 0 && poolOf(queue) !== pool
    moveSurvivors(entries, segment, roomy || isOther ? 'all' : 'none', mainOf(queue))
  }
  return ensureFree(entries, 1)
}

/** Frees segments until `wanted` are free besides the reserved ones. */
function ensureFree(entries: LiveEntries, wanted: number): boolean {
  const { arena } = entries
  if (arena.freeSegments === 0) {
    // Even the segment that is kept free for survivors is reserved. Empty one whose survivors fit into the
    // open segment.
    const victim = leastUnflushed(arena)
    if (victim < 0) return false
    const queue = mainOf(arena.queueOfSegment(victim))
    if (!arena.hasRoom(arena.unflushedIn(victim), queue)) return false
    if (arena.isRun(victim)) evictRun(entries, victim)
    else emptySegment(entries, victim, 'none', queue)
  }
  for (let tries = 0; arena.freeSegments < wanted; tries++) {
    if (tries === triesMax || !reclaimSegment(entries, tries)) return false
  }
  return true
}

/**
 * For adoption: a writer that died while it emptied a segment may leave none free. Then the segment that it
 * copied to has room for the remaining entries, behind those that it had copied.
 */
export function regainFreeSegment(entries: LiveEntries): void {
  const { arena } = entries
  if (arena.freeSegments > 0) return
  const target = mostRoom(arena)
  const queue = arena.reopen(target)
  const victim = leastLive(arena, arena.segmentUnits)
  assert(victim >= 0 && arena.hasRoom(arena.liveIn(victim), queue), 'a death leaves room for what it moved')
  emptySegment(entries, victim, 'all', queue)
}

function reclaimSegment(entries: LiveEntries, tries: number): boolean {
  const { arena } = entries
  const unitsMax = (arena.segmentUnits * 3) >>> 2
  let victim = tries < losslessTriesMax ? leastLive(arena, unitsMax) : -1
  if (victim < 0 && dropExpired(entries, (segment) => arena.liveIn(segment) <= unitsMax)) {
    if (arena.freeSegments > 1) return true
    victim = leastLive(arena, unitsMax)
  }
  if (victim < 0) return evictOldest(entries, tries < sparingTriesMax)
  emptySegment(entries, victim, 'all', arena.queueOfSegment(victim))
  return true
}

function evictOldest(entries: LiveEntries, sparesUsed: boolean): boolean {
  const { arena, index, words } = entries
  const victim = nextToEvict(arena, poolToEvict(arena, entries.pools))
  if (victim < 0) return false
  const queue = arena.queueOfSegment(victim)
  if (!arena.isRun(victim)) {
    emptySegment(entries, victim, sparesUsed ? 'used' : 'none', mainOf(queue))
    return true
  }
  const unit = arena.firstUnit(victim)
  const slot = index.findUnit(words[unit * 2 + entryWord.hash] as number, unit)
  if (!sparesUsed || !wasUsed(entries, slot, unit)) {
    entries.evict(slot, unit)
    return true
  }
  noteSurvival(entries, slot, queue)
  arena.moveRun(victim, mainOf(queue))
  return true
}

function evictRun(entries: LiveEntries, first: number): void {
  const unit = entries.arena.firstUnit(first)
  entries.evict(entries.index.findUnit(entries.words[unit * 2 + entryWord.hash] as number, unit), unit)
}

/** Whether an entry was used since its last pass, or twice since it was new. */
export function wasUsed(entries: LiveEntries, slot: number, unit: number): boolean {
  return entries.index.uses(slot) > (isSmall(entries.arena.queueOf(unit)) ? 1 : 0)
}

/** A used entry of `queue` moves to the end of the main queue. It must be used again to survive once more. */
export function noteSurvival(entries: LiveEntries, slot: number, queue: Queue): void {
  entries.index.setUses(slot, isSmall(queue) ? 0 : entries.index.uses(slot) - 1)
}

function emptySegment(entries: LiveEntries, segment: number, survivors: Survivors, queue: Queue): void {
  entries.arena.reserve(segment)
  moveSurvivors(entries, segment, survivors, queue)
  entries.arena.unreserve(segment)
}

/** Copies the survivors to the open segment of `queue`, and evicts the rest. */
function moveSurvivors(entries: LiveEntries, segment: number, survivors: Survivors, queue: Queue): void {
  const { arena, index, words } = entries
  const end = arena.endUnit(segment)
  // Used entries survive up to three quarters of the segment, so that every segment yields something.
  let allowance = (arena.segmentUnits * 3) >>> 2
  const start = arena.firstUnit(segment) + (arena.trimmed[segment] as number)
  for (let unit = start; unit < end && arena.liveIn(segment) > 0; ) {
    const units = entries.units(unit)
    assert(unit + units <= end, 'entries follow each other to the end of what is used')
    const slot = index.findUnit(words[unit * 2 + entryWord.hash] as number, unit)
    if (slot >= 0) {
      const isUnflushed = (entries.state(unit) & entryState.unflushed) !== 0
      const isExpired = !isUnflushed && entries.isExpired(unit)
      const isUsed = survivors === 'used' && !isExpired && allowance >= units && wasUsed(entries, slot, unit)
      if (isUnflushed || isUsed || (survivors === 'all' && !isExpired)) {
        if (isUsed) noteSurvival(entries, slot, arena.queueOfSegment(segment))
        allowance -= units
        if (!arena.hasRoom(units, queue)) openNext(entries, queue)
        entries.move(slot, unit, units, queue)
      } else entries.evict(slot, unit)
    }
    unit += units
  }
}
