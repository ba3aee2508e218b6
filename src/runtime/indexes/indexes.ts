// The indexes of a node, which serve ranges. There is one per declaration, and one for the keys
// of each bucket that a range has read in key order. Repeated narrow listings get an automatic key list. This
// file decides which indexes exist, and passes each change of an object and each batch of the journal on to
// them.
//
// Invariant: an index that is ready holds exactly the entries of the node's objects. If the old entry of an
// object cannot be determined, because the object is corrupt, the indexes of its bucket are rebuilt.

import { latin1Slice, viewOf } from '../../base/bytes.js'
import { bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import { listFlag } from '../../core/indexing/list-view.js'
import { end } from '../../core/indexing/pages.js'
import { nameOf } from '../../core/indexing/terms.js'
import type { DeclaredIndexes, IfMissing } from '../../core/protocol/range.js'
import type { Located } from '../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { EntryPlace } from '../../storage/buffer/live-entries.js'
import { headerWrite, listRow, ownerWrite } from '../../storage/list-rows.js'
import type { Write } from '../../storage/store.js'
import type { Journal } from '../commit/journal.js'
import type { KeyStats } from '../key-stats/key-stats.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import { ClearedKeys } from '../shared/generations.js'
import { Index, locate } from './sorted-index.js'

const never = Number.POSITIVE_INFINITY
/** An undeclared index or an automatic key list is dropped when it was not used for this long. */
const undeclaredMs: Millis = 600_000
/**
 * The last use of such an index is known with this precision, so that few ranges cause a write. For this long
 * after a request, other threads read its list without one.
 */
const usePrecisionMs: Millis = 10_000
/** An index that did not fit into memory is not built again for this long. */
const tooLargeMs: Millis = 60_000
/** Stands for the name of an automatic key list in `tooLargeUntil`, so that its refusal spares ranges. */
const automaticName = 'automatic'
const automaticHeapShare = 1 / 16
const none: readonly Index[] = []

export interface IndexesReport {
  readonly listEntries: number
  readonly listBytes: number
  readonly listsAutomatic: number
  readonly listsBuilding: number
  readonly listsBuiltPercent: number
}

export class Indexes {
  /** Counts the changes of indexes and of their entries. */
  changes = 0
  /** The indexes that are not ready. */
  readonly building = new Set<Index>()
  private readonly cleared: ClearedKeys
  private readonly byPrefix = new Map<string, readonly Index[]>()
  /** The last lookup by key. Consecutive keys usually belong to the same bucket. */
  private lastPrefix = '\0'
  private lastIndexes = none
  private lastId = 0
  /** Undefined until the owning thread has sent the declarations, shortly after the start. */
  private declared: DeclaredIndexes | undefined
  /** The application's clock minus this thread's. They differ if the application has replaced `Date`. */
  private clockOffset: Millis = 0
  /** Until when each index is refused, keyed by prefix and name. */
  private readonly tooLargeUntil = new Map<string, Millis>()
  private clears = 0
  private reviewAt: Millis = never
  /** Indexes whose header the next batch writes. */
  private readonly unsaved = new Set<Index>()
  /** Indexes with unsaved changes that are discarded after the next commit. */
  private readonly settling = new Set<Index>()

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly journal: Journal,
    private readonly keyStats: KeyStats,
  ) {
    this.cleared = new ClearedKeys(ports.generations)
    for (const index of storage.indexes ?? none) this.add(index)
    storage.shadowed.listeners.push(() => {
      for (const index of this.all) this.publish(index)
    })
  }

  get all(): Index[] {
    return [...this.byPrefix.values()].flat()
  }

  get automatic(): Index[] {
    return this.all.filter(({ isAutomatic }) => isAutomatic)
  }

  /** The memory that all automatic key lists may take together. */
  get automaticBytesMax(): number {
    return Math.min(limits.automaticListBytesMax, (this.ports.heapBytesMax ?? never) * automaticHeapShare)
  }

  /** The counters of `status()`. */
  report(): IndexesReport {
    const { all, building } = this
    return {
      listEntries: all.reduce((sum, { sorted }) => sum + sorted.count, 0),
      listBytes: all.reduce((sum, index) => sum + index.pinnedBytes + index.cachedBytes, 0),
      listsAutomatic: this.automatic.length,
      listsBuilding: building.size,
      listsBuiltPercent: percentBuilt(building, this.storage.trees.partitions),
    }
  }

  /** False after the index was dropped. */
  has(index: Index): boolean {
    return this.byPrefix.get(index.prefix)?.includes(index) === true
  }

  // -- which indexes exist ----------------------------------------------------------------------------------

  /** Replaces the declared indexes of all buckets. `wall` is the time on the application's clock. */
  declare(declared: DeclaredIndexes, wall: Millis = this.ports.wall()): void {
    this.clockOffset = wall - this.ports.wall()
    this.declared = declared
    this.reviewAt = 0
    this.ports.wake()
  }

  isCleared(prefix: string): boolean {
    return this.cleared.has(prefix as Key)
  }

  /** Returns the index, and creates it if necessary. Returns undefined if it does not fit into memory. */
  open(prefix: string, fields: readonly string[]): Index | undefined {
    const name = nameOf(fields)
    const known = this.find(prefix, name)
    if (known?.isAutomatic) {
      // A range cannot scan, so the list must stay from now on.
      known.unusedSince = undefined
      this.save(known)
      this.publish(known)
    }
    if (known !== undefined) return known
    if (this.isRefused(prefix + name)) return undefined
    const isStored = this.storage.indexes !== undefined && this.journal.failed === undefined
    const isEmpty = this.keyStats.isEmpty(prefix)
    const built = isEmpty ? this.storage.trees.partitions : 0
    const index = new Index({ id: this.lastId + 1, prefix, fields, built }, isStored, this.storage.lists)
    index.isReady = isEmpty
    if (isEmpty) index.sorted.fill({ from: '', to: end }, [])
    this.add(index)
    this.save(index)
    return this.find(prefix, name)
  }

  private find(prefix: string, name: string): Index | undefined {
    const index = this.byPrefix.get(prefix)?.find((each) => each.name === name)
    if (index?.sorted.isDropped !== true) return index
    // The memory of the lists has run out.
    this.refuse(index)
    return undefined
  }

  /** Returns the key list for a listing. A missing list is created only on request, and within limits. */
  openForListing(prefix: string, ifMissing: IfMissing): Index | undefined {
    const known = this.find(prefix, nameOf([]))
    if (known !== undefined || ifMissing === 'decline') return known
    if (this.journal.isEnding || this.isRefused(prefix + automaticName)) return undefined
    if (this.automatic.length >= limits.automaticListsMax) return undefined
    const index = this.open(prefix, [])
    if (index === undefined) return undefined
    index.unusedSince = this.ports.wall() + this.clockOffset
    this.publish(index)
    return index
  }

  private isRefused(name: string): boolean {
    if (this.ports.now() < (this.tooLargeUntil.get(name) ?? 0)) return true
    this.tooLargeUntil.delete(name)
    return false
  }

  private add(index: Index): void {
    this.lastId = Math.max(this.lastId, index.id)
    this.setIndexes(index.prefix, [...(this.byPrefix.get(index.prefix) ?? none), index])
    if (!index.isReady) this.building.add(index)
    this.reviewAt = 0
    this.publish(index)
  }

  /** Shows the state of an index to other threads. Call it whenever that state may have changed. */
  publish(index: Index): void {
    const { isReady, isAutomatic, prefix, fields, unusedSince, usedAt } = index
    const flags =
      (isReady ? listFlag.isReady : 0) |
      (isAutomatic ? listFlag.isAutomatic : 0) |
      (this.storage.shadowed.has(prefix) ? listFlag.hasShadowed : 0)
    const mayLapse = unusedSince !== undefined || (this.declared === undefined && fields.length > 0)
    index.sorted.publish(flags, mayLapse ? usedAt + usePrecisionMs : never)
  }

  private setIndexes(prefix: string, indexes: readonly Index[]): void {
    if (indexes.length === 0) this.byPrefix.delete(prefix)
    else this.byPrefix.set(prefix, indexes)
    this.lastPrefix = '\0'
    this.lastIndexes = none
    this.changes++
  }

  /** Writes an index's header in the next batch. */
  save(index: Index): void {
    if (index.isStored) this.unsaved.add(index)
  }

  private drop(index: Index): void {
    index.sorted.drop()
    this.setIndexes(
      index.prefix,
      (this.byPrefix.get(index.prefix) ?? none).filter((each) => each !== index),
    )
    this.building.delete(index)
    this.unsaved.delete(index)
    // The store applies writes in order and accepts none after a failure. So no later batch can change an
    // object while the rows of this index remain, and the journal reports the failure.
    if (index.isStored) this.storage.store.deleteRange(listRow(index.id), listRow(index.id + 1), () => {})
  }

  rebuild(index: Index, reason: string): void {
    if (index.isAutomatic) return this.refuse(index)
    this.ports.note?.(`rebuilds an index: ${reason}`)
    this.drop(index)
    const fresh = this.open(index.prefix, index.fields)
    if (fresh !== undefined) fresh.usedAt = index.usedAt
  }

  /** Drops an index that does not fit into memory, or an automatic key list that has met any obstacle. */
  refuse(index: Index): void {
    this.drop(index)
    const name = index.isAutomatic ? automaticName : index.name
    this.tooLargeUntil.set(index.prefix + name, this.ports.now() + tooLargeMs)
  }

  nextDue(): Millis | undefined {
    return this.journal.isEnding ? undefined : this.reviewAt
  }

  pump(now: Millis): void {
    const clears = this.ports.generations.changes
    if ((now < this.reviewAt && clears === this.clears) || this.journal.isEnding) return
    this.clears = clears
    const declared = new Set<Index | undefined>()
    for (const [bucket, fields] of this.declared ?? [])
      declared.add(this.open(bucketPrefix(bucket, this.ports.generations.of(bucket)), fields))
    this.reviewAt = never
    for (const index of this.all) {
      const dropAt = this.dropTime(index, declared.has(index), now)
      if (dropAt <= now) this.drop(index)
      else this.reviewAt = Math.min(this.reviewAt, dropAt)
      this.publish(index)
    }
  }

  private dropTime(index: Index, isDeclared: boolean, now: Millis): Millis {
    if (this.isCleared(index.prefix)) return now
    if (index.fields.length === 0 && !index.isAutomatic) return never
    // The stored time does not count yet, because the index may be declared again.
    if (this.declared === undefined)
      return (Number.isFinite(index.usedAt) ? index.usedAt : now) + undeclaredMs
    const wall = this.ports.wall() + this.clockOffset
    // The stored time lies in the future if the clock has moved backwards.
    const since = isDeclared ? undefined : Math.min(index.unusedSince ?? wall, wall)
    if (since !== index.unusedSince) this.save(index)
    index.unusedSince = since
    return since === undefined ? never : Math.max(now - Math.ceil(wall - since), index.usedAt) + undeclaredMs
  }

  /** Records that a range or a listing has asked for the index. */
  noteUse(index: Index, now: Millis): void {
    index.usedAt = now
    this.publish(index)
    if (index.unusedSince === undefined) return
    const wall = this.ports.wall() + this.clockOffset
    if (wall < index.unusedSince + usePrecisionMs) return
    index.unusedSince = wall
    this.save(index)
  }

  // -- changes of objects ---------------------------------------------------------------------------------

  private indexesOf(key: Key): readonly Index[] {
    if (this.byPrefix.size === 0) return none
    if (!key.startsWith(this.lastPrefix)) {
      this.lastPrefix = key.slice(0, key.indexOf('\0') + 1) || '\0'
      this.lastIndexes = this.byPrefix.get(this.lastPrefix) ?? none
    }
    return this.lastIndexes
  }

  /** Records a change to a key's object before the write is acknowledged. Undefined means no object. */
  update(key: Key, hash: number, before: Located | undefined, after: Uint8Array | undefined): void {
    if (this.indexesOf(key).length === 0) return
    const isIntact =
      before === undefined || hasValidChecksum(viewOf(before.bytes, before.start, before.end), hash)
    if (!isIntact) this.replacesCorrupt(key)
    const object = after && locate(after)
    for (const index of this.indexesOf(key)) index.change(key, isIntact ? before : undefined, object)
    this.changes++
  }

  /** Called before an object whose old value cannot be read is replaced or deleted. */
  replacesCorrupt(key: Key): void {
    for (const index of this.indexesOf(key))
      if (!index.hasChange(key)) this.rebuild(index, 'a corrupt object was replaced')
  }

  /** Handles the eviction of a volatile object. */
  evicted(place: EntryPlace): void {
    if (this.byPrefix.size === 0) return
    const { bytes, keyAt, valueAt } = place
    const key = latin1Slice(bytes, keyAt, valueAt) as Key
    for (const index of this.indexesOf(key)) {
      if (index.evict(key, { bytes, start: valueAt, end: place.end })) this.settling.add(index)
      else if (!this.journal.isDeleted(key)) this.rebuild(index, 'an evicted object has left an older row')
    }
  }

  // -- batches --------------------------------------------------------------------------------------------

  get hasUnsaved(): boolean {
    return this.unsaved.size > 0
  }

  /** Adds the rows of indexes to a batch that deletes and writes the rows of these keys, in that order. */
  addWrites(deleted: Iterable<Key>, written: readonly { readonly key: Key }[], writes: Write[]): void {
    if (this.byPrefix.size === 0) return
    const { incarnation } = this.ports.incarnationInfo
    if (this.hasUnsaved) writes.push(ownerWrite(incarnation, incarnation))
    for (const index of this.unsaved) writes.push(headerWrite(index))
    this.unsaved.clear()
    for (const key of deleted) {
      for (const index of this.indexesOf(key)) {
        index.deleteRow(key, writes)
        this.settling.add(index)
      }
    }
    for (const { key } of written) {
      for (const index of this.indexesOf(key)) {
        index.writeRow(key, writes)
        this.settling.add(index)
      }
    }
  }

  /** Settles the committed changes. Call it only while no batch is in flight. */
  commit(): void {
    if (this.settling.size === 0) return
    for (const index of this.settling) index.commit()
    this.settling.clear()
  }
}

/** How far these indexes are built, from 0 to 100. */
export function percentBuilt(indexes: Iterable<Index>, partitions: number): number {
  const built = Array.from(indexes, (index) => index.built / partitions)
  return built.length === 0 ? 100 : Math.floor((100 * built.reduce((sum, part) => sum + part)) / built.length)
}
