// One index of a node: a bucket's keys in key order, or sorted by some fields. Its rows are written in the
// same batch as the rows of its objects. Until then, a change is unsaved: it is visible in memory, and the
// index remembers which row it replaces.
//
//     write --> dirty --batch composed--> written --batch committed--> committed --no load running-->
//     forgotten
//
// Invariants: after every batch, the rows of an index are exactly the entries of the object rows, in all
// partitions that were built. For a key with an unsaved change, memory holds its entry and its row is
// ignored.

import { assert } from '../../base/assert.js'
import type { Key, Millis } from '../../base/units.js'
import type { ListMemory } from '../../core/indexing/list-memory.js'
import type { Bounds } from '../../core/indexing/pages.js'
import { entryBytes, SortedList } from '../../core/indexing/sorted-list.js'
import { type Field, fieldOf, keyEntry, keyOfEntry, nameOf, objectEntry } from '../../core/indexing/terms.js'
import { type Located, modeAt } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import { entryDeletion, entryOfRow, entryWrite, type ListHeader, listRow } from '../../storage/list-rows.js'
import type { Row, RowKey, Write } from '../../storage/store.js'
import { gone } from '../key-stats/partition-stats.js'

/** Estimated heap bytes of an unsaved change, without its key and entry. */
const changeBytes = 128

interface Change {
  readonly key: Key
  /** The entry that has a row once the batches composed so far are committed. */
  stored: string | undefined
  /** The entry of the current object. */
  entry: string | undefined
  ends: Millis
  /** A volatile object never gets a row, so its change stays unsaved as long as it exists. */
  object: 'absent' | 'volatile' | 'durable'
  phase: 'dirty' | 'written' | 'committed'
}

/** Translates between the objects of a bucket and their entries in one order. */
export class IndexOrder {
  private readonly paths: readonly Field[]

  constructor(
    readonly prefix: string,
    readonly fields: readonly string[],
  ) {
    this.paths = fields.map(fieldOf)
  }

  keyOf(entry: string): Key {
    return (this.prefix + keyOfEntry(entry, this.fields.length)) as Key
  }

  /** Returns undefined for an object that is not in the index. Expired objects stay in it until reaped. */
  entryOf(key: Key, object: Located | undefined): string | undefined {
    if (object === undefined || endsOf(object) === gone) return undefined
    const { paths, prefix } = this
    if (paths.length === 0) return keyEntry(key, prefix.length)
    return objectEntry(object.bytes, object.start, object.end, paths, key, prefix.length)
  }
}

export class Index extends IndexOrder implements ListHeader {
  readonly id: number
  /** Identifies the index within its bucket. */
  readonly name: string
  readonly sorted: SortedList
  built: number
  unusedSince: Millis | undefined
  isReady = false
  /** When a range last asked for the index, or a listing for an automatic one. */
  usedAt: Millis = Number.NEGATIVE_INFINITY
  private readonly firstRow: RowKey
  private readonly changes = new Map<Key, Change>()
  private written: Change[] = []
  private committed: Change[] = []
  private isLoading = false
  private changeEntryBytes = 0
  private changeKeyBytes = 0
  private volatileChanges = 0

  constructor(
    { id, prefix, fields, built, unusedSince }: ListHeader,
    /** False if the index exists only in memory, because the node has no disk or cannot write to it. */
    readonly isStored: boolean,
    memory: ListMemory,
  ) {
    super(prefix, fields)
    this.id = id
    this.built = built
    this.unusedSince = unusedSince
    this.name = nameOf(fields)
    this.sorted = new SortedList(memory, prefix + this.name, !isStored)
    this.firstRow = listRow(id)
  }

  /** True for a key list that only listings asked for. They can scan, so it may be dropped at any time. */
  get isAutomatic(): boolean {
    return this.fields.length === 0 && this.unusedSince !== undefined
  }

  /** Estimated bytes that cannot be freed, because the entries have no rows. */
  get pinnedBytes(): number {
    return this.isStored ? this.changeEntryBytes + this.changeKeyBytes : this.sorted.bytes
  }

  /** The estimated part of `pinnedBytes` that a flush would free. */
  get flushableBytes(): number {
    const { size } = this.changes
    return size === 0 ? 0 : (this.pinnedBytes * (size - this.volatileChanges)) / size
  }

  /** Estimated bytes that only cache rows. */
  get cachedBytes(): number {
    return this.isStored ? this.sorted.bytes - this.changeEntryBytes : 0
  }

  hasChange(key: Key): boolean {
    return this.changes.has(key)
  }

  // -- changes of objects ---------------------------------------------------------------------------------

  /** Records a change to a key's object. Undefined means that the object does not exist. */
  change(key: Key, before: Located | undefined, after: Located | undefined): void {
    assert(key.startsWith(this.prefix), 'a list holds the keys of one bucket')
    let change = this.changes.get(key)
    const old = change === undefined ? this.entryOf(key, before) : change.entry
    const oldEnds = change === undefined ? endsOf(before) : change.ends
    const fresh = this.entryOf(key, after)
    const ends = endsOf(after)
    const isSame = old === fresh && (fresh === undefined || oldEnds === ends)
    const entry = isSame ? old : fresh
    const isInMemory = change !== undefined || (!this.isStored && this.isReady)
    if (this.isStored) {
      if (change === undefined) {
        // The entry's row, if there is one, remains correct.
        if (isSame && this.isReady && (entry === undefined || !isVolatile(after))) return
        // During a build, a volatile object may not have been visited yet.
        const stored = !this.isReady && isVolatile(before) ? undefined : old
        change = { key, stored, entry: undefined, ends, object: 'absent', phase: 'dirty' }
        this.changes.set(key, change)
        this.changeKeyBytes += key.length + changeBytes
      }
      this.changeEntryBytes += bytesOf(entry) - bytesOf(change.entry)
      change.entry = entry
      change.ends = ends
      if (change.object === 'volatile') this.volatileChanges--
      change.object = after === undefined ? 'absent' : isVolatile(after) ? 'volatile' : 'durable'
      if (change.object === 'volatile') this.volatileChanges++
      change.phase = 'dirty'
    }
    if (isSame && isInMemory) return
    const removed = old === undefined ? undefined : { entry: old, ends: oldEnds }
    this.sorted.move(removed, entry === undefined ? undefined : { entry, ends })
  }

  /** Handles a volatile object's eviction. Returns false if an older row of the key is left in the store. */
  evict(key: Key, object: Located): boolean {
    this.change(key, object, undefined)
    const change = this.changes.get(key)
    if (change?.stored !== undefined) return false
    if (change !== undefined) this.settle(change)
    return true
  }

  // -- batches --------------------------------------------------------------------------------------------

  /** Called when a build finds an object's row. The next batch writes its entry. */
  addRow(key: Key, object: Located, writes: Write[]): void {
    const entry = this.entryOf(key, object)
    const change = this.changes.get(key)
    if (change !== undefined) change.stored = entry
    if (entry !== undefined) writes.push(entryWrite(this.firstRow, entry, endsOf(object)))
  }

  /** Called when the next batch deletes an object's row. */
  deleteRow(key: Key, writes: Write[]): void {
    const change = this.changes.get(key)
    if (change === undefined) return
    if (change.stored !== undefined) writes.push(entryDeletion(this.firstRow, change.stored))
    change.stored = undefined
    if (change.object === 'absent') this.settle(change)
  }

  /** Called when the next batch writes a key's current object to its row. */
  writeRow(key: Key, writes: Write[]): void {
    const change = this.changes.get(key)
    if (change === undefined) return
    const { stored, entry, ends } = change
    if (stored !== undefined && stored !== entry) writes.push(entryDeletion(this.firstRow, stored))
    if (entry !== undefined) writes.push(entryWrite(this.firstRow, entry, ends))
    change.stored = entry
    if (change.object === 'durable') this.settle(change)
  }

  private settle(change: Change): void {
    assert(change.stored === change.entry, 'a change ends only when its row matches memory')
    change.phase = 'written'
    this.written.push(change)
  }

  /** Called when all batches composed so far are committed. */
  commit(): void {
    for (const change of this.written) {
      if (change.phase !== 'written') continue
      change.phase = 'committed'
      this.committed.push(change)
    }
    this.written = []
    // A load that is in flight may return the rows as they were before the batch.
    if (!this.isLoading) this.forgetCommitted()
  }

  private forgetCommitted(): void {
    for (const { key, phase, entry } of this.committed) {
      if (phase !== 'committed' || !this.changes.delete(key)) continue
      this.changeKeyBytes -= key.length + changeBytes
      this.changeEntryBytes -= bytesOf(entry)
    }
    assert(
      this.changes.size > 0 || this.changeKeyBytes + this.changeEntryBytes === 0,
      'only changes pin memory',
    )
    this.committed = []
  }

  // -- loads ----------------------------------------------------------------------------------------------

  /** Call this before reading rows of the index. Only one load may be in flight. */
  beginLoad(): void {
    assert(!this.isLoading, 'a list has one load in flight at a time')
    this.isLoading = true
  }

  /** `rows` holds all rows within the bounds, in ascending order. Undefined bounds mean the load failed. */
  endLoad(bounds: Bounds | undefined, rows: readonly Row[]): void {
    assert(this.isLoading, 'only a load in flight ends')
    const current = rows.map(entryOfRow).filter(({ entry }) => !this.hasChange(this.keyOf(entry)))
    if (bounds !== undefined) this.sorted.fill(bounds, current)
    this.isLoading = false
    this.forgetCommitted()
  }
}

export function locate(bytes: Uint8Array): Located {
  return { bytes, start: 0, end: bytes.length }
}

function endsOf(object: Located | undefined): Millis {
  return object === undefined ? gone : endOf(object.bytes, object.start, object.end, gone)
}

function isVolatile(object: Located | undefined): boolean {
  return object !== undefined && modeAt(object.bytes, object.start, object.end).volatile
}

function bytesOf(entry: string | undefined): number {
  return entry === undefined ? 0 : entry.length + entryBytes
}
