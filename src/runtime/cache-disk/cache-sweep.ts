// One pass over the rows of kept caches, a page at a time, to count them or to evict the oldest.
//
// Invariant: the pass visits a key only if it has not changed since the pass started, so each row that it
// presents is the key's current object.

import { limits } from '../../base/limits.js'
import type { Key, Partition } from '../../base/units.js'
import { keyOfRow, objectRow } from '../../storage/row-keys.js'
import type { Row } from '../../storage/store.js'
import type { Admission } from '../background/admission.js'
import { RowScan } from '../background/row-scan.js'
import type { Journal } from '../commit/journal.js'
import type { NodeStorage, StoragePorts } from '../ports.js'

const pageRowsMax = 256

export interface SweepPlan {
  /** The pass covers the keys between these two. */
  readonly after: string
  readonly before: string
  /** If it is given, each page waits for a slice. */
  readonly admission?: Admission
  visit(partition: Partition, key: Key, object: Uint8Array): void
  /** `isComplete` is false if rows could not be read. */
  ended(isComplete: boolean): void
}

export class CacheSweep {
  private readonly scan: RowScan
  private partition: Partition = 0
  /** The last key that was visited in the current partition. */
  private position = ''
  /** The keys ahead of the position that have changed. */
  private readonly changed = new Map<Partition, Set<Key>>()
  private page: readonly Row[] | undefined
  /** True while waiting for the flush, a slice or the store. */
  private isWaiting = true
  private isComplete = true

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly journal: Journal,
    private readonly plan: SweepPlan,
  ) {
    this.scan = new RowScan(storage.store, limits.walkBytesMax)
    // The clock counts whole milliseconds, and the objects of the current one need their rows too.
    journal.barrier(ports.now() + 1, () => this.resume(), true)
  }

  private resume(): void {
    this.isWaiting = false
    this.ports.wake()
  }

  /** Records a change. Returns whether the key's previous object was visited, or written during the pass. */
  noteChange(partition: Partition, key: Key): boolean {
    if (partition < this.partition || (partition === this.partition && key <= this.position)) return true
    const keys = this.changed.get(partition) ?? new Set()
    if (keys.has(key)) return true
    this.changed.set(partition, keys.add(key))
    return false
  }

  get mayStep(): boolean {
    return !this.isWaiting && !this.journal.hasDeletionBacklog
  }

  /** Visits the page that has arrived, and asks for the next one. */
  step(): void {
    if (!this.mayStep) return
    if (this.page !== undefined) this.visit(this.page)
    this.page = undefined
    const { partitions } = this.storage.trees
    while (this.partition < partitions && !this.mayHaveRows()) this.nextPartition()
    if (this.partition === partitions) return this.plan.ended(this.isComplete)
    this.isWaiting = true
    const { admission } = this.plan
    if (admission === undefined) this.read()
    else admission.schedule(() => this.read())
  }

  private mayHaveRows(): boolean {
    const { coverage, totals } = this.storage.derived
    const { after, before } = this.plan
    if (!coverage.hasPartition(this.partition)) return true
    return [...totals.of(this.partition).keys()].some((prefix) => prefix > after && prefix < before)
  }

  private read(): void {
    const after = objectRow(this.partition, this.plan.after as Key)
    const before = objectRow(this.partition, this.plan.before as Key)
    this.scan.read({ after, before }, pageRowsMax, (error, rows) => {
      this.isComplete &&= error === undefined
      this.page = error === undefined ? rows : []
      this.resume()
    })
  }

  private visit(page: readonly Row[]): void {
    const changed = this.changed.get(this.partition)
    for (const { row, value } of page) {
      const key = keyOfRow(row)
      this.position = key
      if (changed?.has(key) !== true) this.plan.visit(this.partition, key, value)
    }
    if (!this.scan.advance(page)) this.nextPartition()
  }

  private nextPartition(): void {
    this.scan.reset()
    this.changed.delete(this.partition++)
    this.position = ''
  }
}
