// Finds the decoded value of a cache entry among the thread's hot values (../values/hot-values.ts), and
// checks that it is current. Such a hit neither copies nor decodes the entry.
//
// The cost of a hit is dominated by CPU cache misses, so everything that a hit reads about a value is packed
// into one 64-byte record:
//
//     6 words: location of the entry in shared memory (placeWord)
//     u32 view, u32 bytes per copy; f64 created, f64 end of ttl, f64 load time
//     u32 slot in the cache front, u32 hash of the key or, for an entry in the front, version of that slot
//
// Invariants: a cached value never changes. `findFresh` returns a value only if a read of shared memory that
// started at the same time would find the same entry, still fresh.

import type { Millis } from '../../../base/units.js'
import type { FrontClient } from '../../../runtime/front/client.js'
import type { FrontSlots } from '../../../runtime/front/slots.js'
import type { Generations } from '../../../runtime/shared/generations.js'
import type { Invalidations } from '../../../runtime/shared/invalidations.js'
import type { SharedReads } from '../../../runtime/shared/shared-reads.js'
import { hitWall } from '../../../runtime/threads/clock.js'
import { placeWord, placeWords } from '../../../storage/buffer/reader.js'
import type { KeyInput } from '../../api/api.js'
import { pace } from '../../requests/pace.js'
import type { Requests } from '../../requests/requests.js'
import { mix } from '../../values/frequencies.js'
import { HotGroup, type HotValues, type Resident } from '../../values/hot-values.js'
import { copiedBytes, isPrimitive, type Master, masterOf, retainedBytes } from '../../values/master.js'
import { type CacheEntry, isInFuture } from './entry.js'

const recordWords = 16
/** The last view in which the value was validated. */
const viewAt = placeWords
/** The size of the copy that each caller gets, or 0 if the value is immutable. */
const copyBytesAt = placeWords + 1
const recordDoubles = recordWords / 2
const createdAt = 4
const expiresAt = 5
const loadMsAt = 6
const frontSlotAt = 14
const frontCheckAt = 15
/** The node in the location of an entry that is in the front. Its primary is then in the word `unit`. */
const inFront = 0

const initialRecords = 64

/** One cache's decoded values in this thread, for each setting of the option `values`. */
interface CacheGroups {
  readonly own: HotGroup
  readonly shared: HotGroup
}

/** The metadata of a value that a hit rarely needs. */
interface Details extends Resident {
  readonly bucket: string
  /** `SharedReads.era` when the value was read. It changes whenever reads may go to other replicas. */
  readonly era: number
  /**
   * The bucket's generation in the key that was read. It must not be looked up separately, because a clear
   * stores the next generation shortly before requests start to use it.
   */
  readonly generation: number
  /** The entry's invalidation number, and all slots whose invalidation applies to the entry. */
  readonly number: number
  readonly slots: readonly number[]
}

/** The decoded values of all caches in one thread. */
export class DecodedMemory {
  /** Two views of the records, which have the same indexes as their values. */
  words = new Int32Array(0)
  doubles = new Float64Array(0)
  private readonly caches = new Map<string, CacheGroups>()
  private readonly place = new Int32Array(placeWords)
  /**
   * Incremented whenever `era`, `clears` or `invalidated` changes. A value that was validated in the current
   * view is still valid, unless its own entry has changed.
   */
  private view = 1
  private era = 0
  private clears = 0
  private invalidated = 0
  private readonly front: FrontSlots

  constructor(
    readonly shared: SharedReads,
    private readonly generations: Generations,
    private readonly invalidations: Invalidations,
    readonly hot: HotValues,
  ) {
    this.front = (shared.front as FrontClient).slots
  }

  /** Returns the values of the cache that uses this bucket. */
  groupsOf(bucket: string): CacheGroups {
    return this.caches.getOrInsertComputed(bucket, () => ({ own: new HotGroup(), shared: new HotGroup() }))
  }

  /** Marks the entry as recently used for its node. As with reads, only one hit in four does this. */
  countUse(index: number): void {
    const { words } = this
    const at = index * recordWords
    if (words[at + placeWord.node] === inFront) this.front.countUse(words[at + frontSlotAt] as number)
    else this.shared.countUse(words, at)
  }

  /** Returns whether a read of shared memory would still find the entry that this value was decoded from. */
  isCurrent(index: number): boolean {
    const { words } = this
    const at = index * recordWords
    if (!(this.isSameEra() && this.areSameClears() && this.areSameInvalidations())) this.beginView()
    if (words[at + viewAt] !== this.view && !this.isValid(index)) return false
    if (words[at + placeWord.node] === inFront) return this.isSameRecord(at)
    // The front comes first, because a record leaves it only after it has entered the object buffer.
    return !this.hasRecord(at) && this.shared.isCurrent(words, at)
  }

  private hasRecord(at: number): boolean {
    return this.front.mayHave(this.words[at + frontSlotAt] as number, this.words[at + frontCheckAt] as number)
  }

  private isSameRecord(at: number): boolean {
    const { words } = this
    if (this.shared.isCut(words[at + placeWord.unit] as number)) return false
    return this.front.versionOf(words[at + frontSlotAt] as number) === words[at + frontCheckAt]
  }

  private isSameEra(): boolean {
    this.shared.checkView()
    return this.shared.era === this.era
  }

  private areSameClears(): boolean {
    return this.generations.changes === this.clears
  }

  private areSameInvalidations(): boolean {
    return this.invalidations.changed === this.invalidated
  }

  private beginView(): void {
    this.view = (this.view + 1) | 0
    this.era = this.shared.era
    this.clears = this.generations.changes
    this.invalidated = this.invalidations.changed
  }

  private isValid(index: number): boolean {
    const details = this.hot.residents[index] as Details
    if (!this.isInEra(details) || this.wasCleared(details) || this.isVoid(details)) return false
    this.words[index * recordWords + viewAt] = this.view
    return true
  }

  private isInEra({ era }: Details): boolean {
    return era === this.era
  }

  /** Whether the bucket was cleared after the value was read. A clear changes all of its internal keys. */
  private wasCleared({ bucket, generation }: Details): boolean {
    return this.generations.of(bucket) !== generation
  }

  private isVoid({ slots, number }: Details): boolean {
    for (const slot of slots) if (this.invalidations.isVoid(slot, number)) return true
    return false
  }

  /** Counts the read of the entry that this thread has just copied, and returns whether to keep its value. */
  admits({ hash, start, end, isInFront }: CacheEntry): boolean {
    if (isInFront) return this.hot.admits(mix(hash, this.front.foundVersion), end - start)
    const { place } = this
    this.shared.notePlace(place, 0)
    // Every write gives the entry a new location.
    const version = mix(mix(hash, place[placeWord.unit] as number), place[placeWord.reuseCount] as number)
    return this.hot.admits(version, end - start)
  }

  /** Keeps the value, or the master, of the entry that was just admitted. */
  keep(entry: CacheEntry, value: unknown, copyBytes: number, details: Details): void {
    const index = this.hot.add(value, details, copyBytes === 0)
    if (index === undefined) return
    const at = index * recordWords
    while (at >= this.words.length) this.grow()
    const { words, doubles } = this
    if (entry.isInFront) {
      words[at + placeWord.node] = inFront
      words[at + placeWord.unit] = (this.shared.front as FrontClient).node
    } else this.shared.notePlace(words, at)
    words[at + frontSlotAt] = this.front.slotOf(entry.hash)
    words[at + frontCheckAt] = entry.isInFront ? this.front.foundVersion : entry.hash
    // The entry was valid when it was read, which was after this view started.
    words[at + viewAt] = this.view
    words[at + copyBytesAt] = copyBytes
    doubles[index * recordDoubles + createdAt] = entry.createdAt
    doubles[index * recordDoubles + expiresAt] = entry.expiresAt
    doubles[index * recordDoubles + loadMsAt] = entry.loadMs
  }

  private grow(): void {
    const words = new Int32Array(Math.max(initialRecords * recordWords, 2 * this.words.length))
    words.set(this.words)
    this.words = words
    this.doubles = new Float64Array(words.buffer)
  }
}

/** The access to the decoded values for one object returned by `cluster.cache`. */
export class DecodedValues {
  private hits = 0
  private readonly hot: HotValues
  private readonly group: HotGroup

  /** If `areShared` is true, callers receive frozen objects. */
  constructor(
    private readonly memory: DecodedMemory,
    private readonly requests: Requests,
    private readonly bucket: string,
    private readonly areShared: boolean,
  ) {
    this.hot = memory.hot
    this.group = memory.groupsOf(bucket)[areShared ? 'shared' : 'own']
  }

  /** The approximate heap size of this cache's decoded values. */
  get bytes(): number {
    const { own, shared } = this.memory.groupsOf(this.bucket)
    return own.bytes + shared.bytes
  }

  /**
   * Returns the index of the key's value if it is current and fresh, for use with the accessors below.
   * The index is valid until the thread's next read.
   */
  findFresh(key: KeyInput): number | undefined {
    const { memory } = this
    const index = this.group.byKey.get(key)
    if (index === undefined || this.requests.refuses(undefined)) return undefined
    if (!memory.isCurrent(index)) {
      this.hot.remove(index)
      return undefined
    }
    this.hot.countUse(index)
    this.hits = (this.hits + 1) & 3
    if (this.hits === 0) memory.countUse(index)
    const end = this.expiresAt(index)
    const wall = hitWall(end)
    return wall < end && !isInFuture(this.createdAt(index), wall) ? index : undefined
  }

  valueAt(index: number): unknown {
    const value = this.hot.values[index]
    const copyBytes = this.memory.words[index * recordWords + copyBytesAt] as number
    if (copyBytes === 0) return value
    pace.charge(copyBytes)
    const copy = (value as Master).copy()
    if (this.areShared) freeze(copy)
    return copy
  }

  slotsAt(index: number): readonly number[] {
    return (this.hot.residents[index] as Details).slots
  }

  createdAt(index: number): Millis {
    return this.memory.doubles[index * recordDoubles + createdAt] as Millis
  }

  expiresAt(index: number): Millis {
    return this.memory.doubles[index * recordDoubles + expiresAt] as Millis
  }

  loadMs(index: number): Millis {
    return this.memory.doubles[index * recordDoubles + loadMsAt] as Millis
  }

  /**
   * Returns whether to cache the value of a fresh entry that this thread has just read from shared memory
   * after `findFresh` missed.
   */
  admits(entry: CacheEntry): boolean {
    return this.memory.admits(entry)
  }

  /**
   * Caches a value, and freezes it if values are shared. `slots` are all slots whose invalidation applies to
   * the entry, and `generation` is the generation of the bucket in which it was found.
   */
  keep(key: string, entry: CacheEntry, value: unknown, slots: readonly number[], generation: number): void {
    const { memory, group, bucket } = this
    const isImmutable = this.areShared ? freeze(value) : isPrimitive(value)
    const master = isImmutable ? undefined : masterOf(value)
    const bytes = key.length + (master?.bytes ?? frozenCharge(value, entry))
    const details = {
      group,
      key,
      bytes,
      bucket,
      era: memory.shared.era,
      generation,
      number: entry.number,
      slots,
    }
    memory.keep(entry, master ?? value, isImmutable ? 0 : copiedBytes(value), details)
  }
}

/**
 * Returns what an immutable value counts toward `decodedBytesMax`. Coordinates and time series consist of
 * tiny arrays, which take many times their encoded size and are the slowest data to decode. Such a value is
 * charged three times its encoded size, but at least half of what it retains.
 */
function frozenCharge(value: unknown, { start, end }: CacheEntry): number {
  const retained = retainedBytes(value)
  return Math.max(Math.min(retained, 3 * (end - start)), retained >>> 1)
}

/** Deeply freezes a decoded value. Returns false if it contains bytes or a Date, which cannot be frozen. */
export function freeze(value: unknown): boolean {
  if (isPrimitive(value)) return true
  if (ArrayBuffer.isView(value) || value instanceof Date) return false
  let isFrozen = true
  if (Array.isArray(value)) {
    for (const part of value) if (!isPrimitive(part) && !freeze(part)) isFrozen = false
  } else {
    const parts = value as Record<string, unknown>
    for (const name in parts) if (!isPrimitive(parts[name]) && !freeze(parts[name])) isFrozen = false
  }
  Object.freeze(value)
  return isFrozen
}
