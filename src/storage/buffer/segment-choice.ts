// Chooses the segments that reclaim.ts empties: the one with the least live data for compaction, the oldest
// in a queue for eviction, and adjacent ones for a large entry. Each choice scans a few numbers per segment,
// which takes a microsecond per thousand segments.
//
// Nothing here modifies the arena. Reserved segments are never chosen, and open ones only for an extent.

import {
  type Arena,
  extentStart,
  free,
  mainQueue,
  open,
  poolOf,
  type Queue,
  sealed,
  smallQueue,
} from './arena.js'
import type { Pools } from './pools.js'

/**
 * The ratio of used memory to live data at which segments are compacted, even though untouched memory
 * remains. At 2, random overwrites leave a fifth of the chosen segment live, which must be copied. At 3, they
 * leave a fifteenth.
 */
const usedPerLive = 3
const usedPerLiveThrifty = 1.25
/** The segments that a pool may have beyond its limit: two that are open, and two that are being emptied. */
const spareSegments = 4
/** Taking space from another pool costs this many times as much as taking it from pool 0. */
const otherPoolCost = 8

/** Whether to compact a segment rather than touch new memory: true once two thirds of used memory is dead. */
export function shouldCompact(arena: Arena): boolean {
  const { touched, state } = arena
  if (touched < 8 || touched === arena.segments) return false
  let spare = 0
  // One free segment is kept for survivors.
  for (let segment = arena.freeFrom; segment < touched; segment++)
    if (state[segment] === free && ++spare > 1) return false
  return arena.liveUnits * (arena.isThrifty ? usedPerLiveThrifty : usedPerLive) < touched * arena.segmentUnits
}

/**
 * Returns the sealed segment with the most dead units, if a thrifty buffer should compact it, or else -1. At
 * least a quarter of it is dead, so repeated compaction comes to an end.
 */
export function sparsest(arena: Arena): number {
  const { touched, state, segmentUnits } = arena
  const usedSegments = arena.segments - arena.freeSegments - spareSegments
  if (arena.liveUnits * usedPerLiveThrifty >= usedSegments * segmentUnits) return -1
  let best = -1
  let most = segmentUnits >>> 2
  for (let segment = 0; segment < touched; segment++) {
    const dead = (arena.used[segment] as number) - arena.liveIn(segment)
    if (state[segment] !== sealed || dead < most) continue
    best = segment
    most = dead
  }
  return best
}

/** Returns the sealed segment with the fewest live units, or -1 if that is more than `unitsMax`. */
export function leastLive(arena: Arena, unitsMax: number): number {
  const { touched, state, live } = arena
  let best = -1
  let least = unitsMax + 1
  for (let segment = 0; segment < touched; segment++) {
    if (state[segment] !== sealed || (live[segment] as number) >= least) continue
    best = segment
    least = live[segment] as number
  }
  return best
}

/**
 * Returns the pool that must give up space. That is pool 0, unless another pool is far over its limit, which
 * can happen because overwritten entries occupy space until their segments are emptied.
 */
export function poolToEvict(arena: Arena, pools: Pools): number {
  if (pools.size === 0) return 0
  for (let pool = 1; pool * 2 < arena.queueSegments.length; pool++) {
    const used = arena.segmentsOfPool(pool) - spareSegments
    if (used > 0 && used * arena.segmentUnits * 8 > pools.limitUnits(pool) * 9) return pool
  }
  return 0
}

/**
 * Returns the segment or extent to evict from. That is the oldest in the pool's small queue while that queue
 * has more than a tenth of the pool's segments, and otherwise the oldest in its main queue. If the pool has
 * no candidate, pool 0 is tried, and then the largest pool. Segments that are mostly unflushed come last.
 * Returns -1 if even the best one would yield less than an eighth of its size.
 */
export function nextToEvict(arena: Arena, pool: number): number {
  let best = oldestOfPool(arena, pool)
  if (best < 0 && pool > 0) best = oldestOfPool(arena, 0)
  const largest = best < 0 ? largestPool(arena) : 0
  if (largest > 0) best = oldestOfPool(arena, largest)
  if (best >= 0) return best
  best = leastUnflushed(arena)
  return best >= 0 && arena.unflushedIn(best) <= arena.segmentUnits - (arena.segmentUnits >>> 3) ? best : -1
}

function oldestOfPool(arena: Arena, pool: number): number {
  const small = pool * 2 + smallQueue
  const main = pool * 2 + mainQueue
  const isSmallFull = (arena.queueSegments[small] as number) * 10 > segmentsFor(arena, pool)
  const half = arena.segmentUnits >>> 1
  const best = oldestIn(arena, isSmallFull ? small : main, half)
  return best >= 0 ? best : oldestIn(arena, isSmallFull ? main : small, half)
}

/** The pool with the most segments besides pool 0, or 0. */
function largestPool(arena: Arena): number {
  let best = 0
  let most = 0
  for (let pool = 1; pool * 2 < arena.queueSegments.length; pool++) {
    if (arena.segmentsOfPool(pool) <= most) continue
    best = pool
    most = arena.segmentsOfPool(pool)
  }
  return best
}

/** Returns the number of segments available to a pool. Pool 0 gets those that the others do not use. */
function segmentsFor(arena: Arena, pool: number): number {
  if (pool > 0) return arena.segmentsOfPool(pool)
  let segments = arena.segments
  for (let queue = 2; queue < arena.queueSegments.length; queue++)
    segments -= arena.queueSegments[queue] as number
  return segments
}

function oldestIn(arena: Arena, queue: Queue, unflushedMax: number): number {
  const { touched, state, queues, unflushed, openedAt } = arena
  let best = -1
  let least = Number.POSITIVE_INFINITY
  for (let segment = 0; segment < touched; segment++) {
    if (queues[segment] !== queue || (openedAt[segment] as number) >= least) continue
    if (segment === arena.spared) continue
    const most = state[segment] === sealed ? unflushedMax : state[segment] === extentStart ? 0 : -1
    if ((unflushed[segment] as number) > most) continue
    best = segment
    least = openedAt[segment] as number
  }
  return best
}

/** Returns the full segment that is due for a scan first, or -1. Considers only `pool`, if it is given. */
export function firstToExpire(arena: Arena, pool?: number): number {
  const { touched, scanAt } = arena
  let best = -1
  let least = Number.POSITIVE_INFINITY
  for (let segment = 0; segment < touched; segment++) {
    if ((scanAt[segment] as number) >= least || !arena.isFull(segment)) continue
    if (pool !== undefined && poolOf(arena.queueOfSegment(segment)) !== pool) continue
    best = segment
    least = scanAt[segment] as number
  }
  return best
}

/** The segment or extent with the fewest unflushed units, or -1. */
export function leastUnflushed(arena: Arena): number {
  const { touched, state, unflushed } = arena
  let best = -1
  let least = Number.POSITIVE_INFINITY
  for (let segment = 0; segment < touched; segment++) {
    if ((state[segment] !== sealed && state[segment] !== extentStart) || segment === arena.spared) continue
    if ((unflushed[segment] as number) >= least) continue
    best = segment
    least = unflushed[segment] as number
  }
  return best
}

/** The sealed segment with the most room after its last entry, or -1. */
export function mostRoom(arena: Arena): number {
  let best = -1
  for (let segment = 0; segment < arena.touched; segment++) {
    if (arena.state[segment] !== sealed) continue
    if (best < 0 || (arena.used[segment] as number) < (arena.used[best] as number)) best = segment
  }
  return best
}

/** Returns the first of `count` adjacent free segments if one more segment is free, and otherwise -1. */
export function freeNeighbours(arena: Arena, count: number): number {
  const { segments, state } = arena
  if (arena.freeSegments <= count) return -1
  let found = 0
  for (let segment = arena.freeFrom; segment < segments; segment++) {
    found = state[segment] === free ? found + 1 : 0
    if (found === count) return segment - count + 1
  }
  return -1
}

/** Returns the first of the `count` adjacent segments that are cheapest to empty for this pool, or -1. */
export function cheapestNeighbours(arena: Arena, count: number, pool: number): number {
  let best = -1
  let least = Number.POSITIVE_INFINITY
  let sum = 0
  let blocked = -1
  for (let segment = 0; segment < arena.segments; segment++) {
    const cost = costOf(arena, segment, pool)
    if (cost < 0) blocked = segment
    sum += cost
    if (segment >= count) sum -= costOf(arena, segment - count, pool)
    const first = segment - count + 1
    if (first <= blocked || first < 0 || sum >= least) continue
    least = sum
    best = first
  }
  return best
}

/**
 * The cost of emptying a segment: its live units, with unflushed ones counted four times because they must be
 * copied. Returns -1 if it cannot be emptied now.
 */
function costOf(arena: Arena, segment: number, pool: number): number {
  const state = arena.state[segment]
  if (state === free) return 0
  if (state === sealed || state === open)
    return (arena.liveIn(segment) + 3 * arena.unflushedIn(segment)) * costFor(arena, segment, pool)
  const first = arena.firstOfExtent(segment)
  if (first < 0 || arena.unflushedIn(first) > 0) return -1
  return arena.segmentUnits * costFor(arena, first, pool)
}

function costFor(arena: Arena, segment: number, pool: number): number {
  const owner = poolOf(arena.queueOfSegment(segment))
  return owner === 0 || owner === pool ? 1 : otherPoolCost
}
