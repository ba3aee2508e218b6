// One sorted list of a node: the keys of a bucket, or one index of it. Its rows are written in the same batch
// as the rows of its objects. Until then, a change is pending: it is visible in memory, and the list
// remembers which row it replaces.
//
//     write --> dirty --batch composed--> written --batch committed--> committed --no load running-->
//     forgotten
//
// Invariants: after every batch, the rows of a list are exactly the entries of the object rows, in all
// partitions that were built. For a key with a pending change, memory holds its entry and its row is ignored.

import { assert } from '../../base/assert.js'
import type { Key, Millis } from '../../base/units.js'
import type { Bounds } from '../../core/indexing/pages.js'
import { entryBytes, SortedList } from '../../core/indexing/sorted-list.js'
import { type Field, fieldOf, keyAt, keyEntry, objectEntry } from '../../core/indexing/terms.js'
import { type Located, modeAt } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import { entryDeletion, entryOfRow, entryWrite, type ListHeader, listRow } from '../../storage/list-rows.js'
import type { Row, RowKey, Write } from '../../storage/store.js'

/** The expiry time of a deleted or absent object. */
const gone: Millis = Number.NEGATIVE_INFINITY
/** Estimated heap bytes of a pending change, without its key and entry. */
const pendingBytes = 128

interface Pending {
  readonly key: Key
  /** The entry that has a row once the batches composed so far are committed. */
  stored: string | undefined
  /** The entry of the current object. */
  entry: string | undefined
  ends: Millis
  /** A volatile object never gets a row, so its change stays pending as long as it exists. */
  object: 'absent' | 'volatile' | 'durable'
  phase: 'dirty' | 'written' | 'committed'
}

export class List implements ListHeader {
  readonly id: number
  readonly prefix: string
  readonly fields: readonly string[]
  /** Identifies the list within its bucket. */
  readonly name: string
  /** False if the list exists only in memory, because the node has no disk or cannot write to it. */
  readonly isStored: boolean
  readonly sorted: SortedList
  built: number
  unusedSince: Millis | undefined
  isReady = false
  /** When a range last asked for the list. */
  usedAt: Millis = Number.NEGATIVE_INFINITY
  private readonly paths: readonly Field[]
  private readonly firstRow: RowKey
  private readonly pending = new Map<Key, Pending>()
  private written: Pending[] = []
  private committed: Pending[] = []
  private isLoading = false
  private pendingEntryBytes = 0
  private pendingKeyBytes = 0

  constructor({ id, prefix, fields, built, unusedSince }: ListHeader, isStored: boolean) {
    this.id = id
    this.prefix = prefix
    this.fields = fields
    this.built = built
    this.unusedSince = unusedSince
    this.name = nameOf(fields)
    this.isStored = isStored
    this.sorted = new SortedList(!isStored)
    this.paths = fields.map(fieldOf)
    this.firstRow = listRow(id)
  }

  /** Estimated heap bytes that cannot be freed, because the entries have no rows. */
  get pinnedBytes(): number {
    return this.isStored ? this.pendingEntryBytes + this.pendingKeyBytes : this.sorted.bytes
  }

  /** Estimated heap bytes that only cache rows. */
  get cachedBytes(): number {
    return this.isStored ? this.sorted.bytes - this.pendingEntryBytes : 0
  }

  keyOf(entry: string): Key {
    return (this.prefix + entry.slice(keyAt(entry, this.fields.length))) as Key
  }

  isPending(key: Key): boolean {
    return this.pending.has(key)
  }

  /** Returns undefined for an object that is not in the list. Expired objects stay in it until reaped. */
  entryOf(key: Key, object: Located | undefined): string | undefined {
    if (object === undefined || endsOf(object) === gone) return undefined
    const { paths, prefix } = this
    if (paths.length === 0) return keyEntry(key, prefix.length)
    return objectEntry(object.bytes, object.start, object.end, paths, key, prefix.length)
  }

  // -- changes of objects ---------------------------------------------------------------------------------

  /** Records a change to a key's object. Undefined means that the object does not exist. */
  change(key: Key, before: Located | undefined, after: Located | undefined): void {
    assert(key.startsWith(this.prefix), 'a list holds the keys of one bucket')
    let pending = this.pending.get(key)
    const old = pending === undefined ? this.entryOf(key, before) : pending.entry
    const oldEnds = pending === undefined ? endsOf(before) : pending.ends
    const fresh = this.entryOf(key, after)
    const ends = endsOf(after)
    const isSame = old === fresh && (fresh === undefined || oldEnds === ends)
    const entry = isSame ? old : fresh
    const isInMemory = pending !== undefined || (!this.isStored && this.isReady)
    if (this.isStored) {
      if (pending === undefined) {
        // The entry's row, if there is one, remains correct.
        if (isSame && this.isReady && (entry === undefined || !isVolatile(after))) return
        // During a build, a volatile object may not have been visited yet.
        const stored = !this.isReady && isVolatile(before) ? undefined : old
        pending = { key, stored, entry: undefined, ends, object: 'absent', phase: 'dirty' }
        this.pending.set(key, pending)
        this.pendingKeyBytes += key.length + pendingBytes
      }
      this.pendingEntryBytes += bytesOf(entry) - bytesOf(pending.entry)
      pending.entry = entry
      pending.ends = ends
      pending.object = after === undefined ? 'absent' : isVolatile(after) ? 'volatile' : 'durable'
      pending.phase = 'dirty'
    }
    if (isSame && isInMemory) return
    if (old !== undefined) this.sorted.remove(old, oldEnds)
    if (entry !== undefined) this.sorted.add(entry, ends)
  }

  /** Handles a volatile object's eviction. Returns false if an older row of the key is left in the store. */
  evict(key: Key, object: Located): boolean {
    this.change(key, object, undefined)
    const pending = this.pending.get(key)
    if (pending?.stored !== undefined) return false
    if (pending !== undefined) this.settle(pending)
    return true
  }

  // -- batches --------------------------------------------------------------------------------------------

  /** Called when a build finds an object's row. The next batch writes its entry. */
  addRow(key: Key, object: Located, writes: Write[]): void {
    const entry = this.entryOf(key, object)
    const pending = this.pending.get(key)
    if (pending !== undefined) pending.stored = entry
    if (entry !== undefined) writes.push(entryWrite(this.firstRow, entry, endsOf(object)))
  }

  /** Called when the next batch deletes an object's row. */
  deleteRow(key: Key, writes: Write[]): void {
    const pending = this.pending.get(key)
    if (pending === undefined) return
    if (pending.stored !== undefined) writes.push(entryDeletion(this.firstRow, pending.stored))
    pending.stored = undefined
    if (pending.object === 'absent') this.settle(pending)
  }

  /** Called when the next batch writes a key's current object to its row. */
  writeRow(key: Key, writes: Write[]): void {
    const pending = this.pending.get(key)
    if (pending === undefined) return
    const { stored, entry, ends } = pending
    if (stored !== undefined && stored !== entry) writes.push(entryDeletion(this.firstRow, stored))
    if (entry !== undefined) writes.push(entryWrite(this.firstRow, entry, ends))
    pending.stored = entry
    if (pending.object === 'durable') this.settle(pending)
  }

  private settle(pending: Pending): void {
    assert(pending.stored === pending.entry, 'a change ends only when its row matches memory')
    pending.phase = 'written'
    this.written.push(pending)
  }

  /** Called when all batches composed so far are committed. */
  commit(): void {
    for (const pending of this.written) {
      if (pending.phase !== 'written') continue
      pending.phase = 'committed'
      this.committed.push(pending)
    }
    this.written = []
    // A load that is in flight may return the rows as they were before the batch.
    if (!this.isLoading) this.forgetCommitted()
  }

  private forgetCommitted(): void {
    for (const { key, phase, entry } of this.committed) {
      if (phase !== 'committed' || !this.pending.delete(key)) continue
      this.pendingKeyBytes -= key.length + pendingBytes
      this.pendingEntryBytes -= bytesOf(entry)
    }
    assert(
      this.pending.size > 0 || this.pendingKeyBytes + this.pendingEntryBytes === 0,
      'only changes pin memory',
    )
    this.committed = []
  }

  // -- loads ----------------------------------------------------------------------------------------------

  /** Call this before reading rows of the list. Only one load may be in flight. */
  beginLoad(): void {
    assert(!this.isLoading, 'a list has one load in flight at a time')
    this.isLoading = true
  }

  /** `rows` holds all rows within the bounds, in ascending order. Undefined bounds mean the load failed. */
  endLoad(bounds: Bounds | undefined, rows: readonly Row[]): void {
    assert(this.isLoading, 'only a load in flight ends')
    const current = rows.map(entryOfRow).filter(({ entry }) => !this.isPending(this.keyOf(entry)))
    if (bounds !== undefined) this.sorted.fill(bounds, current)
    this.isLoading = false
    this.forgetCommitted()
  }
}

export function nameOf(fields: readonly string[]): string {
  return JSON.stringify(fields)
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
