// Enforces the limits of an object buffer's pools (pools.ts). A put that takes its pool over the limit evicts
// as many of the pool's oldest entries as necessary, using S3-FIFO. `Arena.trimmed` records how far a segment
// has been emptied, so a limit is accurate to one entry even though segments are large.
//
// An unflushed entry blocks trimming. It is marked overdue, and the journal writes its row in the next batch.
// Until then, the pool exceeds its limit by whatever is written in the meantime.
//
// Invariant: only the pool's own entries are evicted, and never an unflushed entry or the one that was just
// written.

import {
  extentStart,
  isSmall,
  mainOf,
  mainQueue,
  open,
  poolOf,
  type Queue,
  sealed,
  smallQueue,
} from './arena.js'
import { dropExpired } from './expiry.js'
import { entryState, entryWord, headerWord } from './layout.js'
import type { LiveEntries } from './live-entries.js'
import { makeRoom, noteSurvival, wasUsed } from './reclaim.js'

/** The most entries examined for one put. */
const stepsMax = 256
/** After this many steps, used entries are evicted like any others. */
const sparingStepsMax = 64
/** The most entries that are overdue at the same time. */
const overdueMax = 1024

/** Evicts entries from a pool until `wanted` more units fit within its limit. Keeps the entry at `newest`. */
export function trim(entries: LiveEntries, pool: number, wanted = 0, newest = 0): void {
  const { pools, words } = entries
  if (pools.needsUses(pool)) words[headerWord.countsReads] = 1
  if (!pools.isOver(pool, wanted)) return
  entries.now = entries.lifetimes.wall()
  new Trimming(entries, pool, wanted, newest).run()
}

class Trimming {
  private steps = 0
  private hasDroppedExpired = false
  /** The queue that has nothing left but the newest entry. */
  private exhausted: Queue = -1

  constructor(
    private readonly entries: LiveEntries,
    private readonly pool: number,
    private readonly wanted: number,
    private newest: number,
  ) {}

  run(): void {
    const { entries, pool, wanted } = this
    const { arena, pools } = entries
    while (pools.isOver(pool, wanted) && this.steps++ < stepsMax) {
      const segment = this.nextSegment()
      if (segment < 0) return
      if ((arena.trimmed[segment] as number) === 0 && this.dropExpired() === 'done') return
      // Dropping its expired entries may have freed the segment.
      if (isTrimmed(entries, segment)) continue
      if (this.step(segment) === 'stuck') return
    }
  }

  /**
   * Returns the oldest segment of the small queue while that queue holds more than a tenth of the limit, and
   * otherwise the oldest of the main queue.
   */
  private nextSegment(): number {
    const { entries, pool, exhausted } = this
    const { pools } = entries
    const small = pool * 2 + smallQueue
    const main = pool * 2 + mainQueue
    const first = pools.unitsOf(small) * 10 > pools.limitUnits(pool) ? small : main
    const second = first === small ? main : small
    const segment = first === exhausted ? -1 : oldestOf(entries, first)
    return segment >= 0 || second === exhausted ? segment : oldestOf(entries, second)
  }

  /** Drops expired entries before any live one is evicted. This runs once per trim. */
  private dropExpired(): 'done' | 'go-on' {
    if (this.hasDroppedExpired) return 'go-on'
    this.hasDroppedExpired = true
    const { entries, pool, wanted } = this
    return dropExpired(entries, () => !entries.pools.isOver(pool, wanted), pool) ? 'done' : 'go-on'
  }

  /**
   * Evicts a segment's next entry, or moves it to the end of the main queue. Returns 'stuck' if the pool
   * cannot be trimmed further now.
   */
  private step(segment: number): 'stuck' | 'go-on' {
    const { entries } = this
    const { arena, index, words } = entries
    const unit = arena.firstUnit(segment) + (arena.trimmed[segment] as number)
    const queue = arena.queueOfSegment(segment)
    if (unit === this.newest) {
      if (this.exhausted >= 0) return 'stuck'
      this.exhausted = queue
      return 'go-on'
    }
    const units = entries.units(unit)
    const slot = index.findUnit(words[unit * 2 + entryWord.hash] as number, unit)
    const isUnflushed = slot >= 0 && (entries.state(unit) & entryState.unflushed) !== 0
    if (isUnflushed) {
      this.noteOverdue(segment, unit)
      return 'stuck'
    }
    const isUsed =
      slot >= 0 &&
      this.steps < sparingStepsMax &&
      wasUsed(entries, slot, unit) &&
      entries.endOf(unit) > entries.now
    const isExtent = arena.isExtent(segment)
    if (isUsed && !isExtent && !arena.hasRoom(units, mainOf(queue)))
      return this.makeRoom(units, mainOf(queue)) ? 'go-on' : 'stuck'
    if (isUsed) noteSurvival(entries, slot, queue)
    if (isExtent && isUsed) arena.moveExtent(segment, mainOf(queue))
    else {
      // Update this first, because the segment may be free afterwards.
      arena.trimmed[segment] = (arena.trimmed[segment] as number) + units
      if (isUsed) entries.move(slot, unit, units, mainOf(queue))
      else if (slot >= 0) entries.evict(slot, unit)
    }
    return 'go-on'
  }

  /** Marks as overdue the segment's unflushed entries, from `first` on, that are due to be evicted next. */
  private noteOverdue(segment: number, first: number): void {
    const { entries, pool, wanted } = this
    const { arena, index, overdue, pools, words } = entries
    // The journal has not taken the last ones yet, or is writing this one.
    if (overdue.size > 0 || (entries.state(first) & entryState.flushing) !== 0) return
    const end = arena.endUnit(segment)
    let excess = 2 * (pools.excess(pool) + wanted)
    for (let unit = first; unit < end && excess > 0 && overdue.size < overdueMax;) {
      const units = entries.units(unit)
      const hash = words[unit * 2 + entryWord.hash] as number
      const isAlive = index.findUnit(hash, unit) >= 0
      if (isAlive && (entries.state(unit) & entryState.unflushed) !== 0)
        overdue.set(entries.key(unit), hash >>> 0)
      if (isAlive) excess -= units
      unit = arena.isExtent(segment) ? end : unit + units
    }
  }

  /** Returns whether the queue now has room. Any entry may have moved, including the newest. */
  private makeRoom(units: number, queue: Queue): boolean {
    const { entries, newest } = this
    const { index, words } = entries
    const hash = words[newest * 2 + entryWord.hash] as number
    const slot = newest === 0 ? -1 : index.findUnit(hash, newest)
    const sequence = words[newest * 2 + entryWord.sequence]
    if (slot >= 0) entries.arena.spared = entries.arena.segmentOf(newest)
    const hasRoom = makeRoom(entries, units, queue)
    entries.arena.spared = -1
    if (slot < 0 || index.findUnit(hash, newest) >= 0) return hasRoom
    this.newest = 0
    for (let place = index.home(hash); index.unit(place) !== 0; place++) {
      const unit = index.unit(place)
      if (index.hash(place) === hash && words[unit * 2 + entryWord.sequence] === sequence) this.newest = unit
    }
    return hasRoom
  }
}

function isTrimmed({ arena }: LiveEntries, segment: number): boolean {
  const state = arena.state[segment]
  const isInUse = state === open || state === sealed || state === extentStart
  return !isInUse || arena.firstUnit(segment) + (arena.trimmed[segment] as number) >= arena.endUnit(segment)
}

/** Returns the oldest segment in a queue that has entries left to examine, or -1. */
function oldestOf(entries: LiveEntries, queue: Queue): number {
  const { arena } = entries
  const last = arena.trimming[queue] as number
  if (last >= 0 && arena.queues[last] === queue && !isTrimmed(entries, last)) return last
  let best = -1
  let least = Number.POSITIVE_INFINITY
  for (let segment = 0; segment < arena.touched; segment++) {
    if (arena.queues[segment] !== queue || (arena.openedAt[segment] as number) >= least) continue
    if (isTrimmed(entries, segment)) continue
    best = segment
    least = arena.openedAt[segment] as number
  }
  arena.trimming[queue] = best
  return best
}

/** Gives these buckets pools with limits in bytes. Pool 0 absorbs the pools of all other buckets. */
export function limitPools(
  entries: LiveEntries,
  limits: readonly (readonly [bucket: string, bytes: number])[],
): void {
  const { arena, pools } = entries
  const wanted = new Map(limits)
  for (const name of pools.names()) {
    if (wanted.has(name)) continue
    arena.dissolve(pools.named(name))
    // This bucket's missing rows now count like those of any other bucket. Clear the flag before removing the
    // pool, for the sake of readers that still know its name.
    if (!entries.hasAllRows) entries.hasAllRows = false
    entries.rowDrops++
    pools.remove(name)
  }
  for (const [name, bytes] of wanted) pools.limit(name, bytes)
}

/** Moves a slot's entry to its bucket's pool if it is in another one, and enforces that pool's limit. */
export function settlePools(entries: LiveEntries, slot: number): void {
  const { arena, index } = entries
  const unit = index.unit(slot)
  const key = entries.key(unit)
  const pool = entries.poolForValue(
    key,
    entries.value(unit, key.length),
    (entries.state(unit) & entryState.volatile) !== 0,
  )
  const old = arena.queueOf(unit)
  if (poolOf(old) !== pool) {
    const queue = pool * 2 + mainQueue
    const units = entries.units(unit)
    const segment = arena.segmentOf(unit)
    if (arena.isExtent(segment)) arena.moveExtent(segment, isSmall(old) ? queue - 1 : queue)
    else if (arena.hasRoom(units, queue)) entries.move(slot, unit, units, queue)
    // Another entry may be in the slot now.
    else if (makeRoom(entries, units, queue) && index.unit(slot) !== 0) return settlePools(entries, slot)
  }
  if (pool > 0) trim(entries, pool)
}
