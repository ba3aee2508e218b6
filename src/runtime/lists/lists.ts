// The sorted lists of a node, which serve ranges. There is one list per declared index, and one for the keys
// of each bucket that a range has read in key order. This file decides which lists exist, and passes each
// change of an object and each batch of the journal on to them.
//
// Invariant: a list that is ready holds exactly the entries of the node's objects. If the old entry of an
// object cannot be determined, because the object is corrupt, the lists of its bucket are rebuilt.

import { latin1Slice, viewOf } from '../../base/bytes.js'
import { bucketPrefix } from '../../base/internal-key.js'
import type { Key, Millis } from '../../base/units.js'
import { end } from '../../core/indexing/pages.js'
import type { DeclaredIndexes } from '../../core/protocol/range.js'
import type { Located } from '../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { EntryPlace } from '../../storage/buffer/live-entries.js'
import { headerWrite, listRow, ownerWrite } from '../../storage/list-rows.js'
import type { Write } from '../../storage/store.js'
import type { Journal } from '../commit/journal.js'
import type { KeyStats } from '../key-stats/key-stats.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import { ClearedKeys } from '../shared/generations.js'
import { List, locate, nameOf } from './list.js'

const never = Number.POSITIVE_INFINITY
/** An index that is not declared is dropped when no range has used it for this long. */
const undeclaredMs: Millis = 600_000
/** The last use of such an index is stored with this precision, so that few ranges cause a write. */
const usePrecisionMs: Millis = 10_000
/** A list that did not fit into memory is not built again for this long. */
const tooLargeMs: Millis = 60_000
const none: readonly List[] = []

export interface ListsReport {
  readonly listEntries: number
  readonly listBytes: number
  readonly listsBuilding: number
  readonly listsBuiltPercent: number
}

export class Lists {
  /** Counts the changes of lists and of their entries. */
  changes = 0
  /** The lists that are not ready. */
  readonly building = new Set<List>()
  private readonly cleared: ClearedKeys
  private readonly byPrefix = new Map<string, readonly List[]>()
  /** The last lookup by key. Consecutive keys usually belong to the same bucket. */
  private lastPrefix = '\0'
  private lastLists = none
  private lastId = 0
  /** Undefined until the owning thread has sent the declarations, shortly after the start. */
  private declared: DeclaredIndexes | undefined
  /** The application's clock minus this thread's. They differ if the application has replaced `Date`. */
  private clockOffset: Millis = 0
  /** Until when each list is refused, keyed by prefix and name. */
  private readonly tooLargeUntil = new Map<string, Millis>()
  private clears = 0
  private reviewAt: Millis = never
  /** Lists whose header the next batch writes. */
  private readonly unsaved = new Set<List>()
  /** Lists with unsaved changes that are discarded after the next commit. */
  private readonly settling = new Set<List>()

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly journal: Journal,
    private readonly keyStats: KeyStats,
  ) {
    this.cleared = new ClearedKeys(ports.generations)
    for (const list of storage.lists ?? none) this.add(list)
  }

  get all(): List[] {
    return [...this.byPrefix.values()].flat()
  }

  /** The counters of `status()`. */
  report(): ListsReport {
    const { all, building } = this
    return {
      listEntries: all.reduce((sum, { sorted }) => sum + sorted.count, 0),
      listBytes: all.reduce((sum, list) => sum + list.pinnedBytes + list.cachedBytes, 0),
      listsBuilding: building.size,
      listsBuiltPercent: percentBuilt(building, this.storage.trees.partitions),
    }
  }

  /** False after the list was dropped. */
  has(list: List): boolean {
    return this.byPrefix.get(list.prefix)?.includes(list) === true
  }

  // -- which lists exist ----------------------------------------------------------------------------------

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

  /** Returns the list, and creates it if necessary. Returns undefined if it does not fit into memory. */
  open(prefix: string, fields: readonly string[]): List | undefined {
    const name = nameOf(fields)
    const known = this.byPrefix.get(prefix)?.find((list) => list.name === name)
    if (known !== undefined) return known
    if (this.ports.now() < (this.tooLargeUntil.get(prefix + name) ?? 0)) return undefined
    this.tooLargeUntil.delete(prefix + name)
    const isStored = this.storage.lists !== undefined && this.journal.failed === undefined
    const isEmpty = this.keyStats.isEmpty(prefix)
    const built = isEmpty ? this.storage.trees.partitions : 0
    const list = new List({ id: this.lastId + 1, prefix, fields, built }, isStored)
    list.isReady = isEmpty
    if (isEmpty) list.sorted.fill({ from: '', to: end }, [])
    this.add(list)
    this.save(list)
    return list
  }

  private add(list: List): void {
    this.lastId = Math.max(this.lastId, list.id)
    this.setLists(list.prefix, [...(this.byPrefix.get(list.prefix) ?? none), list])
    if (!list.isReady) this.building.add(list)
    this.reviewAt = 0
  }

  private setLists(prefix: string, lists: readonly List[]): void {
    if (lists.length === 0) this.byPrefix.delete(prefix)
    else this.byPrefix.set(prefix, lists)
    this.lastPrefix = '\0'
    this.lastLists = none
    this.changes++
  }

  /** Writes a list's header in the next batch. */
  save(list: List): void {
    if (list.isStored) this.unsaved.add(list)
  }

  private drop(list: List): void {
    this.setLists(
      list.prefix,
      (this.byPrefix.get(list.prefix) ?? none).filter((each) => each !== list),
    )
    this.building.delete(list)
    this.unsaved.delete(list)
    // The store applies writes in order and accepts none after a failure. So no later batch can change an
    // object while the rows of this list remain, and the journal reports the failure.
    if (list.isStored) this.storage.store.deleteRange(listRow(list.id), listRow(list.id + 1), () => {})
  }

  rebuild(list: List, reason: string): void {
    this.ports.note?.(`rebuilds an index: ${reason}`)
    this.drop(list)
    const fresh = this.open(list.prefix, list.fields)
    if (fresh !== undefined) fresh.usedAt = list.usedAt
  }

  /** Drops a list that does not fit into memory. */
  refuse(list: List): void {
    this.drop(list)
    this.tooLargeUntil.set(list.prefix + list.name, this.ports.now() + tooLargeMs)
  }

  nextDue(): Millis | undefined {
    return this.journal.isEnding ? undefined : this.reviewAt
  }

  pump(now: Millis): void {
    const clears = this.ports.generations.changes
    if ((now < this.reviewAt && clears === this.clears) || this.journal.isEnding) return
    this.clears = clears
    const declared = new Set<List | undefined>()
    for (const [bucket, fields] of this.declared ?? [])
      declared.add(this.open(bucketPrefix(bucket, this.ports.generations.of(bucket)), fields))
    this.reviewAt = never
    for (const list of this.all) {
      const dropAt = this.dropTime(list, declared.has(list), now)
      if (dropAt <= now) this.drop(list)
      else this.reviewAt = Math.min(this.reviewAt, dropAt)
    }
  }

  private dropTime(list: List, isDeclared: boolean, now: Millis): Millis {
    if (this.isCleared(list.prefix)) return now
    if (list.fields.length === 0) return never
    // The stored time does not count yet, because the index may be declared again.
    if (this.declared === undefined) return (Number.isFinite(list.usedAt) ? list.usedAt : now) + undeclaredMs
    const wall = this.ports.wall() + this.clockOffset
    // The stored time lies in the future if the clock has moved backwards.
    const since = isDeclared ? undefined : Math.min(list.unusedSince ?? wall, wall)
    if (since !== list.unusedSince) this.save(list)
    list.unusedSince = since
    return since === undefined ? never : Math.max(now - Math.ceil(wall - since), list.usedAt) + undeclaredMs
  }

  /** Records that a range has asked for the list. */
  noteUse(list: List, now: Millis): void {
    list.usedAt = now
    if (list.unusedSince === undefined) return
    const wall = this.ports.wall() + this.clockOffset
    if (wall < list.unusedSince + usePrecisionMs) return
    list.unusedSince = wall
    this.save(list)
  }

  // -- changes of objects ---------------------------------------------------------------------------------

  private listsOf(key: Key): readonly List[] {
    if (this.byPrefix.size === 0) return none
    if (!key.startsWith(this.lastPrefix)) {
      this.lastPrefix = key.slice(0, key.indexOf('\0') + 1) || '\0'
      this.lastLists = this.byPrefix.get(this.lastPrefix) ?? none
    }
    return this.lastLists
  }

  /** Records a change to a key's object before the write is acknowledged. Undefined means no object. */
  update(key: Key, hash: number, before: Located | undefined, after: Uint8Array | undefined): void {
    if (this.listsOf(key).length === 0) return
    const isIntact =
      before === undefined || hasValidChecksum(viewOf(before.bytes, before.start, before.end), hash)
    if (!isIntact) this.replacesCorrupt(key)
    const object = after && locate(after)
    for (const list of this.listsOf(key)) list.change(key, isIntact ? before : undefined, object)
    this.changes++
  }

  /** Called before an object whose old value cannot be read is replaced or deleted. */
  replacesCorrupt(key: Key): void {
    for (const list of this.listsOf(key))
      if (!list.hasChange(key)) this.rebuild(list, 'a corrupt object was replaced')
  }

  /** Handles the eviction of a volatile object. */
  evicted(place: EntryPlace): void {
    if (this.byPrefix.size === 0) return
    const { bytes, keyAt, valueAt } = place
    const key = latin1Slice(bytes, keyAt, valueAt) as Key
    for (const list of this.listsOf(key)) {
      if (list.evict(key, { bytes, start: valueAt, end: place.end })) this.settling.add(list)
      else if (!this.journal.isDeleted(key)) this.rebuild(list, 'an evicted object has left an older row')
    }
  }

  // -- batches --------------------------------------------------------------------------------------------

  get hasUnsaved(): boolean {
    return this.unsaved.size > 0
  }

  /** Adds the rows of lists to a batch that deletes and writes the rows of these keys, in that order. */
  addWrites(deleted: Iterable<Key>, written: readonly { readonly key: Key }[], writes: Write[]): void {
    if (this.byPrefix.size === 0) return
    const { incarnation } = this.ports.incarnationInfo
    if (this.hasUnsaved) writes.push(ownerWrite(incarnation, incarnation))
    for (const list of this.unsaved) writes.push(headerWrite(list))
    this.unsaved.clear()
    for (const key of deleted) {
      for (const list of this.listsOf(key)) {
        list.deleteRow(key, writes)
        this.settling.add(list)
      }
    }
    for (const { key } of written) {
      for (const list of this.listsOf(key)) {
        list.writeRow(key, writes)
        this.settling.add(list)
      }
    }
  }

  /** Settles the committed changes. Call it only while no batch is in flight. */
  commit(): void {
    if (this.settling.size === 0) return
    for (const list of this.settling) list.commit()
    this.settling.clear()
  }
}

/** How far these lists are built, from 0 to 100. */
export function percentBuilt(lists: Iterable<List>, partitions: number): number {
  const built = Array.from(lists, (list) => list.built / partitions)
  return built.length === 0 ? 100 : Math.floor((100 * built.reduce((sum, part) => sum + part)) / built.length)
}
