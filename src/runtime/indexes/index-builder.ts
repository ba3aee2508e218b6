// Builds the indexes that are not ready, one bucket at a time and in the background. A build first records
// the objects in memory that have no row yet as unsaved changes. It then reads the object rows, partition by
// partition, and has the journal write their entries. After a restart it resumes at the same partition.
//
// Invariant: a step starts only while no batch is in flight, and a page is applied without the keys that a
// batch has written since it was requested. So an entry is never written for a row that was replaced.

import { latin1Slice, viewOf } from '../../base/bytes.js'
import type { Key, Millis } from '../../base/units.js'
import { modeAt } from '../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { VisitEntry } from '../../storage/buffer/live-entries.js'
import { bucketBounds, keyOfRow } from '../../storage/row-keys.js'
import { isCorruption, type Row, type RowKey, type Write } from '../../storage/store.js'
import { type Admission, fullSlice, type Slice } from '../background/admission.js'
import { RowScan } from '../background/row-scan.js'
import type { Journal, JournalFollower } from '../commit/journal.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import type { Indexes } from './indexes.js'
import { type Index, locate } from './sorted-index.js'

/** The number of slots in the object buffer's index that a step visits instead of reading one row. */
const placesPerRow = 4
const pageRowsMax = 1024
/** The pause after an unreadable object. Meanwhile other nodes serve ranges, and repair the object. */
const retryMs: Millis = 10_000
/**
 * A build does not yield to requests for this long after a range has asked for its index. The build of an
 * automatic list always yields, because listings scan instead of waiting for it.
 */
const awaitedMs: Millis = 1_000

/** One pass over a bucket, for all of its indexes that have reached the same partition. */
interface Pass {
  readonly prefix: string
  readonly isStored: boolean
  indexes: readonly Index[]
  /** The position in memory; undefined once rows are read. */
  cursor: number | undefined
  partition: number
  readonly scan: RowScan
  /** The keys that batches have written or deleted since the current page was requested. */
  rewritten: Set<Key> | undefined
  /** A page that waits for the next batch. */
  page: readonly Row[] | undefined
}

export interface IndexBuilderParts {
  readonly indexes: Indexes
  readonly journal: Journal
  readonly admission: Admission
  readonly hashOf: (key: Key) => number
}

export class IndexBuilder implements JournalFollower {
  private pass: Pass | undefined
  /** The slice that admission control has granted for the next step. */
  private slice: 'none' | 'requested' | Slice = 'none'
  private due: Millis = 0

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly parts: IndexBuilderParts,
  ) {}

  /** True if the node is shutting down. A failed journal also reports `isEnding`, but reads may continue. */
  private get isClosing(): boolean {
    const { journal } = this.parts
    return journal.isEnding && journal.failed === undefined
  }

  nextDue(): Millis | undefined {
    const { indexes, journal } = this.parts
    if (this.wantsBatch && !journal.isBusy && !journal.isEnding) return 0
    const isWaiting = this.pass?.rewritten !== undefined || (this.slice === 'requested' && !this.isAwaited())
    return indexes.building.size === 0 || isWaiting || journal.isBusy || this.isClosing ? undefined : this.due
  }

  pump(): void {
    if (!this.parts.journal.isBusy) this.committed()
  }

  // -- the journal ----------------------------------------------------------------------------------------

  get wantsBatch(): boolean {
    return this.pass?.page !== undefined || this.parts.indexes.hasUnsaved
  }

  addWrites(
    deleted: ReadonlyMap<Key, RowKey>,
    written: readonly { readonly key: Key }[],
    writes: Write[],
  ): void {
    const { pass } = this
    if (pass?.page !== undefined) this.applyPage(pass, pass.page, writes)
    this.parts.indexes.addWrites(deleted.keys(), written, writes)
    if (pass?.rewritten === undefined) return
    for (const key of deleted.keys()) pass.rewritten.add(key)
    for (const { key } of written) pass.rewritten.add(key)
  }

  committed(): void {
    const { indexes, journal } = this.parts
    if (journal.failed === undefined) indexes.commit()
    // The pass would retain the entries of an index that was dropped during its build.
    if (indexes.building.size === 0) this.pass = undefined
    if (indexes.building.size === 0 || this.isClosing) return
    if (journal.failed !== undefined) this.buildInMemory()
    if (this.pass?.rewritten !== undefined || this.ports.now() < this.due) return
    const slice = this.takeSlice()
    if (slice !== undefined) this.step(slice)
  }

  /** A node with a full disk still serves ranges. */
  private buildInMemory(): void {
    const { indexes } = this.parts
    for (const index of [...indexes.building])
      if (index.isStored) indexes.rebuild(index, 'the disk accepts no writes')
    if (this.pass?.isStored) this.pass = undefined
  }

  // -- steps ----------------------------------------------------------------------------------------------

  private isAwaited(): boolean {
    const since = this.ports.now() - awaitedMs
    for (const { usedAt, isAutomatic } of this.parts.indexes.building)
      if (usedAt > since && !isAutomatic) return true
    return false
  }

  private takeSlice(): Slice | undefined {
    if (this.isAwaited()) return fullSlice
    if (this.slice === 'none') {
      this.slice = 'requested'
      this.parts.admission.schedule((slice) => {
        this.slice = slice
      })
    }
    const { slice } = this
    if (slice === 'requested') return undefined
    this.slice = 'none'
    return slice
  }

  private step(slice: Slice): void {
    const pass = this.choosePass()
    if (pass === undefined) return
    const rowsMax = Math.min(slice.rows, pageRowsMax)
    pass.scan.pageBytes = slice.bytes
    if (pass.cursor !== undefined) this.visitMemory(pass, pass.cursor, rowsMax * placesPerRow)
    else if (pass.partition < this.storage.trees.partitions) this.readPage(pass, rowsMax)
    else this.complete(pass)
    this.ports.wake()
  }

  /** Continues the pass unless another is more urgent. Awaited indexes come first, automatic lists last. */
  private choosePass(): Pass | undefined {
    const building = [...this.parts.indexes.building]
    const required = building.filter(({ isAutomatic }) => !isAutomatic)
    const since = this.ports.now() - awaitedMs
    const awaited = required.filter(({ usedAt }) => usedAt > since)
    const candidates = [awaited, required].find(({ length }) => length > 0) ?? building
    const { pass } = this
    if (pass !== undefined) {
      pass.indexes = pass.indexes.filter((index) => building.includes(index))
      if (pass.indexes.some((index) => candidates.includes(index))) return pass
    }
    const [first] = candidates
    if (first === undefined) return undefined
    const { prefix, isStored, built } = first
    const indexes = building.filter(
      (index) => index.prefix === prefix && index.isStored === isStored && index.built === built,
    )
    const start = { cursor: 0, scan: new RowScan(this.storage.store), rewritten: undefined, page: undefined }
    this.pass = { prefix, isStored, indexes, partition: built, ...start }
    return this.pass
  }

  private complete({ indexes }: Pass): void {
    for (const index of indexes) {
      index.isReady = true
      index.built = this.storage.trees.partitions
      this.parts.indexes.building.delete(index)
      this.parts.indexes.save(index)
      this.parts.indexes.publish(index)
    }
    this.pass = undefined
  }

  /**
   * Moves the indexes behind other buckets' indexes when an object that may belong to them cannot be read.
   */
  private postpone({ indexes }: Pass): void {
    const { building } = this.parts.indexes
    for (const index of indexes) {
      if (!building.delete(index)) continue
      if (index.isAutomatic) this.parts.indexes.refuse(index)
      else building.add(index)
    }
    this.pass = undefined
    if (!indexes.every(({ isAutomatic }) => isAutomatic)) this.due = this.ports.now() + retryMs
  }

  private visitMemory(pass: Pass, from: number, placesMax: number): void {
    const { memory, trees } = this.storage
    const wanted = Buffer.from(pass.prefix, 'latin1')
    const { automaticBytesMax } = this.parts.indexes
    // With long keys, a single step could fill a small heap.
    const isTooLarge = (index: Index) => index.isAutomatic && index.pinnedBytes > automaticBytesMax
    let isCorrupt = false
    const visit: VisitEntry = ({ bytes, hash, keyAt, valueAt, end }, isUnflushed) => {
      for (let at = 0; at < wanted.length; at++) if (bytes[keyAt + at] !== wanted[at]) return
      if (pass.isStored && !isUnflushed && !modeAt(bytes, valueAt, end).volatile) return
      isCorrupt ||= !hasValidChecksum(viewOf(bytes, valueAt, end), hash)
      if (isCorrupt) return
      const key = latin1Slice(bytes, keyAt, valueAt) as Key
      for (const index of pass.indexes)
        if (!isTooLarge(index)) index.change(key, undefined, { bytes, start: valueAt, end })
      this.parts.indexes.changes++
    }
    pass.cursor = memory.eachEntry(visit, from, placesMax) || undefined
    for (const index of pass.indexes.filter(isTooLarge)) this.parts.indexes.refuse(index)
    if (isCorrupt) this.postpone(pass)
    else if (!pass.isStored && memory.hasAllRows && pass.cursor === undefined)
      pass.partition = trees.partitions
  }

  private readPage(pass: Pass, admittedRows: number): void {
    const { trees } = this.storage
    while (pass.partition < trees.partitions && trees.isEmpty(pass.partition)) this.nextPartition(pass)
    if (pass.partition === trees.partitions) return
    const rowsMax = this.ports.rarely?.('page-of-one') ? 1 : admittedRows
    pass.rewritten = new Set()
    pass.scan.read(bucketBounds(pass.partition, pass.prefix), rowsMax, (error, rows) => {
      if (this.pass !== pass) return
      if (error !== undefined && isCorruption(error)) this.ports.corruptionFound(error)
      const isIntact = ({ row, value }: Row) => hasValidChecksum(value, this.parts.hashOf(keyOfRow(row)))
      if (error !== undefined || !rows.every(isIntact)) this.postpone(pass)
      else if (pass.isStored && rows.length > 0) pass.page = rows
      else this.applyPage(pass, rows, [])
      this.ports.wake()
    })
  }

  private applyPage(pass: Pass, rows: readonly Row[], writes: Write[]): void {
    const indexes = pass.indexes.filter((index) => this.parts.indexes.has(index))
    for (const { row, value } of rows) {
      const key = keyOfRow(row)
      if (!pass.isStored) this.addToMemory(indexes, key, value)
      else if (!pass.rewritten?.has(key))
        for (const index of indexes) index.addRow(key, locate(value), writes)
    }
    pass.indexes = indexes
    pass.page = undefined
    pass.rewritten = undefined
    if (!pass.scan.advance(rows)) this.nextPartition(pass)
    if (writes.length > 0) for (const index of indexes) this.parts.indexes.save(index)
  }

  private addToMemory(indexes: readonly Index[], key: Key, row: Uint8Array): void {
    const newer = this.storage.memory.peek(key, this.parts.hashOf(key))
    if (newer === undefined && this.parts.journal.isDeleted(key)) return
    for (const index of indexes) index.change(key, undefined, locate(newer ?? row))
    this.parts.indexes.changes++
  }

  private nextPartition(pass: Pass): void {
    pass.partition++
    pass.scan.reset()
    for (const index of pass.indexes) index.built = pass.partition
  }
}
