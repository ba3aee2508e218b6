// The lowest layer of an object buffer (object-buffer.ts), with all that the writer knows of its memory: index, arena, counts, recent
// evictions. The steps here keep them in agreement when an entry moves, is evicted or removed.
//
// Invariants: one slot of the index points to each live entry, and its segment counts it once. `hasAllRows` turns false before the
// first flushed object leaves, so a death at any instruction never leaves it true with an object missing.

import { latin1Slice, viewIn } from '../../base/bytes.js'
import type { HashList } from '../../base/hash-list.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import { hintByte } from '../../core/protocol/hint.js'
import { Arena, isSmall, poolOf, type Queue } from './arena.js'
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
import { Ghosts, Pools } from './pools.js'
import { Prefetcher } from './prefetch.js'

/** Reads the expiry of an encoded object; and the clock. */
export interface Lifetimes {
  wall(): Millis
  /** Infinity: never. A tombstone ends `tombstoneGraceMs` after the deletion. */
  endOf(bytes: Uint8Array, start: number, end: number, tombstoneGraceMs: Millis): Millis
}

/** An object in `bytes`, valid until the next put. */
export interface EntryPlace {
  readonly bytes: Buffer
  hash: number
  keyAt: number
  valueAt: number
  end: number
}

/** `isUnflushed`: the store has no row of it, or an older one. */
export type VisitEntry = (entry: EntryPlace, isUnflushed: boolean) => void

/** Hears of each object that is evicted, unless a put replaces it at once. `hasRow`: the store keeps it. */
export type EvictionListener = (entry: EntryPlace, hasRow: boolean) => void

const forEver: Lifetimes = { wall: () => 0, endOf: () => Number.POSITIVE_INFINITY }

/** After this time no older value of the key is on its way, and most replicas have been compared. */
const tombstoneGraceMs = limits.travelMsMax

/** Slots of the index that `findKeys` visits at a time. */
const slotsPerStep = 512

export class LiveEntries {
  readonly memory: SharedArrayBuffer
  readonly words: Int32Array
  readonly bytes: Buffer
  readonly index: ObjectIndex
  readonly arena: Arena
  readonly pools: Pools
  /** Of pool 0. */
  private readonly ghosts: Ghosts
  private readonly prefetcher = new Prefetcher(limits.turnMessagesMax)
  readonly lifetimes: Lifetimes
  /** Wall clock when room was last needed. */
  now: Millis = 0
  objects = 0
  unflushedObjects = 0
  /** Objects dropped to make room, volatile ones included. */
  drops = 0
  /** Dropped objects that have a row, without those of buckets with a limit. */
  rowDrops = 0
  /** The same, of buckets with a limit. */
  limitedRowDrops = 0
  /** Dropped objects that had neither expired nor been deleted. */
  evictions = 0
  /** Hashes of the keys that came since a listing began; undefined without a listing. */
  newHashes: number[] | undefined
  /** Hashes of volatile entries that were evicted although their keys have rows. */
  orphanedRows: number[] = []
  /** Unflushed entries that keep a pool beyond its limit, by key, with their hashes. */
  overdue = new Map<Key, number>()
  onEvict: EvictionListener | undefined
  /** The key that a put makes room for. */
  private replaced: Key | undefined
  private readonly place: EntryPlace
  /** The slots of one step of `findKeys`. */
  private readonly unitsRead = new Int32Array(slotsPerStep)
  private readonly hashesRead = new Int32Array(slotsPerStep)
  /** Written so that the compiler keeps the loads of `findKeys`. */
  loaded = 0

  constructor(memory: SharedArrayBuffer, lifetimes = forEver) {
    this.lifetimes = lifetimes
    const geometry = geometryOf(memory)
    this.memory = memory
    this.words = new Int32Array(memory, 0, memory.byteLength >>> 2)
    this.bytes = Buffer.from(memory, 0, memory.byteLength)
    this.place = { bytes: this.bytes, hash: 0, keyAt: 0, valueAt: 0, end: 0 }
    this.index = new ObjectIndex(this.words, this.bytes, geometry)
    this.pools = new Pools(this.words, this.bytes, geometry)
    this.arena = new Arena(this.words, geometry, this.pools)
    this.ghosts = new Ghosts(geometry.homes >>> 2)
  }

  /** Loads the slots and entries of these hashes into the processor's caches, all side by side. */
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

  /** A view, valid until the next put. */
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

  /** One store: a reader or the next life sees the old state or the new one. */
  setState(unit: number, state: number): void {
    const at = unit * 2 + entryWord.state
    this.words[at] = ((this.words[at] as number) & ~entryState.mask) | state
  }

  /**
   * Whether a flush may pass over an entry because it was written after put number `since`. Not if it is
   * volatile by now: only writing the row removes the value that it replaced.
   */
  canSkipFlush(unit: number, since: number): boolean {
    const sequence = this.words[unit * 2 + entryWord.sequence] as number
    return ((sequence - since) | 0) > 0 && (this.state(unit) & entryState.volatile) === 0
  }

  /** True while memory holds every object that has a row. An eviction ends it. */
  get hasAllRows(): boolean {
    return this.words[headerWord.hasAllRows] === 1 && this.words[headerWord.lacksLimited] === 0
  }

  set hasAllRows(value: boolean) {
    if (value) this.setFlag(headerWord.lacksLimited, false)
    this.setFlag(headerWord.hasAllRows, value)
  }

  /** The pool that new entries of this key go to. */
  poolFor(key: Key): number {
    return this.pools.size === 0 ? 0 : this.pools.of(key)
  }

  /**
   * Whether memory holds every object of this pool's buckets that has a row. An eviction ends it: that of a bucket with a
   * limit for all such buckets, any other for all buckets.
   */
  poolHasRows(pool: number): boolean {
    return (
      this.words[headerWord.hasAllRows] === 1 && (pool === 0 || this.words[headerWord.lacksLimited] === 0)
    )
  }

  /** Notes that memory has all rows, except some of buckets with a limit. */
  noteOtherRows(): void {
    this.setFlag(headerWord.lacksLimited, true)
    this.setFlag(headerWord.hasAllRows, true)
  }

  private setFlag(word: number, value: boolean): void {
    if ((this.words[word] === 1) !== value) Atomics.store(this.words, word, value ? 1 : 0)
  }

  /** True while a deleted object may still have its row. */
  get hasPendingDeletes(): boolean {
    return this.words[headerWord.hasPendingDeletes] === 1
  }

  set hasPendingDeletes(value: boolean) {
    const word = value ? 1 : 0
    if (this.words[headerWord.hasPendingDeletes] !== word)
      Atomics.store(this.words, headerWord.hasPendingDeletes, word)
  }

  /** All of the store's redo log is in memory or in rows. */
  get isLogRestored(): boolean {
    return this.words[headerWord.isLogRestored] === 1
  }

  set isLogRestored(value: boolean) {
    Atomics.store(this.words, headerWord.isLogRestored, value ? 1 : 0)
  }

  /**
   * False while the node may lack something that it has acknowledged. Its next life must then ask the other
   * replicas.
   */
  get isNodeComplete(): boolean {
    return this.words[headerWord.isNodeComplete] === 1
  }

  set isNodeComplete(value: boolean) {
    Atomics.store(this.words, headerWord.isNodeComplete, value ? 1 : 0)
  }

  /** Removes the entry from index and counts. */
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

  /** Keys in memory that have one of these hashes. */
  keysWithHashes(hashes: Iterable<number>): Key[] {
    const { index } = this
    const found: Key[] = []
    for (const hash of hashes) {
      for (let slot = index.home(hash); index.unit(slot) !== 0; slot++)
        if (index.hash(slot) === (hash | 0)) found.push(this.key(index.unit(slot)))
    }
    return found
  }

  /** Visits the objects in memory whose keys have this hash. `visit` must not put or remove. */
  eachWithHash(hash: number, visit: (entry: EntryPlace) => void): void {
    const { index } = this
    for (let slot = index.home(hash); index.unit(slot) !== 0; slot++)
      if (index.hash(slot) === (hash | 0)) visit(this.placeOf(index.unit(slot)))
  }

  /** Visits all objects in memory, or with `placesMax` some, as `walk` does. `visit` must not put or remove. */
  eachEntry(visit: VisitEntry, cursor = 0, placesMax = Number.POSITIVE_INFINITY): number {
    return this.index.walk(cursor, placesMax, (slot, unit) =>
      visit(this.placeOf(unit), this.index.unflushed.has(slot)),
    )
  }

  /**
   * Adds the hashes of keys that begin with `prefix`, some slots at a time, with the cursor of `walk`. Without a prefix it reads no
   * entry.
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
    // The processor loads the entries side by side, because no load depends on another.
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
    // Backwards: most keys of a bucket begin alike.
    for (let at = length - 1; at >= 0; at--) if (this.bytes[start + at] !== prefix[at]) return false
    return true
  }

  /** When the object expires. Hints never do: they hold what their owner lacks. */
  endOf(unit: number, graceMs = tombstoneGraceMs): Millis {
    const key = unit * 8 + entryHeaderBytes
    const start = key + this.keyLength(unit)
    if (this.bytes[key] === hintByte) return Number.POSITIVE_INFINITY
    return this.lifetimes.endOf(this.bytes, start, start + this.valueLength(unit), graceMs)
  }

  /**
   * Whether an entry that is not unflushed can go without loss. While `hasAllRows` is true, flushed entries
   * stay to keep it so.
   */
  isExpired(unit: number): boolean {
    const isFlushed = this.state(unit) === entryState.flushed
    const isNeeded = isFlushed && this.poolHasRows(poolOf(this.arena.queueOf(unit)))
    return !isNeeded && this.endOf(unit) <= this.now
  }

  /** Makes room for a new entry of this key. An old one that goes is replaced, so `onEvict` does not hear of it. */
  replace<R>(key: Key, makeRoom: () => R): R {
    this.replaced = key
    const made = makeRoom()
    this.replaced = undefined
    return made
  }

  /** Drops a flushed or volatile entry. `isLive`: it has neither expired nor been deleted. */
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
    }
    // An expired object that was in use is soon loaded anew. As a ghost it goes straight to the main queue
    // then.
    if (isLive ? isSmall(queue) : this.index.uses(slot) > 0)
      this.ghostsOf(poolOf(queue)).add(this.index.hash(slot))
    this.removeSlot(slot, unit)
  }

  /** The same object each time. */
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

  /** True when a key of this pool with this hash was evicted recently. */
  wasEvicted(hash: number, pool: number): boolean {
    return this.ghostsOf(pool).has(hash)
  }
}
