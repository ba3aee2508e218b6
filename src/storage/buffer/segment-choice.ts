// Chooses the segments that reclaim.ts empties: the one with the least live data if nothing may be lost, the oldest of a queue for an
// eviction, neighbours for a large entry. Scans a few numbers for each segment: a microsecond for a thousand segments.
//
// Nothing is changed here. Reserved segments are never chosen, open ones only for a run.

import {
  type Arena,
  free,
  mainQueue,
  open,
  poolOf,
  type Queue,
  runStart,
  sealed,
  smallQueue,
} from './arena.js'
import type { Pools } from './pools.js'

/**
 * Used memory for each live byte, before segments are emptied although there is memory that was never used.
 * At 2, random overwrites leave a fifth of the chosen segment alive, which must be copied; at 3, a fifteenth.
 */
const usedPerLive = 3
/** Segments that a pool may have beyond its limit: two are open, and two are being emptied. */
const spareSegments = 4
/** To take room from another pool costs so much more than from pool 0. */
const otherPoolCost = 8

/** Whether to empty a segment rather than use new memory: two thirds of the used memory are dead. */
export function shouldCompact(arena: Arena): boolean {
  const { touched, state } = arena
  if (touched < 8 || touched === arena.segments) return false
  let spare = 0
  // One free segment is kept for survivors.
  for (let segment = arena.freeFrom; segment < touched; segment++)
    if (state[segment] === free && ++spare > 1) return false
  return arena.liveUnits * usedPerLive < touched * arena.segmentUnits
}

/** The sealed segment with the fewest live units, if those are at most `unitsMax`; otherwise -1. */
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
 * The pool that must give room: one that has much more than its limit, because overwritten entries take room
 * until their segments are emptied; otherwise pool 0.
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
 * The segment or run to evict from: the oldest of the pool's small queue while that has more than a tenth of
 * the pool's segments, otherwise the oldest of its main queue. When it has nothing to give, pool 0 must, and then
 * the largest pool. Segments that are mostly unflushed come last. -1 if even the best one would yield less than an eighth.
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

/** Pool 0 has the segments that the others leave. */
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
    const most = state[segment] === sealed ? unflushedMax : state[segment] === runStart ? 0 : -1
    if ((unflushed[segment] as number) > most) continue
    best = segment
    least = openedAt[segment] as number
  }
  return best
}

/** The full segment that is due for a scan first, or -1. Of one pool, if `pool` is given. */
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

/** The segment or run with the fewest unflushed units, or -1. */
export function leastUnflushed(arena: Arena): number {
  const { touched, state, unflushed } = arena
  let best = -1
  let least = Number.POSITIVE_INFINITY
  for (let segment = 0; segment < touched; segment++) {
    if ((state[segment] !== sealed && state[segment] !== runStart) || segment === arena.spared) continue
    if ((unflushed[segment] as number) >= least) continue
    best = segment
    least = unflushed[segment] as number
  }
  return best
}

/** The sealed segment with the most room behind its last entry, or -1. */
export function mostRoom(arena: Arena): number {
  let best = -1
  for (let segment = 0; segment < arena.touched; segment++) {
    if (arena.state[segment] !== sealed) continue
    if (
      best < 0 ||
      arena.endUnit(segment) - arena.firstUnit(segment) < arena.endUnit(best) - arena.firstUnit(best)
    ) {
      best = segment
    }
  }
  return best
}

/** First of `count` free neighbours, if one more segment is free; otherwise -1. */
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

/** First of the `count` neighbours that lose the least when they are emptied for this pool, or -1. */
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

/** Live units, unflushed ones counted four times because they must be copied. -1: cannot be emptied now. */
function costOf(arena: Arena, segment: number, pool: number): number {
  const state = arena.state[segment]
  if (state === free) return 0
  if (state === sealed || state === open)
    return (arena.liveIn(segment) + 3 * arena.unflushedIn(segment)) * costFor(arena, segment, pool)
  const first = arena.firstOfRun(segment)
  if (first < 0 || arena.unflushedIn(first) > 0) return -1
  return arena.segmentUnits * costFor(arena, first, pool)
}

function costFor(arena: Arena, segment: number, pool: number): number {
  const owner = poolOf(arena.queueOfSegment(segment))
  return owner === 0 || owner === pool ? 1 : otherPoolCost
}
