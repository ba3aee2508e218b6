// Makes room in an object buffer when only one free segment is left. It tries these steps in order:
//
//     1. Compact the segment with the fewest live units, if at most 3/4 of it is live. Nothing is lost.
//     2. Drop expired objects (expiry.ts).
//     3. Evict with S3-FIFO (Yang et al., SOSP 2023).
//
// In S3-FIFO, new entries go to a small queue of segments. Those that are used again there move to the main
// queue. The others are dropped, and go straight to the main queue if they return soon. An entry in the main
// queue that was used since its last pass is appended again, with its use count decremented. A scan therefore
// does not disturb the main queue.
//
// Pool 0 gives up the space that other pools need, because each of them (pools.ts) is entitled to space up to
// its limit.
//
// Invariants: unflushed entries always survive. Each emptied segment yields at least an eighth of its size
// (1/32 with `avoidsEviction`), so the work per put is bounded.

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
  sparsest,
} from './segment-choice.js'

/** The most segments compacted for one put. More would not help entries too large to be packed together. */
const losslessTriesMax = 8
/** After this many segments have been reclaimed for one put, used entries are evicted like any others. */
const sparingTriesMax = 16
/** After this many segments have been reclaimed for one put, the put is refused. */
const triesMax = 64

/** Which entries survive when a segment is emptied, besides unflushed ones. */
type Survivors = 'all' | 'used' | 'none'

/** Makes room in this queue's open segment. Returns false if too much is unflushed. */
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

/** Frees one segment of a sparse buffer by moving its objects. Returns false if there is none. */
export function compactSparseSegment(entries: LiveEntries): boolean {
  const { arena } = entries
  const victim = sparsest(arena)
  if (victim < 0) return false
  entries.now = entries.lifetimes.wall()
  emptySegment(entries, victim, 'all', arena.queueOfSegment(victim))
  return true
}

/** Opens this queue's next segment, and scans the full one while it is still in the CPU cache. */
function openNext(entries: LiveEntries, queue: Queue): void {
  const full = entries.arena.openNext(queue)
  if (full >= 0) scanSegment(entries, full, false)
}

/** Makes room in the index for one more key. Returns false if too much is unflushed. */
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

/** Allocates an extent for one large entry in this queue. Returns its unit, or 0 if too much is unflushed. */
export function makeExtent(entries: LiveEntries, units: number, queue: Queue): number {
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
    const head = arena.firstOfExtent(segment)
    if (head >= 0) evictExtent(entries, head)
    assert(arena.reserve(segment), 'an extent is made of segments that can be emptied')
  }
  if (!isFree && !emptyReserved(entries, first, count, poolOf(queue))) {
    for (let segment = first; segment < first + count; segment++) arena.unreserve(segment)
    return 0
  }
  return arena.openExtent(first, count, queue)
}

/** Empties the segments reserved for an extent in this pool. The entries of other limited pools survive. */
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
    if (arena.isExtent(victim)) evictExtent(entries, victim)
    else emptySegment(entries, victim, 'none', queue)
  }
  for (let tries = 0; arena.freeSegments < wanted; tries++) {
    if (tries === triesMax || !reclaimSegment(entries, tries)) return false
  }
  return true
}

/**
 * Restores a free segment during adoption. A writer that died while emptying a segment may have left none.
 * The segment that it was copying to then has room for the remaining entries, after those already copied.
 */
export function regainFreeSegment(entries: LiveEntries): void {
  const { arena } = entries
  if (arena.freeSegments > 0) return
  const target = mostRoom(arena)
  const queue = arena.reopen(target)
  const victim = leastLive(arena, arena.segmentUnits)
  assert(victim >= 0 && arena.hasRoom(arena.liveIn(victim), queue), 'a crashed move leaves enough room')
  emptySegment(entries, victim, 'all', queue)
}

function reclaimSegment(entries: LiveEntries, tries: number): boolean {
  const { arena } = entries
  const unitsMax = entries.avoidsEviction ? (arena.segmentUnits * 31) >>> 5 : (arena.segmentUnits * 3) >>> 2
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
  if (!arena.isExtent(victim)) {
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
  arena.moveExtent(victim, mainOf(queue))
  return true
}

function evictExtent(entries: LiveEntries, first: number): void {
  const unit = entries.arena.firstUnit(first)
  entries.evict(entries.index.findUnit(entries.words[unit * 2 + entryWord.hash] as number, unit), unit)
}

/** Whether an entry was used since its last pass through the main queue, or twice in the small queue. */
export function wasUsed(entries: LiveEntries, slot: number, unit: number): boolean {
  return entries.index.uses(slot) > (isSmall(entries.arena.queueOf(unit)) ? 1 : 0)
}

/**
 * Updates the use count of an entry that moves from `queue` to the end of the main queue. It must be used
 * again to survive further passes.
 */
export function noteSurvival(entries: LiveEntries, slot: number, queue: Queue): void {
  entries.index.setUses(slot, isSmall(queue) ? 0 : entries.index.uses(slot) - 1)
}

function emptySegment(entries: LiveEntries, segment: number, survivors: Survivors, queue: Queue): void {
  entries.arena.reserve(segment)
  moveSurvivors(entries, segment, survivors, queue)
  assert(entries.arena.liveIn(segment) === 0, 'a segment is reused only when it has no live entry')
  entries.arena.unreserve(segment)
}

/** Copies the survivors to the open segment of `queue`, and evicts the rest. */
function moveSurvivors(entries: LiveEntries, segment: number, survivors: Survivors, queue: Queue): void {
  const { arena, index, words } = entries
  const end = arena.endUnit(segment)
  // Used entries survive up to three quarters of the segment, so that every segment yields something.
  let allowance = (arena.segmentUnits * 3) >>> 2
  const start = arena.firstUnit(segment) + (arena.trimmed[segment] as number)
  for (let unit = start; unit < end && arena.liveIn(segment) > 0;) {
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
