// Rebuilds the totals and the expiry index of partitions where they are missing or wrong, which happens after
// an earlier release has written to the store, or after corruption. It reads one partition at a time, when
// requests leave time.
//
// Invariant: a partition's totals are deleted first and stored last, so a restart that finds them valid also
// finds a complete expiry index. An interrupted census repeats only the partition that it was reading.

import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import { expiryBounds, totalsBoundsOf } from '../../storage/derived-rows.js'
import { keyOfRow, partitionBounds } from '../../storage/row-keys.js'
import type { Row, Store } from '../../storage/store.js'
import type { Admission } from '../background/admission.js'
import { RowScan } from '../background/row-scan.js'
import type { StoragePorts } from '../ports.js'
import type { DerivedRows } from './derived-rows.js'

/** The pause after a partition could not be read. */
const retryMs: Millis = 10_000

export interface RowCensusParts {
  readonly store: Store
  readonly derived: DerivedRows
  readonly admission: Admission
  readonly hashOf: (key: Key) => number
  /** Returns false while the census must wait because memory is being warmed or the store refuses writes. */
  readonly mayRun: () => boolean
}

export class RowCensus {
  private isRunning = false
  private due: Millis = 0
  private readonly scan: RowScan

  constructor(
    private readonly ports: StoragePorts,
    private readonly parts: RowCensusParts,
  ) {
    this.scan = new RowScan(parts.store)
  }

  nextDue(): Millis | undefined {
    const { derived, mayRun } = this.parts
    return this.isRunning || derived.coverage.isWhole || !mayRun() ? undefined : this.due
  }

  /** True if partitions are left to count, unless the census is waiting to retry one. */
  isPending(now: Millis): boolean {
    return !this.parts.derived.coverage.isWhole && now >= this.due
  }

  pump(now: Millis): void {
    if (now < (this.nextDue() ?? Number.POSITIVE_INFINITY)) return
    const { derived, store } = this.parts
    const partition = derived.coverage.next as Partition
    this.isRunning = true
    derived.markUnknown(partition)
    derived.coverage.begin(partition)
    // The next batch would delete the totals too late. If this write fails, the store refuses the next one.
    const totals = totalsBoundsOf(partition)
    store.deleteRange(totals.after, totals.before, () => {})
    // The store orders this after the batch in flight, so the pages show every change that was not noted.
    const { after, before } = expiryBounds(partition)
    store.deleteRange(after, before, (error) => {
      if (error === undefined) this.read(partition)
      else this.fail(partition)
      this.ports.wake()
    })
  }

  private read(partition: Partition): void {
    const { admission, derived, mayRun } = this.parts
    admission.schedule((slice) => {
      if (!mayRun()) return this.fail(partition)
      this.scan.pageBytes = slice.bytes
      this.scan.read(partitionBounds(partition), Math.min(slice.rows, limits.walkRowsMax), (error, rows) => {
        if (error !== undefined || !derived.coverage.isAt(partition)) this.fail(partition)
        else this.count(partition, rows)
        this.ports.wake()
      })
    })
  }

  private count(partition: Partition, rows: readonly Row[]): void {
    const { derived, hashOf } = this.parts
    for (const { row, value } of rows) {
      const key = keyOfRow(row)
      const hash = hashOf(key)
      // Skip a corrupt row. The totals then do not match the hash tree, so the next restart does not trust
      // them.
      if (hasValidChecksum(value, hash)) derived.countRow(key, hash, value)
    }
    if (!this.scan.advance(rows)) {
      this.isRunning = false
      return derived.complete(partition)
    }
    derived.coverage.moveTo(keyOfRow((rows.at(-1) as Row).row))
    this.read(partition)
  }

  private fail(partition: Partition): void {
    this.isRunning = false
    this.scan.reset()
    this.due = this.ports.now() + retryMs
    this.parts.derived.markUnknown(partition)
  }
}
