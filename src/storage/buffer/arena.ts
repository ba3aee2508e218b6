// The segments of an object buffer, managed as in a log-structured file system. New entries are appended to
// an open segment. An entry larger than a segment gets an extent: adjacent segments of its own. This file
// tracks what each segment holds, and reclaim.ts empties them.
//
//     free --openNext--> open --seal--> sealed --reserve--> reserved --unreserve--> free
//                                                               (or sealed, if an entry is still live)
//
// Each pool (pools.ts) has two queues, and a segment belongs to one queue. The lowest free segment is used
// first, so that memory that is never needed never becomes resident.
//
// Invariants: for each segment, 0 <= unflushed <= live <= used, in units. When a put returns, at least one
// segment is free, so that another segment's live entries can be moved. A segment's reuse count increases
// after its last entry has died and before it is written again.

import { assert } from '../../base/assert.js'
import { headerWord } from './layout.js'
import type { Geometry } from './levels.js'
import type { Pools } from './pools.js'

/**
 * The queues of S3-FIFO. New entries go to the small queue. Entries that were used again, or that returned
 * after an eviction, go to the main queue. Pool p has the queues 2p and 2p + 1.
 */
export type Queue = number
/** The queues of pool 0. */
export const smallQueue: Queue = 0
export const mainQueue: Queue = 1

export function isSmall(queue: Queue): boolean {
  return (queue & 1) === 0
}

/** The main queue of the same pool. */
export function mainOf(queue: Queue): Queue {
  return queue | 1
}

export function poolOf(queue: Queue): number {
  return queue >>> 1
}

// States of a segment.
export const free = 0
/** The one segment in each queue that receives new entries. */
export const open = 1
export const sealed = 2
/** The first segment of an extent. */
export const extentStart = 3
/** A later segment of an extent. */
const extentRest = 4
/** About to be emptied, or to become part of an extent. */
const reserved = 5

/** The lowest free segments keep their pages, because the next puts use them. */
const residentFreeSegments = 4

export class Arena {
  /** True while saving memory matters more than the cost of compaction. */
  isThrifty = false
  readonly segments: number
  readonly segmentUnits: number
  private readonly tableWord: number
  private readonly arenaUnit: number
  private readonly shift: number
  readonly state: Uint8Array
  readonly queues: Uint8Array
  /** The number of units up to the end of each segment's last entry. */
  readonly used: Int32Array
  readonly live: Int32Array
  readonly unflushed: Int32Array
  /** The order in which the segments were opened, which is their position in the queue. */
  readonly openedAt: Float64Array
  /** When enough of each segment will have expired to justify another scan (expiry.ts). */
  readonly scanAt: Float64Array
  /** The number of units at the start of each segment that hold no live entry (trim.ts). */
  readonly trimmed: Int32Array
  /** The length of each extent, stored at its first segment. */
  private readonly extentSegments: Int32Array
  /** 1 for a segment that has become free since its pages were last discarded. */
  private readonly hasPages: Uint8Array
  private openings = 0
  /** The number of segments in each queue that are not free. */
  readonly queueSegments: Int32Array
  /** The open segment of each queue, or -1. */
  private readonly openSegment: number[]
  /** For each queue, the unit at which the next entry goes, and the end of its open segment. */
  private readonly appendAt: number[]
  private readonly appendEnd: number[]
  /** A segment that is temporarily exempt from eviction, or -1. */
  spared = -1
  /** The segment of each queue that is being trimmed, or -1. */
  readonly trimming: number[]
  /** All segments below this one are in use. */
  freeFrom = 0
  /** The segments from this one on have never been used. */
  touched = 0
  freeSegments: number
  liveUnits = 0
  unflushedUnits = 0

  constructor(
    private readonly words: Int32Array,
    geometry: Geometry,
    private readonly pools: Pools,
  ) {
    const { segments } = geometry
    this.segments = segments
    this.segmentUnits = geometry.segmentUnits
    this.tableWord = geometry.tableWord
    this.arenaUnit = geometry.arenaUnit
    this.shift = geometry.segmentUnitsShift
    this.state = new Uint8Array(segments)
    this.queues = new Uint8Array(segments)
    this.used = new Int32Array(segments)
    this.live = new Int32Array(segments)
    this.unflushed = new Int32Array(segments)
    this.openedAt = new Float64Array(segments)
    this.scanAt = new Float64Array(segments)
    this.trimmed = new Int32Array(segments)
    this.extentSegments = new Int32Array(segments)
    this.hasPages = new Uint8Array(segments)
    this.freeSegments = segments
    const queues = { length: (geometry.pools + 1) * 2 }
    this.queueSegments = new Int32Array(queues.length)
    this.openSegment = Array.from(queues, () => -1)
    this.appendAt = Array.from(queues, () => 0)
    this.appendEnd = Array.from(queues, () => 0)
    this.trimming = Array.from(queues, () => -1)
  }

  get unitsMax(): number {
    return (this.segments * this.segmentUnits) >>> 2
  }

  segmentOf(unit: number): number {
    return (unit - this.arenaUnit) >> this.shift
  }

  firstUnit(segment: number): number {
    return this.arenaUnit + segment * this.segmentUnits
  }

  endUnit(segment: number): number {
    return this.firstUnit(segment) + (this.used[segment] as number)
  }

  queueOf(unit: number): Queue {
    return this.queues[this.segmentOf(unit)] as Queue
  }

  queueOfSegment(segment: number): Queue {
    return this.queues[segment] as Queue
  }

  /** Returns the number of segments that a pool uses. */
  segmentsOfPool(pool: number): number {
    return (this.queueSegments[pool * 2] as number) + (this.queueSegments[pool * 2 + 1] as number)
  }

  /** Returns the live units in the segments from `first` to `end` - 1. */
  liveIn(first: number, end = first + 1): number {
    let live = 0
    for (let segment = first; segment < end; segment++) live += this.live[segment] as number
    return live
  }

  unflushedIn(segment: number): number {
    return this.unflushed[segment] as number
  }

  /** True if no more entries are appended to the segment. */
  isFull(segment: number): boolean {
    return this.state[segment] === sealed || this.state[segment] === extentStart
  }

  isExtent(segment: number): boolean {
    return this.state[segment] === extentStart
  }

  /** Returns the units that an entry occupies, which are whole segments if it has an extent. */
  footprint(units: number): number {
    const { segmentUnits } = this
    return units <= segmentUnits ? units : Math.ceil(units / segmentUnits) * segmentUnits
  }

  hasRoom(units: number, queue: Queue): boolean {
    return (this.appendEnd[queue] as number) - (this.appendAt[queue] as number) >= units
  }

  /** Where the next entry of this queue goes. Check `hasRoom` first. */
  nextUnit(queue: Queue): number {
    return this.appendAt[queue] as number
  }

  /** Counts the entry that was written at `nextUnit`. Call it just before the index points to the entry. */
  append(units: number, queue: Queue): void {
    const segment = this.openSegment[queue] as number
    this.appendAt[queue] = (this.appendAt[queue] as number) + units
    this.used[segment] = (this.used[segment] as number) + units
    this.live[segment] = (this.live[segment] as number) + units
    this.liveUnits += units
    if (queue > mainQueue) this.pools.count(queue, units, 1)
  }

  /** Releases an entry that the index no longer points to. A segment without live entries becomes free. */
  release(unit: number, units: number): void {
    const segment = this.segmentOf(unit)
    const footprint = this.footprint(units)
    const queue = this.queues[segment] as Queue
    this.live[segment] = (this.live[segment] as number) - footprint
    this.liveUnits -= footprint
    if (queue > mainQueue) this.pools.count(queue, -footprint, -1)
    if (this.live[segment] !== 0) return
    if (this.state[segment] === sealed) this.free(segment)
    else if (this.state[segment] === extentStart) this.freeExtent(segment)
    // A bucket that was emptied gives back all its space.
    else if (queue > mainQueue && this.state[segment] === open) this.seal(queue)
  }

  /** `by` is the entry's size in units, negated when the entry stops being unflushed. */
  countUnflushed(unit: number, by: number): void {
    const segment = this.segmentOf(unit)
    const footprint = by < 0 ? -this.footprint(-by) : this.footprint(by)
    this.unflushed[segment] = (this.unflushed[segment] as number) + footprint
    this.unflushedUnits += footprint
  }

  /** Opens the lowest free segment for this queue. Returns the segment that this sealed, or -1. */
  openNext(queue: Queue): number {
    const full = this.openSegment[queue] as number
    this.seal(queue)
    const segment = this.lowestFree()
    assert(segment >= 0, 'one segment is always free for survivors')
    this.state[segment] = open
    this.freeSegments--
    this.freeFrom = segment + 1
    this.startSegment(segment, queue, 1)
    this.openSegment[queue] = segment
    this.appendAt[queue] = this.firstUnit(segment)
    this.appendEnd[queue] = this.firstUnit(segment) + this.segmentUnits
    return full
  }

  /** Reopens a sealed segment after its last live entry, for its pool's main queue. Returns that queue. */
  reopen(segment: number): Queue {
    const queue = mainOf(this.queueOfSegment(segment))
    assert(
      this.state[segment] === sealed && (this.openSegment[queue] as number) < 0,
      'only a sealed segment is opened again',
    )
    // A reader may be copying a dead entry there. The new reuse count makes it retry.
    this.countReuse(segment)
    this.enqueue(segment, queue, 1)
    this.state[segment] = open
    this.openSegment[queue] = segment
    this.appendAt[queue] = this.endUnit(segment)
    this.appendEnd[queue] = this.firstUnit(segment) + this.segmentUnits
    return queue
  }

  /** Call this before anything overwrites the segment's old entries. */
  private countReuse(segment: number): void {
    // The atomic load orders the following writes after the new reuse count. On ARM, a plain store may be
    // reordered before an earlier atomic store, but not before an earlier atomic load.
    const reuseCountWord = this.tableWord + segment * 2
    Atomics.add(this.words, reuseCountWord, 1)
    Atomics.load(this.words, reuseCountWord)
  }

  private startSegment(segment: number, queue: Queue, length: number): void {
    this.used[segment] = 0
    this.live[segment] = 0
    this.unflushed[segment] = 0
    this.trimmed[segment] = 0
    this.extentSegments[segment] = length
    this.queues[segment] = queue
    this.queueSegments[queue] = (this.queueSegments[queue] as number) + length
    this.openedAt[segment] = this.openings++
    if (this.trimming[queue] === segment) this.trimming[queue] = -1
    // Make a scan due immediately. An extent is never sealed, so it would otherwise not be scanned.
    this.scanAt[segment] = 0
    this.words[this.tableWord + segment * 2 + 1] = queue
    this.touched = Math.max(this.touched, segment + length)
    if (this.touched * 3 > this.segments) this.words[headerWord.countsReads] = 1
  }

  private seal(queue: Queue): void {
    const segment = this.openSegment[queue] as number
    if (segment < 0) return
    this.state[segment] = sealed
    this.openSegment[queue] = -1
    this.appendAt[queue] = 0
    this.appendEnd[queue] = 0
    if (this.live[segment] === 0) this.free(segment)
  }

  private lowestFree(): number {
    for (let segment = this.freeFrom; segment < this.segments; segment++) {
      if (this.state[segment] === free) return segment
    }
    return -1
  }

  private free(segment: number): void {
    this.leaveQueue(segment)
    this.makeFree(segment)
  }

  private leaveQueue(segment: number): void {
    const queue = this.queues[segment] as Queue
    this.queueSegments[queue] = (this.queueSegments[queue] as number) - 1
  }

  private makeFree(segment: number): void {
    this.countReuse(segment)
    this.queues[segment] = mainQueue
    this.state[segment] = free
    this.used[segment] = 0
    this.hasPages[segment] = 1
    this.freeSegments++
    if (segment < this.freeFrom) this.freeFrom = segment
  }

  /** Returns byte ranges of free segments whose pages the caller may discard before the next put. */
  takeUnusedRanges(bytesMax: number): [start: number, end: number][] {
    const { state, hasPages } = this
    const segmentBytes = this.segmentUnits * 8
    const ranges: [number, number][] = []
    let found = 0
    let bytes = 0
    for (let at = hasPages.indexOf(1); at >= 0 && bytes < bytesMax; at = hasPages.indexOf(1, at + 1)) {
      if (state[at] === free && ++found <= residentFreeSegments) continue
      hasPages[at] = 0
      if (state[at] !== free) continue
      const start = this.firstUnit(at) * 8
      const last = ranges.at(-1)
      if (last?.[1] === start) last[1] += segmentBytes
      else ranges.push([start, start + segmentBytes])
      bytes += segmentBytes
    }
    return ranges
  }

  private freeExtent(first: number): void {
    const queue = this.queues[first] as Queue
    for (let segment = first + (this.extentSegments[first] as number) - 1; segment >= first; segment--) {
      this.queues[segment] = queue
      this.free(segment)
    }
  }

  /** Moves an extent to the end of a queue, without moving its bytes. */
  moveExtent(first: number, queue: Queue): void {
    this.enqueue(first, queue, this.extentSegments[first] as number)
    this.openedAt[first] = this.openings++
    if (this.trimming[queue] === first) this.trimming[queue] = -1
  }

  /** Moves a segment, or an extent of `length` segments, to another queue. Only extents may change pools. */
  private enqueue(first: number, queue: Queue, length: number): void {
    const { queueSegments, pools } = this
    const old = this.queues[first] as Queue
    if (old === queue) return
    const live = this.live[first] as number
    queueSegments[old] = (queueSegments[old] as number) - length
    queueSegments[queue] = (queueSegments[queue] as number) + length
    if (old > mainQueue) pools.count(old, -live, -1)
    if (queue > mainQueue) pools.count(queue, live, 1)
    this.queues[first] = queue
    this.words[this.tableWord + first * 2 + 1] = queue
  }

  /** Gives all segments of a pool to pool 0. */
  dissolve(pool: number): void {
    this.seal(pool * 2)
    this.seal(pool * 2 + 1)
    for (let segment = 0; segment < this.touched; segment++) {
      const queue = this.queues[segment] as Queue
      if (poolOf(queue) !== pool) continue
      this.queues[segment] = queue & 1
      this.words[this.tableWord + segment * 2 + 1] = queue & 1
    }
    for (const queue of [smallQueue, mainQueue]) {
      const own = this.queueSegments[pool * 2 + queue] as number
      this.queueSegments[pool * 2 + queue] = 0
      this.queueSegments[queue] = (this.queueSegments[queue] as number) + own
    }
  }

  /**
   * Takes a segment out of use, to empty it or add it to an extent. Returns false if it is already in one.
   */
  reserve(segment: number): boolean {
    const queue = this.queues[segment] as Queue
    if (this.openSegment[queue] === segment) this.seal(queue)
    if (this.state[segment] === free) {
      this.freeSegments--
      this.queueSegments[mainQueue] = (this.queueSegments[mainQueue] as number) + 1
    } else if (this.state[segment] !== sealed) return false
    this.state[segment] = reserved
    return true
  }

  /** Undoes `reserve`. The segment becomes free, or sealed again if it still has live entries. */
  unreserve(segment: number): void {
    if (this.state[segment] !== reserved) return
    this.state[segment] = sealed
    if (this.live[segment] === 0) this.free(segment)
  }

  /** Returns the first segment of the extent that `segment` belongs to, or -1. */
  firstOfExtent(segment: number): number {
    let first = segment
    while (this.state[first] === extentRest) first--
    return this.state[first] === extentStart ? first : -1
  }

  /** Turns adjacent reserved segments into an extent for one entry. Returns the entry's unit. */
  openExtent(first: number, count: number, queue: Queue): number {
    for (let segment = first; segment < first + count; segment++) this.leaveQueue(segment)
    this.startSegment(first, queue, count)
    for (let segment = first; segment < first + count; segment++) {
      assert(this.state[segment] === reserved, 'an extent consists of reserved segments')
      this.countReuse(segment)
      this.state[segment] = segment === first ? extentStart : extentRest
    }
    const units = count * this.segmentUnits
    this.used[first] = units
    this.live[first] = units
    this.liveUnits += units
    if (queue > mainQueue) this.pools.count(queue, units, 1)
    return this.firstUnit(first)
  }

  /** Whether an entry of this size can start here. Guards `adopt` against garbage. */
  canHold(unit: number, bytes: number): boolean {
    const segment = this.segmentOf(unit)
    if (unit < this.arenaUnit || segment >= this.segments) return false
    const inSegment = unit - this.firstUnit(segment)
    const units = (bytes + 7) >>> 3
    if (units <= this.segmentUnits) return inSegment + units <= this.segmentUnits
    return inSegment === 0 && unit + units <= this.firstUnit(this.segments)
  }

  /** Counts a live entry in adopted memory. `age` restores the order in which the segments were opened. */
  recount(unit: number, units: number, age: number): void {
    const segment = this.segmentOf(unit)
    const count = Math.ceil(units / this.segmentUnits)
    const footprint = this.footprint(units)
    if (this.live[segment] === 0) {
      this.openedAt[segment] = age
      this.extentSegments[segment] = count
      this.state[segment] = count === 1 ? sealed : extentStart
      const queue = this.adoptQueue(segment)
      this.queues[segment] = queue
      this.queueSegments[queue] = (this.queueSegments[queue] as number) + count
      for (let rest = segment + 1; rest < segment + count; rest++) this.state[rest] = extentRest
    }
    this.openedAt[segment] = Math.min(this.openedAt[segment] as number, age)
    const used = unit + footprint - this.firstUnit(segment)
    this.used[segment] = Math.max(this.used[segment] as number, used)
    this.live[segment] = (this.live[segment] as number) + footprint
    this.liveUnits += footprint
    const queue = this.queues[segment] as Queue
    if (queue > mainQueue) this.pools.count(queue, footprint, 1)
    this.touched = Math.max(this.touched, segment + count)
  }

  /**
   * Returns the queue that the previous incarnation recorded for a segment. Pool 0 takes the segments of a
   * pool that is no longer in use.
   */
  private adoptQueue(segment: number): Queue {
    const at = this.tableWord + segment * 2 + 1
    const noted = this.words[at] as number
    if (!this.pools.isUsed(poolOf(noted))) this.words[at] = noted & 1
    return this.words[at] as Queue
  }

  /** Call this after the last `recount`. It frees the segments without live entries. */
  finishRecount(): void {
    this.freeSegments = 0
    this.freeFrom = 0
    for (let segment = 0; segment < this.segments; segment++) {
      if (this.state[segment] === free) this.makeFree(segment)
    }
  }
}
