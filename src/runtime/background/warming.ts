// Fills the object buffer from the store in the background after a restart, so that reads soon need neither
// the disk nor a message. It reads no page while many messages are queued, and stops before anything would be
// evicted.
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
import type { Admission } from './admission.js'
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

export class Warming {
  private range = 0
  private readonly scan: RowScan
  private due: Millis
  private reading = false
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
    private readonly isListing = () => false,
    private readonly onLoaded?: (key: Key, object: Uint8Array) => void,
  ) {
    this.scan = new RowScan(storage.store, pageBytes)
    this.due = ports.now() + pauseMs
    this.drops = storage.memory.rowDrops
    this.limitedDrops = storage.memory.limits.rowDrops
    this.isOver = storage.memory.hasAllRows || ports.warms === false
  }

  nextDue(): Millis | undefined {
    return this.isOver || this.reading ? undefined : this.due
  }

  /** Reads the next page if it is due and few messages are queued. */
  pump(now: Millis, queued: number): void {
    if (this.isOver || this.reading || now < this.due) return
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
    this.scan.read(ranges[this.range]!, rowsMax, (error, rows) => {
      this.reading = false
      this.due = this.nextPage(this.ports.now())
      if (error !== undefined) this.isOver = true
      else if (!isForgetting && memory.rowDrops === this.drops && this.journal.deletionCount === forgets)
        this.loadPage(rows, limitedDrops)
      this.ports.wake()
    })
  }

  private nextPage(now: Millis): Millis {
    return this.admission.reason !== 'no-requests' && this.isListing() ? now + pauseMsListing : now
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
    if (isTaken) return this.onLoaded?.(key, value)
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
