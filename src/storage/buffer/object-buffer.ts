// A node's objects in shared memory. The buffer caches the store, and holds the objects that are not yet
// flushed to rows (Dynamo, section 5). The node's thread writes to it, every thread reads it (reader.ts), and
// the node's next incarnation adopts it (adopt.ts).
//
//     put:     1. append the entry to an open segment, where no index slot points (arena.ts)
//              2. point the key's slot to it with one atomic store (object-index.ts); this commits the put
//     evict:   1. record that memory is missing a row, if the entry has one   2. remove the slot
//     no room: copy a segment's live entries to another one, and evict the rest
//              (reclaim.ts, segment-choice.ts, expiry.ts)
//
// The thread may therefore die at any instruction: an entry without a slot does not exist, and an overwritten
// entry stays intact until a later put needs its segment. Invariant: an unflushed entry is never evicted.
//
// The class has three layers. live-entries.ts keeps the index, arena and counts consistent.
// unflushed-entries.ts hands entries to the journal, which writes their rows. This file implements put, get
// and adopt. Code in other folders uses the methods that take a key or a hash, not slots and units.

import { assert } from '../../base/assert.js'
import { latin1Write, setBytes } from '../../base/bytes.js'
import type { HashList } from '../../base/hash-list.js'
import type { Key } from '../../base/units.js'
import type { RowSignature } from '../../core/merkle/signature.js'
import { isLoneTombstone, type Located } from '../../core/versions/encoded-object.js'
import { type Adoption, adoptMemory, dropFlushed, type IsIntact } from './adopt.js'
import { isSmall, mainQueue, poolOf, type Queue, smallQueue } from './arena.js'
import { BucketLimits } from './bucket-limits.js'
import {
  entryHeaderBytes,
  entryState,
  entrySum,
  entryUnits,
  entryWord,
  headerWord,
  keyLengthShift,
  objectBytesMaxOf,
} from './layout.js'
import type { Lifetimes } from './live-entries.js'
import { makeExtent, makeRoom, makeSlot } from './reclaim.js'
import { trim } from './trim.js'
import { UnflushedEntries, writeStaleRow } from './unflushed-entries.js'

/**
 * A `flushed` object equals its row. An `unflushed` object needs a row before it may be evicted. A `volatile`
 * object never gets one.
 */
export type ObjectState = 'flushed' | 'unflushed' | 'volatile'

const noRow: RowSignature = { high: 0, low: 0, replicaCount: 1 }

/** For keys shorter than this, a loop is faster than a native call. */
const shortKey = 12

/** Where an entry is to be written. */
interface Room {
  /** The key's index slot, or `~slot` of an empty one. */
  readonly slot: number
  /** The entry's first unit in the arena, and its size in units. */
  readonly unit: number
  readonly units: number
  /** Undefined for a large entry, which has an extent. */
  readonly queue: Queue | undefined
}

export class ObjectBuffer extends UnflushedEntries {
  /** The memory limits of individual buckets. */
  readonly limits = new BucketLimits(this)
  /** The sequence number of the last put, modulo 2^32. */
  puts = 0
  /** If set, receives the hash of each key that becomes unflushed or volatile. */
  dirtiedHashes: HashList | undefined = undefined
  private readonly found: Located = { bytes: new Uint8Array(0), start: 0, end: 0 }
  private canWrite: boolean

  /**
   * Fresh memory is writable immediately. Memory that was written before is readable immediately, and
   * writable after `adopt`.
   */
  constructor(memory: SharedArrayBuffer, lifetimes?: Lifetimes) {
    super(memory, lifetimes)
    this.canWrite = this.words[headerWord.wasWritten] === 0
  }

  /** The size of the live objects, including their entry headers. */
  get liveBytes(): number {
    return this.arena.liveUnits * 8
  }

  /** The part of `liveBytes` that belongs to the buckets without a limit. */
  get sharedBytes(): number {
    return this.liveBytes - this.pools.units * 8
  }

  /** The size of the unflushed objects, including entry headers and objects whose rows are being written. */
  get unflushedBytes(): number {
    return this.arena.unflushedUnits * 8
  }

  /** The total space for entries. A client's object may take an eighth, and merged siblings a quarter. */
  get capacityBytes(): number {
    return this.arena.segments * this.arena.segmentUnits * 8
  }

  /** The space in segments that hold no live entry. */
  get freeBytes(): number {
    const { arena } = this
    return arena.freeSegments * arena.segmentUnits * 8
  }

  get objectBytesMax(): number {
    return objectBytesMaxOf(this.capacityBytes)
  }

  /** `poolHasRows` for this key's bucket. */
  hasRowsOf(key: Key): boolean {
    return this.poolHasRows(this.poolFor(key))
  }

  /** Returns a view of the value, valid until the next put. Counts as a use. */
  get(key: Key, hash: number): Uint8Array | undefined {
    return this.peek(key, hash, true)
  }

  /** Sets `into` to the position of the value, valid until the next put. */
  locate(key: Key, hash: number, into: Located, isUse: boolean): boolean {
    const { index, bytes } = this
    const slot = index.find(key, hash)
    if (slot < 0) return false
    if (isUse) index.countUse(slot)
    const unit = index.unit(slot)
    into.bytes = bytes
    into.start = unit * 8 + entryHeaderBytes + key.length
    into.end = into.start + this.valueLength(unit)
    return true
  }

  /** Like `get`, but by default not counted as a use, so large walks do not protect objects from eviction. */
  peek(key: Key, hash: number, isUse = false): Uint8Array | undefined {
    const { found } = this
    return this.locate(key, hash, found, isUse) ? found.bytes.subarray(found.start, found.end) : undefined
  }

  has(key: Key, hash: number): boolean {
    return this.index.find(key, hash) >= 0
  }

  /**
   * Stores a value. An unflushed object stays unflushed, regardless of `state`. `stored` is the signature of
   * the key's row. It is used if that row equals the current entry, or will once it is flushed. Otherwise,
   * the signature recorded in the current entry takes precedence.
   *
   * Returns false if too much is unflushed, or if the object is larger than a quarter of the capacity. This
   * key is then unchanged, but others may have been evicted.
   */
  put(key: Key, hash: number, value: Uint8Array, state: ObjectState, stored: RowSignature = noRow): boolean {
    const { index, arena } = this
    const units = entryUnits(key.length, value.length)
    if (units > arena.segmentUnits) return this.putLarge(key, hash, value, state, stored, units)
    let slot = this.findSlot(key, hash)
    const queue = this.queueFor(slot, key, hash, value, state === 'volatile')
    if (!arena.hasRoom(units, queue) || (slot < 0 && this.objects >= index.objectsMax)) {
      const own = value.buffer === this.memory ? Buffer.from(value) : value
      // Making room may evict the current entry, and with it the signature of the row.
      const row = this.staleRow(key, hash) ?? stored
      if (!this.replace(key, () => this.makeRoomFor(slot, units, queue))) return false
      slot = index.find(key, hash)
      return this.writeEntry({ slot, unit: arena.nextUnit(queue), units, queue }, key, hash, own, state, row)
    }
    return this.writeEntry(
      { slot, unit: arena.nextUnit(queue), units, queue },
      key,
      hash,
      value,
      state,
      stored,
    )
  }

  /** Returns the key's slot, or `~slot` of an empty one. Grows the index first if it is too full. */
  private findSlot(key: Key, hash: number): number {
    const { index, objects } = this
    let slot = index.find(key, hash)
    while (slot < 0 && index.growFor(hash, ~slot, objects)) slot = index.find(key, hash)
    return slot
  }

  private queueFor(slot: number, key: Key, hash: number, value: Uint8Array, isVolatile: boolean): Queue {
    if (slot < 0) {
      const pool = this.poolForValue(key, value, isVolatile)
      return pool * 2 + (this.wasEvicted(hash, pool) ? mainQueue : smallQueue)
    }
    const queue = this.arena.queueOf(this.index.unit(slot))
    const { stored, hasStored } = this.pools
    const mayMove = poolOf(queue) >= stored || (hasStored && !isVolatile)
    if (!mayMove && !isLoneTombstone(value, 0, value.length)) return queue
    // A key that is deleted and written again keeps the queue that it has earned.
    return this.poolForValue(key, value, isVolatile) * 2 + (isSmall(queue) ? smallQueue : mainQueue)
  }

  /** Makes room for an entry that fits in one segment. */
  private makeRoomFor(slot: number, units: number, queue: Queue): boolean {
    this.markWritten()
    return (slot >= 0 || makeSlot(this)) && makeRoom(this, units, queue)
  }

  private markWritten(): void {
    assert(this.canWrite, 'previously used memory is adopted before it is written')
    Atomics.store(this.words, headerWord.wasWritten, 1)
  }

  private putLarge(
    key: Key,
    hash: number,
    value: Uint8Array,
    state: ObjectState,
    stored: RowSignature,
    units: number,
  ): boolean {
    if (units > this.arena.unitsMax) return false
    this.markWritten()
    const own = value.buffer === this.memory ? Buffer.from(value) : value
    const row = this.staleRow(key, hash) ?? stored
    const pool = this.poolForValue(key, own, state === 'volatile')
    const unit = this.replace(key, () => this.makeExtentFor(key, hash, units, pool))
    if (unit === 0) return false
    const room = { slot: this.index.find(key, hash), unit, units, queue: undefined }
    return this.writeEntry(room, key, hash, own, state, row)
  }

  /** Returns the unit of a new extent for a large entry, or 0 if there is no room. */
  private makeExtentFor(key: Key, hash: number, units: number, pool: number): number {
    if (pool > 0) trim(this, pool, this.arena.footprint(units))
    return this.findSlot(key, hash) >= 0 || makeSlot(this) ? makeExtent(this, units, pool * 2) : 0
  }

  /** Writes the entry, then points the slot to it. */
  private writeEntry(
    { slot, unit, units, queue }: Room,
    key: Key,
    hash: number,
    value: Uint8Array,
    state: ObjectState,
    stored: RowSignature,
  ): boolean {
    const { words, index, arena } = this
    if (slot < 0 && !index.canFill(~slot)) {
      if (queue === undefined) arena.release(unit, units)
      return false
    }
    const old = slot < 0 ? 0 : index.unit(slot)
    const oldState = old === 0 ? entryState.flushed : this.state(old)
    const wasUnflushed = (oldState & entryState.unflushed) !== 0
    assert(!wasUnflushed || state !== 'flushed', 'what comes from the store is older than what is unflushed')
    const isUnflushed = wasUnflushed || state === 'unflushed'
    const at = unit * 2
    const newState = entryState[state] | (isUnflushed ? entryState.unflushed : 0)
    words[at + entryWord.hash] = hash
    words[at + entryWord.valueLength] = value.length
    words[at + entryWord.sequence] = ++this.puts
    const replicaBits = writeStaleRow(words, unit, old, oldState, stored)
    words[at + entryWord.state] = (key.length << keyLengthShift) | replicaBits | newState
    this.writeKeyAndValue(key, value, unit * 8 + entryHeaderBytes)
    words[at + entryWord.sum] = entrySum(words, at, entryHeaderBytes + key.length + value.length)
    const mayHavePool = queue === undefined || queue > mainQueue
    if (mayHavePool) Atomics.store(words, headerWord.isCounting, 1)
    if (queue !== undefined) arena.append(units, queue)
    if (isUnflushed) {
      this.countUnflushed(unit, units, old, oldState)
      index.unflushed.add(slot < 0 ? ~slot : slot)
    }
    if (newState !== oldState) this.dirtiedHashes?.add(hash)
    if (old === 0) {
      index.fill(~slot, hash, unit)
      this.objects++
      this.newHashes?.push(hash)
    } else {
      index.setUnit(slot, unit)
      index.countUse(slot)
      arena.release(old, this.units(old))
    }
    if (!mayHavePool) return true
    Atomics.store(words, headerWord.isCounting, 0)
    this.keepLimit(unit)
    return true
  }

  /** Evicts other entries to keep the pool of the entry at `unit` within its limit. */
  private keepLimit(unit: number): void {
    const pool = poolOf(this.arena.queueOf(unit))
    if (pool > 0) trim(this, pool, 0, unit)
  }

  private writeKeyAndValue(key: Key, value: Uint8Array, start: number): void {
    const { bytes } = this
    const length = key.length
    if (length < shortKey) for (let i = 0; i < length; i++) bytes[start + i] = key.charCodeAt(i)
    else latin1Write(bytes, key, start)
    setBytes(bytes, value, start + length)
  }

  /** Counts the new entry as unflushed, in place of the old one. */
  private countUnflushed(unit: number, units: number, old: number, oldState: number): void {
    this.arena.countUnflushed(unit, units)
    if ((oldState & entryState.unflushed) === 0) this.unflushedObjects++
    else this.arena.countUnflushed(old, -this.units(old))
  }

  remove(key: Key, hash: number): void {
    assert(this.canWrite, 'previously used memory is adopted before it is written')
    const slot = this.index.find(key, hash)
    if (slot >= 0) this.removeSlot(slot, this.index.unit(slot))
  }

  /**
   * Returns the hashes of keys whose volatile object was evicted while they had a row, since the last call.
   */
  takeOrphanedRows(): readonly number[] {
    const { orphanedRows } = this
    if (orphanedRows.length > 0) this.orphanedRows = []
    return orphanedRows
  }

  /** From now on, appends the hash of each new key to `hashes`. */
  noteNewHashes(hashes: number[]): void {
    this.newHashes = hashes
  }

  forgetNewHashes(): void {
    this.newHashes = undefined
  }

  /** Takes over the memory of an incarnation that may have died at any instruction. Must be called first. */
  adopt(isIntact: IsIntact): Adoption {
    assert(this.objects === 0, 'memory is adopted before it is used')
    const { sequence, ...adoption } = adoptMemory(this, isIntact)
    this.puts = sequence
    this.canWrite = true
    return adoption
  }

  /** Drops all flushed objects, after the store has lost rows. Unflushed and volatile ones stay. */
  dropFlushed(): void {
    dropFlushed(this)
  }

  /** Returns the cursor at which `walk` continues after skipping this many slots, or 0 at the end. */
  skip(cursor: number, places: number): number {
    return this.index.skip(cursor, places)
  }

  /**
   * Visits objects, a limited number of slots at a time. Start with cursor 0, and continue with the returned
   * cursor until it is 0. An object that exists throughout is visited at least once.
   */
  walk(
    cursor: number,
    placesMax: number,
    visit: (key: Key, hash: number, value: Uint8Array) => void,
  ): number {
    return this.index.walk(cursor, placesMax, (slot, unit) => {
      const key = this.key(unit)
      visit(key, this.index.hash(slot) >>> 0, this.value(unit, key.length))
    })
  }
}
