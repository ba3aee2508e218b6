// The lowest layer of an object buffer (object-buffer.ts). It holds all of the writer's state: the index, the
// arena, counts and recent evictions. Its methods keep them consistent when an entry is moved, evicted or
// removed.
//
// Invariants: exactly one index slot points to each live entry, and its segment counts it once. `hasAllRows`
// becomes false before the first flushed object leaves, so a crash at any instruction never leaves it true
// with an object missing.

import { latin1Slice, viewIn } from '../../base/bytes.js'
import type { HashList } from '../../base/hash-list.js'
import { isOfCache } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import { hintByte } from '../../core/protocol/hint.js'
import { isLoneTombstone, isVolatileEncoded } from '../../core/versions/encoded-object.js'
import { Arena, isSmall, poolOf, type Queue } from './arena.js'
import { Ghosts } from './ghosts.js'
import {
  entryHeaderBytes,
  entryState,
  entryUnits,
  entryWord,
  geometryOf,
  headerWord,
  keyLengthShift,
} from './layout.js'
import { ObjectIndex } from './object-index.js'
import { Pools } from './pools.js'
import { Prefetcher } from './prefetch.js'

/** Provides the clock, and reads the expiry time of an encoded object. */
export interface Lifetimes {
  wall(): Millis
  /** Returns Infinity if the object never expires. A tombstone expires `tombstoneGraceMs` after deletion. */
  endOf(bytes: Uint8Array, start: number, end: number, tombstoneGraceMs: Millis): Millis
}

/** The location of an object in `bytes`, valid until the next put. */
export interface EntryPlace {
  readonly bytes: Buffer
  hash: number
  keyAt: number
  valueAt: number
  end: number
}

/** `isUnflushed` is true if the object's row is missing or outdated. */
export type VisitEntry = (entry: EntryPlace, isUnflushed: boolean) => void

/** Called for each evicted object unless a put replaces it at once. `hasRow` means it stays in the store. */
export type EvictionListener = (entry: EntryPlace, hasRow: boolean) => void

const forEver: Lifetimes = { wall: () => 0, endOf: () => Number.POSITIVE_INFINITY }

/** After this long, no older value of the key is still in flight, and most replicas have been compared. */
const tombstoneGraceMs = limits.transitMsMax

/** The number of index slots that `findKeys` visits at a time. */
const slotsPerStep = 512

export class LiveEntries {
  readonly words: Int32Array
  readonly bytes: Buffer
  readonly index: ObjectIndex
  readonly arena: Arena
  readonly pools: Pools
  /** The ghost queue of pool 0. */
  private readonly ghosts: Ghosts
  private readonly prefetcher = new Prefetcher(limits.turnMessagesMax)
  /** The wall-clock time at which space was last needed. */
  now: Millis = 0
  objects = 0
  unflushedObjects = 0
  /** Set while volatile objects are being promoted. Even nearly full segments are then compacted. */
  avoidsEviction = false
  /** The number of objects dropped to make room, including volatile ones. */
  drops = 0
  /** The number of dropped objects that have a row, excluding buckets with a limit. */
  rowDrops = 0
  /** The number of dropped objects that have a row, in buckets with a limit. */
  limitedRowDrops = 0
  /** The number of dropped objects that were neither expired nor deleted. */
  evictions = 0
  /** The part of `evictions` that was in pool 0. */
  sharedEvictions = 0
  /** The hashes of the keys added since a listing started, or undefined if there is no listing. */
  newHashes: number[] | undefined
  /** The hashes of volatile entries that were evicted although their keys have rows. */
  orphanedRows: number[] = []
  /** Maps the keys of unflushed entries that keep a pool over its limit to their hashes. */
  overdue = new Map<Key, number>()
  onEvict: EvictionListener | undefined
  /** The key that a put is currently making room for. */
  private replaced: Key | undefined
  private readonly place: EntryPlace
  /** The slots of one step of `findKeys`. */
  private readonly unitsRead = new Int32Array(slotsPerStep)
  private readonly hashesRead = new Int32Array(slotsPerStep)
  /** Written only so that the compiler does not remove the loads in `findKeys`. */
  loaded = 0

  constructor(
    readonly memory: SharedArrayBuffer,
    readonly lifetimes = forEver,
  ) {
    const geometry = geometryOf(memory)
    this.words = new Int32Array(memory, 0, memory.byteLength >>> 2)
    this.bytes = Buffer.from(memory, 0, memory.byteLength)
    this.place = { bytes: this.bytes, hash: 0, keyAt: 0, valueAt: 0, end: 0 }
    this.index = new ObjectIndex(this.words, this.bytes, geometry)
    this.pools = new Pools(this.words, this.bytes, geometry)
    this.arena = new Arena(this.words, geometry, this.pools)
    this.ghosts = new Ghosts(geometry.homes >>> 2)
  }

  /** Prefetches the slots and entries of these hashes into the CPU cache, in parallel. */
  prefetch(hashes: Uint32Array, count: number): void {
    const { words, index, prefetcher } = this
    for (let i = 0; i < count; i++) {
      const hash = hashes[i] as number
      prefetcher.add(words, hash | 0, index.homeWord(hash))
    }
    prefetcher.load()
  }

  keyLength(unit: number): number {
    return (this.words[unit * 2 + entryWord.state] as number) >>> keyLengthShift
  }

  key(unit: number): Key {
    const start = unit * 8 + entryHeaderBytes
    return latin1Slice(this.bytes, start, start + this.keyLength(unit)) as Key
  }

  valueLength(unit: number): number {
    return this.words[unit * 2 + entryWord.valueLength] as number
  }

  /** Returns a view of the value, valid until the next put. */
  value(unit: number, keyLength: number): Buffer {
    const start = unit * 8 + entryHeaderBytes + keyLength
    return viewIn(this.memory, start, start + this.valueLength(unit))
  }

  units(unit: number): number {
    return entryUnits(this.keyLength(unit), this.valueLength(unit))
  }

  state(unit: number): number {
    return (this.words[unit * 2 + entryWord.state] as number) & entryState.mask
  }

  /** Uses a single store, so a reader or the next incarnation sees either the old state or the new one. */
  setState(unit: number, state: number): void {
    const at = unit * 2 + entryWord.state
    this.words[at] = ((this.words[at] as number) & ~entryState.mask) | state
  }

  /**
   * Whether a flush may skip an entry because it was written after put number `since`. An entry that has
   * become volatile cannot be skipped, because only writing the row removes the value that it replaced.
   */
  canSkipFlush(unit: number, since: number): boolean {
    const sequence = this.words[unit * 2 + entryWord.sequence] as number
    return ((sequence - since) | 0) > 0 && (this.state(unit) & entryState.volatile) === 0
  }

  /** True while memory holds every object that has a row. An eviction makes it false. */
  get hasAllRows(): boolean {
    return this.words[headerWord.hasAllRows] === 1 && this.words[headerWord.lacksLimited] === 0
  }

  set hasAllRows(value: boolean) {
    if (value) this.setFlag(headerWord.lacksLimited, false)
    this.setFlag(headerWord.hasAllRows, value)
  }

  /** The pool of the key's bucket. */
  poolFor(key: Key): number {
    return this.pools.size === 0 ? 0 : this.pools.of(key)
  }

  /**
   * The pool that this object goes to. A tombstone is kept apart if it has one replica, and its bucket has a
   * limit or is a memory-only cache. Evicting it then cannot make another replica's value return.
   */
  poolForValue(key: Key, value: Uint8Array, isVolatile: boolean): number {
    const pool = this.poolFor(key)
    if (pool === 0 && !isVolatile && this.pools.hasStored && key.charCodeAt(0) !== hintByte)
      return this.pools.stored
    if (!isLoneTombstone(value, 0, value.length)) return pool
    return pool > 0 || (isOfCache(key) && isVolatileEncoded(value)) ? this.pools.tombstones : pool
  }

  /**
   * Whether memory holds every object that has a row, in this pool's buckets. An eviction from a bucket with
   * a limit makes it false for all such buckets. Any other eviction makes it false for all buckets.
   */
  poolHasRows(pool: number): boolean {
    return (
      this.words[headerWord.hasAllRows] === 1 && (pool === 0 || this.words[headerWord.lacksLimited] === 0)
    )
  }

  /** Records that memory has all rows, except for some in buckets with a limit. */
  noteOtherRows(): void {
    this.setFlag(headerWord.lacksLimited, true)
    this.setFlag(headerWord.hasAllRows, true)
  }

  private setFlag(word: number, value: boolean): void {
    if ((this.words[word] === 1) !== value) Atomics.store(this.words, word, value ? 1 : 0)
  }

  /** True while a deleted object may still have its row. */
  get hasUncommittedDeletes(): boolean {
    return this.words[headerWord.hasUncommittedDeletes] === 1
  }

  set hasUncommittedDeletes(value: boolean) {
    this.setFlag(headerWord.hasUncommittedDeletes, value)
  }

  /** True once everything in the store's redo log is in memory or in rows. */
  get isLogRestored(): boolean {
    return this.words[headerWord.isLogRestored] === 1
  }

  set isLogRestored(value: boolean) {
    Atomics.store(this.words, headerWord.isLogRestored, value ? 1 : 0)
  }

  /**
   * False while the node may be missing a write that it has acknowledged. Its next incarnation must then
   * catch up from the other replicas.
   */
  get isNodeComplete(): boolean {
    return this.words[headerWord.isNodeComplete] === 1
  }

  set isNodeComplete(value: boolean) {
    Atomics.store(this.words, headerWord.isNodeComplete, value ? 1 : 0)
  }

  /** Removes the entry from the index and the counts. */
  removeSlot(slot: number, unit: number): void {
    const units = this.units(unit)
    const state = this.state(unit)
    this.index.remove(slot)
    this.objects--
    if ((state & entryState.unflushed) !== 0) {
      this.unflushedObjects--
      this.arena.countUnflushed(unit, -units)
    }
    this.arena.release(unit, units)
  }

  /** Returns the keys in memory that have one of these hashes, optionally only those in one state. */
  keysWithHashes(hashes: Iterable<number>, only?: 'unflushed' | 'volatile'): Key[] {
    const { index } = this
    const required = only === undefined ? 0 : entryState[only]
    const found: Key[] = []
    for (const hash of hashes) {
      for (let slot = index.home(hash); index.unit(slot) !== 0; slot++) {
        const unit = index.unit(slot)
        if (index.hash(slot) === (hash | 0) && (this.state(unit) & required) === required)
          found.push(this.key(unit))
      }
    }
    return found
  }

  /** Visits the objects in memory whose keys have this hash. `visit` must not put or remove. */
  eachWithHash(hash: number, visit: (entry: EntryPlace) => void): void {
    const { index } = this
    for (let slot = index.home(hash); index.unit(slot) !== 0; slot++)
      if (index.hash(slot) === (hash | 0)) visit(this.placeOf(index.unit(slot)))
  }

  /** Visits all objects in memory, or some slots at a time, like `walk`. `visit` must not put or remove. */
  eachEntry(visit: VisitEntry, cursor = 0, placesMax = Number.POSITIVE_INFINITY): number {
    return this.index.walk(cursor, placesMax, (slot, unit) =>
      visit(this.placeOf(unit), this.index.unflushed.has(slot)),
    )
  }

  /**
   * Collects the hashes of keys that start with `prefix`, a few slots at a time, using the same cursor as
   * `walk`. Without a prefix, it reads no entries.
   */
  findKeys(cursor: number, prefix: Uint8Array, found: HashList): number {
    const { index, unitsRead: units, hashesRead: hashes, words } = this
    const next = index.readSlots(cursor, units, hashes)
    const count = index.slotsRead
    found.reserve(count)
    if (prefix.length === 0) {
      for (let i = 0; i < count; i++) found.hashes[found.count++] = hashes[i] as number
      return next
    }
    // The CPU loads the entries in parallel, because no load depends on another.
    const last = (entryHeaderBytes + prefix.length - 1) >>> 2
    let loaded = 0
    for (let i = 0; i < count; i++) {
      const at = (units[i] as number) * 2
      loaded |= (words[at] as number) | (words[Math.min(at + last, words.length - 1)] as number)
    }
    this.loaded = loaded
    for (let i = 0; i < count; i++)
      if (this.beginsWith(units[i] as number, prefix)) found.hashes[found.count++] = hashes[i] as number
    return next
  }

  private beginsWith(unit: number, prefix: Uint8Array): boolean {
    const { length } = prefix
    if (this.keyLength(unit) < length) return false
    const start = unit * 8 + entryHeaderBytes
    // Compare backwards, because most keys in a bucket start alike.
    for (let at = length - 1; at >= 0; at--) if (this.bytes[start + at] !== prefix[at]) return false
    return true
  }

  /** Returns when the object expires. Hints never do, as they hold writes that their owner is missing. */
  endOf(unit: number, graceMs = tombstoneGraceMs): Millis {
    const key = unit * 8 + entryHeaderBytes
    const start = key + this.keyLength(unit)
    if (this.bytes[key] === hintByte) return Number.POSITIVE_INFINITY
    return this.lifetimes.endOf(this.bytes, start, start + this.valueLength(unit), graceMs)
  }

  /**
   * Whether an entry that is not unflushed can be dropped without loss. While `hasAllRows` is true, flushed
   * entries are kept so that it stays true.
   */
  isExpired(unit: number): boolean {
    const isFlushed = this.state(unit) === entryState.flushed
    const isNeeded = isFlushed && this.poolHasRows(poolOf(this.arena.queueOf(unit)))
    return !isNeeded && this.endOf(unit) <= this.now
  }

  /**
   * Makes room for a new entry with this key. If the key's old entry is evicted in the process, it counts as
   * replaced, and `onEvict` is not called for it.
   */
  replace<R>(key: Key, makeRoom: () => R): R {
    this.replaced = key
    const made = makeRoom()
    this.replaced = undefined
    return made
  }

  /** Drops a flushed or volatile entry. `isLive` is true if it is neither expired nor deleted. */
  evict(slot: number, unit: number, isLive = this.endOf(unit, Number.NEGATIVE_INFINITY) > this.now): void {
    const { words } = this
    const at = unit * 2
    const queue = this.arena.queueOf(unit)
    const isFlushed = this.state(unit) === entryState.flushed
    const isOrphan =
      !isFlushed && (words[at + entryWord.storedHigh] !== 0 || words[at + entryWord.storedLow] !== 0)
    const isLimited = poolOf(queue) > 0 && this.pools.of(this.key(unit)) > 0
    if (isFlushed && isLimited) this.setFlag(headerWord.lacksLimited, true)
    else if (isFlushed) this.hasAllRows = false
    if (isOrphan) this.orphanedRows.push(this.index.hash(slot) >>> 0)
    if (isFlushed || isOrphan) {
      if (isLimited) this.limitedRowDrops++
      else this.rowDrops++
    }
    if (this.replaced === undefined || this.key(unit) !== this.replaced)
      this.onEvict?.(this.placeOf(unit), isFlushed)
    this.drops++
    if (isLive) {
      this.evictions++
      if (poolOf(queue) > 0) this.pools.countEviction(poolOf(queue))
      else this.sharedEvictions++
    }
    // An expired object that was in use will soon be loaded again. As a ghost, it then goes straight to the
    // main queue.
    if (isLive ? isSmall(queue) : this.index.uses(slot) > 0)
      this.ghostsOf(poolOf(queue)).add(this.index.hash(slot))
    this.removeSlot(slot, unit)
  }

  /** Reuses the same result object on every call. */
  private placeOf(unit: number): EntryPlace {
    const { place } = this
    place.hash = (this.words[unit * 2 + entryWord.hash] as number) >>> 0
    place.keyAt = unit * 8 + entryHeaderBytes
    place.valueAt = place.keyAt + this.keyLength(unit)
    place.end = place.valueAt + this.valueLength(unit)
    return place
  }

  /** Copies an entry to the end of its queue, which must have room, and then points the slot to the copy. */
  move(slot: number, unit: number, units: number, queue: Queue): void {
    const { arena, words } = this
    const target = arena.nextUnit(queue)
    this.bytes.copyWithin(target * 8, unit * 8, (unit + units) * 8)
    arena.append(units, queue)
    const state = (words[unit * 2 + entryWord.state] as number) & entryState.mask
    if ((state & entryState.unflushed) !== 0) {
      arena.countUnflushed(unit, -units)
      arena.countUnflushed(target, units)
    }
    this.index.setUnit(slot, target)
    arena.release(unit, units)
  }

  private ghostsOf(pool: number): Ghosts {
    return pool === 0 ? this.ghosts : this.pools.ghostsOf(pool)
  }

  /** True if a key in this pool with this hash was evicted recently. */
  wasEvicted(hash: number, pool: number): boolean {
    return this.ghostsOf(pool).has(hash)
  }
}
