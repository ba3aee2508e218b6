// One pass over the rows of a kept cache, a page at a time, to count them or to evict the oldest.
//
// Invariant: the pass skips every key that is reported to `noteChange`. If all changes are reported, each row
// that it presents is therefore the key's current object.

import { bucketOf } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { keyOfRow, objectRow } from '../../storage/row-keys.js'
import type { Row } from '../../storage/store.js'
import type { Admission } from '../background/admission.js'
import { RowScan } from '../background/row-scan.js'
import type { Journal } from '../commit/journal.js'
import type { NodeStorage, StoragePorts } from '../ports.js'

const pageRowsMax = 256
/** Most of the time of a small page is spent waiting for the store's threads. */
const urgentReadsMax = 16

export interface SweepPlan {
  readonly bucket: string
  /** The partitions to read, in this order. */
  readonly partitions: readonly Partition[]
  /** An urgent pass reads several partitions at once, and needs no admission. */
  isUrgent(): boolean
  /** If it is given, each page waits for a slice. */
  readonly admission?: Admission
  visit(partition: Partition, key: Key, object: Uint8Array): void
  endPartition?(): void
  /** `isComplete` is false if rows could not be read. */
  ended(isComplete: boolean): void
}

/** The position in one partition. */
interface Cursor {
  readonly partition: Partition
  /** Undefined if the partition has no rows of the cache. */
  readonly scan: RowScan | undefined
  /** Undefined while the page is being read. */
  page: readonly Row[] | undefined
}

export class CacheSweep {
  /** The partitions that are being read. Only the pages of the first are visited. */
  private readonly cursors: Cursor[] = []
  /** The index in the plan of the next partition to open. */
  private next = 0
  /** Scans are reused, because they have learned how many rows fill a page. */
  private readonly idleScans: RowScan[] = []
  private busyScans = 0
  /** How many scans an urgent pass may use. Large rows allow fewer, to bound the memory of the pages. */
  private scansMax = 1
  /** The keys that have changed, in each partition that the pass has yet to finish. */
  private readonly changed: Map<Partition, Set<Key>>
  /** The pass needs a flush that starts at this time or later. */
  private readonly flushAt: Millis
  private isFlushed = false
  private isComplete = true

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly journal: Journal,
    private readonly plan: SweepPlan,
  ) {
    this.changed = new Map(plan.partitions.map((partition) => [partition, new Set()]))
    const flushed = () => {
      this.isFlushed = true
      ports.wake()
    }
    // The clock counts whole milliseconds, and the objects of the current one need their rows too.
    this.flushAt = ports.now() + 1
    journal.barrier(this.flushAt, flushed, true)
  }

  noteChange(partition: Partition, key: Key): void {
    this.changed.get(partition)?.add(key)
  }

  /** `now` is the time of the last turn. With nothing to flush, the journal asks for no turn itself. */
  nextDue(now: Millis): Millis | undefined {
    if (this.mayStep) return 0
    return now < this.flushAt ? this.flushAt : undefined
  }

  private get mayStep(): boolean {
    const [first] = this.cursors
    return (
      this.isFlushed && (first === undefined || first.page !== undefined) && !this.journal.hasDeletionBacklog
    )
  }

  /** Visits the pages that have arrived, and asks for the next ones. */
  step(): void {
    if (!this.mayStep) return
    const { cursors, plan } = this
    while (cursors[0]?.page !== undefined && this.mayStep) this.visit(cursors[0], cursors[0].page)
    const scansMax = plan.isUrgent() ? this.scansMax : 1
    while (this.next < plan.partitions.length && this.busyScans < scansMax)
      this.open(plan.partitions[this.next++] as Partition)
    if (cursors.length === 0) plan.ended(this.isComplete)
  }

  private open(partition: Partition): void {
    if (!this.mayHaveRows(partition)) return void this.cursors.push({ partition, scan: undefined, page: [] })
    const scan = this.idleScans.pop() ?? new RowScan(this.storage.store, limits.walkBytesMax)
    const cursor = { partition, scan, page: undefined }
    this.busyScans++
    this.cursors.push(cursor)
    this.read(cursor, scan)
  }

  private mayHaveRows(partition: Partition): boolean {
    const { coverage, totals } = this.storage.derived
    if (!coverage.hasPartition(partition)) return true
    return [...totals.of(partition).keys()].some((prefix) => bucketOf(prefix as Key) === this.plan.bucket)
  }

  private read(cursor: Cursor, scan: RowScan): void {
    const { bucket, admission } = this.plan
    // A NUL or the mark of a generation follows the name, and both sort before '$'.
    const after = objectRow(cursor.partition, bucket as Key)
    const before = objectRow(cursor.partition, `${bucket}$` as Key)
    const read = () =>
      scan.read({ after, before }, pageRowsMax, (error, rows) => {
        this.isComplete &&= error === undefined
        cursor.page = error === undefined ? rows : []
        this.ports.wake()
      })
    cursor.page = undefined
    if (admission === undefined || this.plan.isUrgent()) read()
    else admission.schedule(read)
  }

  private visit(cursor: Cursor, page: readonly Row[]): void {
    const { partition, scan } = cursor
    const changed = this.changed.get(partition)
    let largest = 0
    for (const { row, value } of page) {
      const key = keyOfRow(row)
      largest = Math.max(largest, value.length)
      if (changed?.has(key) !== true) this.plan.visit(partition, key, value)
    }
    if (scan !== undefined) {
      this.scansMax = Math.min(urgentReadsMax, Math.ceil(limits.walkBytesMax / largest))
      if (scan.advance(page)) return this.read(cursor, scan)
      this.busyScans--
      this.idleScans.push(scan)
    }
    this.cursors.shift()
    this.changed.delete(partition)
    this.plan.endPartition?.()
  }
}
