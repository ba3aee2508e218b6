// Reads and writes single objects for a node's actors. A read never waits: the object is in the object
// buffer, or its row was fetched before the actor was called (pending-reads.ts).
//
// Invariant: a write reaches the derived data, the object buffer and the journal in the same call.

import { type Objects, unreadable } from '../actors/storage.js'
import { viewOf } from '../base/bytes.js'
import { isOfCache } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import type { Key, Partition } from '../base/units.js'
import { bucketOfStored, isHintKey } from '../core/protocol/hint.js'
import type { Level } from '../core/protocol/write.js'
import {
  changesOnlyReplicaCount,
  isTombstone,
  type Located,
  latestTimestamp,
  modeAt,
  modeOf,
} from '../core/versions/encoded-object.js'
import { changesOnlyLock } from '../core/versions/lock-version.js'
import { latestOf } from '../core/versions/merge.js'
import { asDurable, isVolatile, replicaCountOf, withPlace } from '../core/versions/mode.js'
import type { StoredObject, Timestamp } from '../core/versions/object.js'
import {
  decodeObject,
  encodeObject,
  hasValidChecksum,
  tryDecodeObject,
} from '../core/versions/object-codec.js'
import { mergedMarginBytes } from '../storage/buffer/layout.js'
import type { VolatileKeys } from './background/volatile-keys.js'
import type { CacheDisk } from './cache-disk/cache-disk.js'
import { isCacheEntry } from './cache-disk/cache-entry.js'
import type { Journal } from './commit/journal.js'
import type { LoggedCopies } from './commit/logged-copies.js'
import type { DerivedData } from './derived/derived-data.js'
import { objectOf } from './front/record-object.js'
import type { NodeStorage, StoragePorts } from './ports.js'
import type { TurnClock } from './router.js'
import { ClearedKeys } from './shared/generations.js'
import type { ChangeLog } from './watch/change-log.js'

/** Pins may fill this share of memory with unflushed objects. Other writes are refused at one half. */
const pinnedShare = 5 / 8

/** The rows that the store returned for keys that are not in memory. They are valid for one turn. */
export type FetchedRows = Map<Key, Uint8Array | Error | undefined>

/**
 * Caches the result of the turn's last lookup. An actor reads a key before writing it, so the write does not
 * need a second lookup.
 */
class LastRead implements Located {
  /** Undefined after a write, which may move any object in memory. */
  key: Key | undefined
  found: 'in-memory' | 'fetched' | 'unreadable' | 'nothing' = 'nothing'
  /** Where the object is, if it is in memory or fetched. */
  bytes: Uint8Array = new Uint8Array(0)
  start = 0
  end = 0

  get object(): Located | undefined {
    return this.found === 'in-memory' || this.found === 'fetched' ? this : undefined
  }
}

export class NodeObjects implements Objects {
  fetched: FetchedRows | undefined
  /** The buckets that have become durable, and store no more volatile objects (background/promotion.ts). */
  promoted: ReadonlySet<string> = new Set()
  /** Decides which entries of kept caches stay off the disk. Undefined where there is no disk. */
  cacheDisk: Pick<CacheDisk, 'refuses'> | undefined
  private readonly lastRead = new LastRead()
  private readonly cleared: ClearedKeys

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly clock: TurnClock,
    private readonly journal: Journal,
    private readonly derivedData: DerivedData,
    private readonly volatileKeys: VolatileKeys,
    private readonly loggedCopies: LoggedCopies,
    private readonly changes: ChangeLog,
  ) {
    this.cleared = new ClearedKeys(ports.generations)
  }

  get isEmpty(): boolean {
    const { memory } = this.storage
    return memory.hasAllRows && memory.objects === 0
  }

  get wasCold(): boolean {
    return this.fetched !== undefined
  }

  markIncomplete(): void {
    this.storage.memory.isNodeComplete = false
  }

  get overloaded(): boolean {
    // A journal has failed if the disk is full, or this incarnation is about to exit.
    return this.journal.failed !== undefined || this.isFlushBehind
  }

  get isFlushBehind(): boolean {
    return this.unflushedBytesLeft < 0
  }

  get unflushedBytesLeft(): number {
    const { memory } = this.storage
    return Math.min(limits.dirtyBytesMax, memory.capacityBytes / 2) - memory.unflushedBytes
  }

  get room(): Objects['room'] {
    return this.storage.usage
  }

  get objectBytesMax(): number {
    return this.storage.memory.objectBytesMax
  }

  get mergedBytesMax(): number {
    return 2 * this.objectBytesMax - mergedMarginBytes
  }

  get(key: Key, hash: number): StoredObject | undefined | typeof unreadable {
    const bytes = this.getEncoded(key, hash)
    if (bytes === undefined || bytes === unreadable) return bytes
    return tryDecodeObject(bytes, hash) ?? unreadable
  }

  getEncoded(key: Key, hash: number): Uint8Array | undefined | typeof unreadable {
    const found = this.locate(key, hash)
    return found === undefined || found === unreadable ? found : viewOf(found.bytes, found.start, found.end)
  }

  locate(key: Key, hash: number): Located | undefined | typeof unreadable {
    const read = this.read(key, hash, true)
    return read.found === 'unreadable' ? unreadable : read.object
  }

  /** If `isUse` is true, the object buffer counts the read as a use of the object. */
  private read(key: Key, hash: number, isUse: boolean): LastRead {
    const read = this.lastRead
    read.key = key
    if (this.storage.memory.locate(key, hash, read, isUse)) {
      read.found = 'in-memory'
      return read
    }
    const row = this.fetched?.get(key)
    if (row === undefined) read.found = 'nothing'
    else if (row instanceof Error) read.found = 'unreadable'
    else {
      read.found = 'fetched'
      read.bytes = row
      read.start = 0
      read.end = row.length
    }
    return read
  }

  put(partition: Partition, key: Key, hash: number, object: StoredObject, level: Level): void {
    const volatile = isVolatile(object)
    this.noteStamp(latestOf(object).stamp, volatile)
    // A volatile sibling in a row would leave the store if a later merge removed the durable ones.
    this.store(
      partition,
      key,
      hash,
      encodeObject(volatile ? object : asDurable(object), hash),
      level,
      volatile,
    )
  }

  get log(): Objects['log'] {
    if (this.journal.failed !== undefined) return 'failed'
    return this.journal.isSynced ? 'synced' : 'unsynced'
  }

  getLogged(key: Key, hash: number): Uint8Array | undefined | typeof unreadable {
    if (this.log !== 'failed') return this.getEncoded(key, hash)
    const copies = this.loggedCopies.load()
    if (copies === undefined) return unreadable
    const copy = copies.has(key) ? copies.get(key) : this.getEncoded(key, hash)
    return copy instanceof Error ? unreadable : copy
  }

  pin(partition: Partition, key: Key, hash: number, object: StoredObject): void {
    const { memory, full } = this.storage
    // The memory of a read-only incarnation is discarded. The next one finds the value only by catching up.
    if (full !== undefined && this.ports.incarnationInfo.catchUp === undefined) return
    if (memory.unflushedBytes > memory.capacityBytes * pinnedShare) return
    this.put(partition, key, hash, object, 'disk')
    if (this.log === 'failed') this.loggedCopies.load()?.delete(key)
  }

  putEncoded(
    partition: Partition,
    key: Key,
    hash: number,
    encoded: Uint8Array,
    level: Level,
    volatile: boolean,
  ): void {
    this.noteStamp(latestTimestamp(encoded), volatile)
    this.store(partition, key, hash, encoded, level, volatile)
  }

  private noteStamp(stamp: Timestamp, volatile: boolean): void {
    this.journal.noteStamp(stamp)
    if (!volatile) this.journal.noteUnsynced(stamp)
  }

  /** Stores an object in memory again, if its bucket is promoted. Watchers see no change. */
  promote(key: Key, hash: number): void {
    const object = this.isPromoted(key) ? this.get(key, hash) : undefined
    if (object === undefined || object === unreadable) return
    const encoded = encodeObject(asDurable(object), hash)
    this.journal.noteUnsynced(latestOf(object).stamp)
    this.store(this.storage.trees.partitionOf(hash), key, hash, encoded, 'memory', false, false)
  }

  /** Removes a cache entry from the store. `row` is its current object. It stays in memory if it is there. */
  evictFromStore(partition: Partition, key: Key, hash: number, row: Uint8Array, isLive: boolean): void {
    // `Drops` may have read the row of a cleared key, and must not delete it a second time.
    if (this.isCleared(key)) return
    const { found } = this.read(key, hash, false)
    const object = isLive && found === 'in-memory' ? tryDecodeObject(row, hash) : undefined
    if (object === undefined) this.delete(partition, key, hash, row)
    else this.storeVolatile(partition, key, hash, object)
  }

  private storeVolatile(partition: Partition, key: Key, hash: number, object: StoredObject): void {
    const encoded = encodeObject(withPlace(object, true, replicaCountOf(object)), hash)
    this.store(partition, key, hash, encoded, 'memory', true, false)
  }

  private isPromoted(key: Key): boolean {
    return this.promoted.size > 0 && this.promoted.has(bucketOfStored(key))
  }

  private store(
    partition: Partition,
    key: Key,
    hash: number,
    encoded: Uint8Array,
    level: Level,
    volatile: boolean,
    isWatched = this.changes.isWatched,
  ): void {
    if (volatile && this.isPromoted(key))
      return this.put(partition, key, hash, asDurable(decodeObject(encoded, hash)), level)
    // This write was issued before the clear. It counts as stored, and no request will read it.
    if (this.isCleared(key)) return
    if (!volatile && this.cacheDisk !== undefined && isCacheEntry(key)) {
      const isNew = this.read(key, hash, false).found === 'nothing'
      if (this.cacheDisk.refuses(key, encoded, level, isNew))
        return this.storeVolatile(partition, key, hash, decodeObject(encoded, hash))
    }
    const { memory } = this.storage
    if (volatile && memory.limits.isTooLarge(key, encoded.length) && isOfCache(key) && !isTombstone(encoded))
      return this.dropEntry(partition, key, hash, encoded)
    const isHint = isHintKey(key)
    const read = isHint && !volatile ? undefined : this.readBeforeWrite(key, hash)
    const before = read?.object
    const wasInMemory = read?.found === 'in-memory'
    const wasDurable = volatile && read !== undefined && isDurable(read)
    const isReported =
      isWatched && !changesOnlyLock(before, encoded) && !changesOnlyReplicaCount(before, encoded, hash)
    const stored = isHint
      ? undefined
      : this.derivedData.objectChanged(partition, key, hash, before, encoded, this.clock.now)
    // `before` points into the buffer, which the write may change.
    if (isReported)
      this.changes.stored(
        key,
        hash,
        encoded,
        this.clock.wall,
        read?.found === 'unreadable' ? 'unknown' : before,
      )
    else if (isWatched && before !== undefined)
      this.changes.rewritten(key, hash, encoded, this.clock.wall, before)
    this.lastRead.key = undefined
    if (!memory.put(key, hash, encoded, volatile ? 'volatile' : 'unflushed', stored)) {
      throw new Error('invariant broken: the object buffer is full of unflushed objects')
    }
    this.fetched?.delete(key)
    if (volatile) {
      // A key that was in memory is listed already.
      if (!wasInMemory) this.volatileKeys.add(partition, key, hash)
      this.deleteStored(partition, key, hash, wasDurable)
    } else this.journal.write(key, hash, encoded, level)
  }

  /** Removes the key's old value in place of storing a cache entry that would evict all others in vain. */
  private dropEntry(partition: Partition, key: Key, hash: number, encoded: Uint8Array): void {
    this.storage.memory.limits.countDropped(key)
    const tombstone = objectOf({ hash, value: undefined, expires: 0 }, latestTimestamp(encoded))
    this.store(partition, key, hash, tombstone, 'memory', true)
  }

  /**
   * Called when a volatile (memory-only) object has replaced one that is in the store or its log. The old
   * object must be deleted there, or it would reappear when memory is lost or the new object is evicted.
   */
  private deleteStored(partition: Partition, key: Key, hash: number, wasDurable: boolean): void {
    const { memory } = this.storage
    const held = memory.staleRow(key, hash)
    const isHeld = held !== undefined && (held.high !== 0 || held.low !== 0)
    if (!isHeld && !wasDurable) return
    if (isHeld && !isHintKey(key)) this.derivedData.rowDeleted(key, hash, held)
    // The key no longer has a row through which walks would find it.
    this.volatileKeys.add(partition, key, hash)
    this.journal.delete(partition, key)
    memory.markVolatile(key, hash)
  }

  /** Reads the object that is about to be replaced. */
  private readBeforeWrite(key: Key, hash: number): LastRead {
    const read = this.lastRead.key === key ? this.lastRead : this.read(key, hash, false)
    read.key = undefined
    const isUnreadable = read.found === 'unreadable'
    if (isUnreadable || (read.found === 'fetched' && !hasValidChecksum(read.bytes, hash)))
      this.derivedData.corruptRowReplaced(key, hash, isUnreadable)
    return read
  }

  delete(partition: Partition, key: Key, hash: number, known?: Uint8Array): void {
    const { storage, derivedData } = this
    if (!isHintKey(key)) {
      const { memory, trees } = storage
      // The object in memory may be newer than `known`.
      const found = this.readBeforeWrite(key, hash).object
      const was = found ?? (known && { bytes: known, start: 0, end: known.length })
      const isListed = found === undefined && known !== undefined
      // A volatile object that was evicted since it was listed remains only in its tree.
      if (isListed && modeOf(known).volatile) trees.update(hash, was, undefined, this.clock.now)
      else {
        const stored = derivedData.objectChanged(partition, key, hash, was, undefined, this.clock.now)
        if (isListed && !hasValidChecksum(known, hash)) derivedData.corruptRowReplaced(key, hash, false)
        derivedData.rowDeleted(key, hash, memory.staleRow(key, hash) ?? stored)
      }
    }
    // The order matters: an incarnation that crashes between these two steps has merely logged a deletion too
    // early.
    this.journal.delete(partition, key)
    storage.memory.remove(key, hash)
    this.fetched?.delete(key)
  }

  isCleared(key: Key): boolean {
    return this.cleared.has(key)
  }

  notePurge(stamp: Timestamp): void {
    const { journal } = this
    if (stamp > journal.purgedUntil) journal.purgedUntil = stamp
  }

  persist(level: Level): void {
    this.journal.persist(level)
  }
}

/** True if the object is in the store or its log. An unreadable object is always a row. */
function isDurable({ found, object }: LastRead): boolean {
  return object === undefined
    ? found === 'unreadable'
    : !modeAt(object.bytes, object.start, object.end).volatile
}
