// Fills the object buffer from the store in the background after a restart, so that reads soon need neither
// the disk nor a message. It reads no page while many messages are queued, and stops before anything would be
// evicted.
//
// Warming is only an optimization, so it yields unless the store is small or something waits for it. It then
// starts late, so that a short program does not pay for it, and keeps to the rate that admission control
// derives from the load of the process.
//
// Once it has read the whole store, and nothing has been evicted since this incarnation started, it sets
// `hasAllRows` on the buffer: a key that is not in memory then does not exist.
//
// Invariant: warming loads only data that the store currently holds. A page may be older than writes made
// since it was read, but those are in memory and are not overwritten. A page is discarded if a row's object
// was evicted or deleted since the read, or if a deletion was in flight. A bucket with its own memory limit
// may evict continually, which affects only the rows of such buckets.

import type { Key, Millis } from '../../base/units.js'
import { keyOfHint } from '../../core/protocol/hint.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import {
  allHintBounds,
  allObjectBounds,
  hintKeyOfRow,
  isObjectRow,
  keyOfRow,
} from '../../storage/row-keys.js'
import type { Row, RowKey } from '../../storage/store.js'
import type { Journal } from '../commit/journal.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import { type Admission, sliceRows } from './admission.js'
import { RowScan } from './row-scan.js'

/** The row ranges to read: all objects, then all hints. */
const ranges = [allObjectBounds, allHintBounds] as const
/** The most rows per page, which is about three milliseconds of work. */
const pageRowsMax = 1024
const pageBytes = 256 * 1024
/** The delay before trying again while the node is busy. */
const pauseMs: Millis = 5
/** The delay between pages while clients list keys from the store, whose waits do not show as lateness. */
const pauseMsListing: Millis = 25
/** No page is read while more than this many messages are queued. */
const queuedMax = 64
/** The share of memory that warming leaves free for writes. */
const roomShare = 1 / 8
/** A store within both limits is loaded at once, which costs little compared with the start of a node. */
export const smallStore = { objects: 5_000, bytes: 4 * 1024 * 1024 } as const
/** How long the warming of a larger store waits after the start of a node. */
export const warmingDelayMs: Millis = 3_000

/** What the rest of the node needs from warming. */
export interface WarmingHooks {
  /** The number of objects that the node starts with. */
  readonly objects: number
  /** Whether the store is reading pages for clients. */
  isListing(): boolean
  /** How many rows clients have listed from the store. Listings are much cheaper once warming has ended. */
  listedRows(): number
  /** Whether a census, or a request that needs one, is waiting for warming to end. */
  isAwaited(): boolean
  /** Whether a client watches for events. The expiry of a sibling has none until its object is loaded. */
  isWatched(): boolean
  onLoaded(key: Key, object: Uint8Array): void
}

export class Warming {
  private range = 0
  private readonly scan: RowScan
  private due: Millis
  private readonly startsAt: Millis
  /** When the latest page was requested. */
  private requestedAt: Millis = 0
  private reading = false
  private bytesRead = 0
  private readonly drops: number
  private readonly limitedDrops: number
  /** Whether every row read so far is in memory, tracked separately for buckets with a memory limit. */
  private hasAll = true
  private hasAllLimited = true
  isOver = false

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly journal: Journal,
    private readonly hashOf: (key: Key) => number,
    private readonly admission: Admission,
    private readonly hooks: WarmingHooks,
  ) {
    this.scan = new RowScan(storage.store, pageBytes)
    this.due = ports.now() + pauseMs
    // Without a measure of the load, as in the simulator, warming costs nothing.
    this.startsAt = ports.load === undefined ? 0 : ports.now() + warmingDelayMs
    this.drops = storage.memory.rowDrops
    this.limitedDrops = storage.memory.limits.rowDrops
    this.isOver = storage.memory.hasAllRows || ports.warms === false
  }

  nextDue(): Millis | undefined {
    return this.isOver || this.reading ? undefined : this.readAt
  }

  private get readAt(): Millis {
    return this.yields ? Math.max(this.due, this.startsAt) : this.due
  }

  private get yields(): boolean {
    const { hooks } = this
    const isSmall = hooks.objects <= smallStore.objects && this.bytesRead <= smallStore.bytes
    return !isSmall && !hooks.isAwaited() && !hooks.isWatched() && hooks.listedRows() <= smallStore.objects
  }

  /** Reads the next page if it is due and few messages are queued. */
  pump(now: Millis, queued: number): void {
    if (this.isOver || this.reading || now < this.readAt) return
    const { memory } = this.storage
    if (memory.rowDrops !== this.drops || !this.hasRoom()) {
      this.isOver = true
      return
    }
    this.due = now + pauseMs
    if (queued > queuedMax || memory.hasUncommittedDeletes) return
    this.reading = true
    this.admission.schedule(({ rows }) => this.read(Math.min(rows, pageRowsMax)))
  }

  private read(rowsMax: number): void {
    const { memory } = this.storage
    const { deletionCount: forgets } = this.journal
    const isForgetting = memory.hasUncommittedDeletes
    const limitedDrops = memory.limits.rowDrops
    const now = this.ports.now()
    const budget = this.rowBudget(now - this.requestedAt)
    this.requestedAt = now
    this.scan.read(ranges[this.range]!, Math.min(rowsMax, budget), (error, rows) => {
      this.reading = false
      this.due = Math.max(this.nextPage(this.ports.now()), this.requestedAt + this.sliceMs)
      if (error !== undefined) this.isOver = true
      else if (!isForgetting && memory.rowDrops === this.drops && this.journal.deletionCount === forgets)
        this.loadPage(rows, limitedDrops)
      this.ports.wake()
    })
  }

  private nextPage(now: Millis): Millis {
    return this.admission.reason !== 'no-requests' && this.hooks.isListing() ? now + pauseMsListing : now
  }

  /** The least time between the requests of two pages, or 0 if warming has no limit of its own. */
  private get sliceMs(): Millis {
    return this.yields ? 1000 / this.admission.warmingSlices : 0
  }

  /** A page grows with the time since the previous one, so that slow turns do not lower the rate. */
  private rowBudget(elapsedMs: Millis): number {
    const { sliceMs } = this
    return sliceMs === 0 ? pageRowsMax : Math.round(sliceRows.read * Math.max(1, elapsedMs / sliceMs))
  }

  private hasRoom(): boolean {
    const { memory } = this.storage
    return memory.freeBytes >= memory.capacityBytes * roomShare
  }

  /** `limitedDrops` is the value of `limits.rowDrops` when the page was requested. */
  private loadPage(rows: readonly Row[], limitedDrops: number): void {
    for (const { row, value } of rows) {
      if (!this.hasRoom()) {
        this.isOver = true
        return
      }
      this.bytesRead += value.length
      this.loadRow(row, value, limitedDrops)
    }
    if (!this.scan.advance(rows)) this.endRange()
  }

  private loadRow(row: RowKey, value: Uint8Array, limitedDrops: number): void {
    const { memory } = this.storage
    const isObject = isObjectRow(row)
    const key = isObject ? keyOfRow(row) : hintKeyOfRow(row)
    const hash = this.hashOf(isObject ? key : keyOfHint(key))
    if (memory.has(key, hash)) return
    this.storage.shadowed.note(key, value)
    const isLimited = memory.limits.isLimited(key)
    const mayBeOld = isLimited && memory.limits.rowDrops !== limitedDrops
    const isTaken =
      !mayBeOld &&
      memory.limits.hasRoomFor(key, value.length) &&
      // Skip a corrupt row. A read of the key detects and repairs it.
      hasValidChecksum(value, hash) &&
      memory.put(key, hash, value, 'flushed')
    if (isTaken) return this.hooks.onLoaded(key, value)
    if (isLimited) this.hasAllLimited = false
    else this.hasAll = false
  }

  private endRange(): void {
    if (++this.range < ranges.length) return
    this.isOver = true
    const { memory } = this.storage
    // An evicted object may still be in the store.
    if (!this.hasAll || memory.rowDrops !== this.drops) return
    if (this.hasAllLimited && memory.limits.rowDrops === this.limitedDrops) memory.hasAllRows = true
    else memory.limits.noteOtherRows()
  }
}
