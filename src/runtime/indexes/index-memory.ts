// Limits the memory that the indexes of a node take. Entries that have rows are only a cache: when they
// exceed their share, a sweep unloads the pieces that no read has used since the previous sweep (the CLOCK
// algorithm). Entries without rows cannot be unloaded. Many of them cause a flush, and if they still exceed
// their limit, the largest index is dropped.
//
// Invariant: automatic key lists get only the memory that the other indexes leave.

import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import type { Journal } from '../commit/journal.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import type { IndexReader } from './index-reader.js'
import type { Indexes } from './indexes.js'
import type { Index } from './sorted-index.js'

/** The cache may take this share of the node's `memory`, in addition to it. */
const cacheShare = 1 / 4
/** The sizes are measured again after this many changes. */
const measuredEvery = 64
/** The most entries that one turn visits. */
const sweptMax = 4096
/** The pause between two sweeps. */
const pauseMs: Millis = 20
/** After this many sweeps in a row that freed too little, a sweep also merges pieces with cached counts. */
const gentleSweeps = 3

export class IndexMemory {
  private readonly cacheBytesMax: number
  private readonly pinnedBytesMax: number = limits.sortedBytesMax
  /** This many bytes of unsaved changes start a flush. */
  private readonly changeBytesMax: number = limits.listCacheBytesMax
  /** The unsaved bytes that a flush does not free, because they belong to volatile objects. */
  private lastingBytes = 0
  private isFlushing = false
  private measuredAt = 0
  /** The indexes that the current sweep has yet to finish, and the position in the last of them. */
  private left: Index[] = []
  private position = 0
  /** The last read of each index when a sweep last finished it. */
  private readonly sweptAt = new WeakMap<Index, number>()
  private sweeps = 0
  /** Whether the latest sweeps were limited to automatic key lists. */
  private sparesRequired = false
  private due: Millis | undefined

  constructor(
    private readonly ports: StoragePorts,
    { memory }: NodeStorage,
    private readonly indexes: Indexes,
    private readonly reader: IndexReader,
    private readonly journal: Journal,
  ) {
    this.cacheBytesMax = Math.min(limits.listCacheBytesMax, memory.capacityBytes * cacheShare)
  }

  nextDue(): Millis | undefined {
    return this.due
  }

  pump(now: Millis): void {
    const { indexes } = this
    if (this.due !== undefined && now < this.due) return
    if (this.left.length > 0) return this.sweep(now)
    const changes = indexes.changes - this.measuredAt
    const isForced = changes > 0 && this.ports.rarely?.('lists-unloaded') === true
    if (this.due === undefined && changes < measuredEvery && !isForced) return
    this.measuredAt = indexes.changes
    this.limitAutomatic()
    const { all, automatic } = indexes
    this.limitPinned(all, now)
    const excess = cachedBytesOf(all) - this.cacheBytesMax
    const isOver =
      excess > 0 || cachedBytesOf(automatic) + pinnedBytesOf(automatic) > indexes.automaticBytesMax
    const sparesRequired = isOver && excess <= cachedBytesOf(automatic)
    if (sparesRequired !== this.sparesRequired) this.sweeps = 0
    this.sparesRequired = sparesRequired
    // An idle node does not keep sweeping if even a forced sweep has freed too little.
    const isFutile = changes === 0 && this.sweeps > gentleSweeps
    if ((isOver && !isFutile) || isForced)
      this.left = (sparesRequired ? automatic : all).filter(({ isStored }) => isStored)
    this.sweeps = isOver ? this.sweeps + 1 : 0
    this.due = this.left.length > 0 ? now : undefined
  }

  private limitAutomatic(): void {
    const { indexes } = this
    for (let { automatic } = indexes; automatic.length > 0; automatic = indexes.automatic) {
      const fits = pinnedBytesOf(automatic) <= indexes.automaticBytesMax
      if (fits && pinnedBytesOf(indexes.all) <= this.pinnedBytesMax) return
      indexes.refuse(largestOf(automatic))
    }
  }

  private limitPinned(all: readonly Index[], now: Millis): void {
    if (pinnedBytesOf(all) > this.pinnedBytesMax) this.indexes.refuse(largestOf(all))
    const unsaved = changeBytesOf(all)
    this.lastingBytes = Math.min(this.lastingBytes, unsaved)
    // An earlier flush saves automatic lists from being dropped during a burst of new keys.
    const { automatic, automaticBytesMax } = this.indexes
    const isUrgent = sumOf(automatic, ({ flushableBytes }) => flushableBytes) > automaticBytesMax / 4
    if (this.isFlushing || (!isUrgent && unsaved - this.lastingBytes < this.changeBytesMax)) return
    this.isFlushing = true
    const flushed = () => {
      this.isFlushing = false
      this.lastingBytes = changeBytesOf(this.indexes.all)
    }
    this.journal.barrier(now, flushed, true)
  }

  private sweep(now: Millis): void {
    const index = this.left.at(-1) as Index
    this.position = index.sorted.unload(this.position, sweptMax, {
      isPinned: (entry) => index.hasChange(index.keyOf(entry)),
      keptFrom: Math.min((this.sweptAt.get(index) ?? 0) + 1, this.reader.firstWaiting(index)),
      isForced: this.sweeps > gentleSweeps,
      wall: this.ports.wall(),
    })
    if (this.position > 0) return
    this.sweptAt.set(index, index.sorted.reads)
    this.left.pop()
    if (this.left.length === 0) this.due = now + pauseMs
  }
}

function largestOf(indexes: readonly Index[]): Index {
  return indexes.reduce((most, index) => (index.pinnedBytes > most.pinnedBytes ? index : most))
}

function pinnedBytesOf(indexes: readonly Index[]): number {
  return sumOf(indexes, ({ pinnedBytes }) => pinnedBytes)
}

function cachedBytesOf(indexes: readonly Index[]): number {
  return sumOf(indexes, ({ cachedBytes }) => cachedBytes)
}

function changeBytesOf(indexes: readonly Index[]): number {
  return sumOf(indexes, ({ isStored, pinnedBytes }) => (isStored ? pinnedBytes : 0))
}

function sumOf(indexes: readonly Index[], sizeOf: (index: Index) => number): number {
  return indexes.reduce((sum, index) => sum + sizeOf(index), 0)
}
