// Values that a thread keeps decoded, so that a hit of a cache need not copy and decode them. All caches of the thread share one bound.
//
// Each value has a row of 64 bytes with all that a hit looks at, since what a hit costs is memory that is not in the processor's caches:
//
//     6 words: place of the entry in shared memory (placeWord); u32 view, u32 used; f64 created, f64 end of ttl, f64 load time; u32 plain
//
// Invariants: a value that is kept never changes. `find` returns one only where a read of shared memory, begun at the same time, would find
// the same entry, still fresh. `bytes` is the sum of all values, and at most `bytesMax`.

import type { Millis } from '../../base/units.js'
import type { Generations } from '../../runtime/shared/generations.js'
import type { Invalidations } from '../../runtime/shared/invalidations.js'
import type { SharedReads } from '../../runtime/shared/shared-reads.js'
import { hitWall } from '../../runtime/threads/clock.js'
import { placeWord, placeWords } from '../../storage/buffer/reader.js'
import type { KeyInput } from '../api.js'
import type { Requests } from '../requests/requests.js'
import type { Entry } from './entry.js'

const rowWords = 16
/** The last view in which the value was valid. */
const viewAt = placeWords
/** Whether it was used since `evict` came by last. */
const usedAt = placeWords + 1
const plainAt = 14
const rowDoubles = rowWords / 2
const createdAt = 4
const expiresAt = 5
const loadMsAt = 6

const firstRows = 64
/** One value may take this part of the memory. */
const partMax = 8
/** So many marks of a byte remember the entries that were read once. They stay in the processor's caches. */
const seenBits = 15
/** A value takes about so much beside itself: its row, its details, its place in a map. */
const bytesBeside = 320
/** An object takes about so many times its encoded bytes. */
const objectShare = 3

/** What one thread keeps of one cache. */
class CacheRows {
  readonly byKey = new Map<KeyInput, number>()
  readonly bucket: string
  /** On the heap, about. */
  bytes = 0
  /** Of the bucket: counts its clears. */
  generation = 0

  constructor(bucket: string) {
    this.bucket = bucket
  }
}

/** What a hit seldom needs of a value. */
interface Details {
  readonly cache: CacheRows
  readonly key: KeyInput
  readonly size: number
  /** When it was read: of the shared reads, and of the bucket. */
  readonly era: number
  readonly generation: number
  /** Of the entry, with the slots of all invalidations that make it void. */
  readonly number: number
  readonly slots: readonly number[]
}

/** What the caches of one thread use together. */
export class DecodedMemory {
  /** By row, as are the next three. */
  readonly values: unknown[] = []
  private readonly details: (Details | undefined)[] = []
  words = new Int32Array(0)
  doubles = new Float64Array(0)
  private readonly free: number[] = []
  private readonly shared: SharedReads
  private readonly generations: Generations
  private readonly invalidations: Invalidations
  private readonly bytesMax: number
  private readonly caches = new Map<string, CacheRows>()
  private bytes = 0
  /** The next row that may be evicted. */
  private hand = 0
  private seen: Uint8Array | undefined
  private readonly place = new Int32Array(placeWords)
  /** Another number whenever one of the next three has changed. What was valid in a view still is, unless its own entry has changed. */
  private view = 1
  private era = 0
  private clears = 0
  private invalidated = 0

  constructor(shared: SharedReads, generations: Generations, invalidations: Invalidations, bytesMax: number) {
    this.shared = shared
    this.generations = generations
    this.invalidations = invalidations
    this.bytesMax = bytesMax
  }

  /** Those of one cache, by its bucket. */
  rowsOf(bucket: string): CacheRows {
    const rows = this.caches.get(bucket) ?? new CacheRows(bucket)
    this.caches.set(bucket, rows)
    return rows
  }

  isPlain(row: number): boolean {
    return this.words[row * rowWords + plainAt] === 1
  }

  /** For one hit in four, as reads do. */
  countUse(row: number): void {
    this.words[row * rowWords + usedAt] = 1
    this.shared.countUse(this.words, row * rowWords)
  }

  /** Whether a read of shared memory would find the entry of this value. */
  isCurrent(row: number): boolean {
    const { words } = this
    const at = row * rowWords
    if (!(this.isSameEra() && this.areSameClears() && this.areSameInvalidations())) this.beginView()
    return (words[at + viewAt] === this.view || this.isValid(row)) && this.shared.isCurrent(words, at)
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

  private isValid(row: number): boolean {
    const details = this.details[row] as Details
    if (!this.isInEra(details) || this.wasCleared(details) || this.isVoid(details)) return false
    this.words[row * rowWords + viewAt] = this.view
    return true
  }

  private isInEra({ era }: Details): boolean {
    return era === this.era
  }

  /** Whether the bucket was cleared since: then its keys are others in shared memory. */
  private wasCleared({ cache, generation }: Details): boolean {
    if (this.clears !== 0) cache.generation = this.generations.of(cache.bucket)
    return cache.generation !== generation
  }

  private isVoid({ slots, number }: Details): boolean {
    for (const slot of slots) if (this.invalidations.isVoid(slot, number)) return true
    return false
  }

  /** Whether the entry that this thread has just read from shared memory was read before, not long ago. Seldom wrong. */
  wasSeen(): boolean {
    if (this.bytesMax === 0) return false
    this.seen ??= new Uint8Array(1 << seenBits)
    this.shared.notePlace(this.place, 0)
    const mixed = Math.imul(this.place[placeWord.unit] as number, 0x9e37_79b1)
    const at = mixed >>> (32 - seenBits)
    const mark = (mixed & 0xff) | 1
    if (this.seen[at] === mark) return true
    this.seen[at] = mark
    return false
  }

  /** Keeps the value of the entry that this thread has just read from shared memory. */
  keep(cache: CacheRows, key: string, entry: Entry, value: unknown, slots: readonly number[]): void {
    const { bytesMax } = this
    const old = cache.byKey.get(key)
    if (old !== undefined) this.remove(old)
    const size = bytesBeside + key.length + (isPlain(value) ? 1 : objectShare) * (entry.end - entry.start)
    if (size * partMax > bytesMax) return
    while (this.bytes + size > bytesMax) this.evict()
    const row = this.free.pop() ?? this.values.length
    const at = row * rowWords
    if (at >= this.words.length) this.grow()
    const { words, doubles } = this
    this.shared.notePlace(words, at)
    // It was valid when it was read, after this view began.
    words[at + viewAt] = this.view
    words[at + usedAt] = 0
    words[at + plainAt] = isPlain(value) ? 1 : 0
    doubles[row * rowDoubles + createdAt] = entry.createdAt
    doubles[row * rowDoubles + expiresAt] = entry.expiresAt
    doubles[row * rowDoubles + loadMsAt] = entry.loadMs
    this.values[row] = value
    const { era } = this.shared
    this.details[row] = {
      cache,
      key,
      size,
      era,
      generation: cache.generation,
      number: entry.number,
      slots,
    }
    cache.byKey.set(key, row)
    cache.bytes += size
    this.bytes += size
  }

  private grow(): void {
    const words = new Int32Array(Math.max(firstRows * rowWords, 2 * this.words.length))
    words.set(this.words)
    this.words = words
    this.doubles = new Float64Array(words.buffer)
  }

  private remove(row: number): void {
    const { cache, key, size } = this.details[row] as Details
    cache.byKey.delete(key)
    cache.bytes -= size
    this.bytes -= size
    this.values[row] = undefined
    this.details[row] = undefined
    this.free.push(row)
  }

  /** Passes over what was used since it came by last. */
  private evict(): void {
    for (;;) {
      const row = this.hand
      this.hand = row + 1 >= this.values.length ? 0 : row + 1
      if (this.details[row] === undefined) continue
      const used = row * rowWords + usedAt
      if (this.words[used] === 0) return this.remove(row)
      this.words[used] = 0
    }
  }
}

/** What one object that `cluster.cache` has returned uses of them. */
export class DecodedValues {
  /** What `find` has found, until the next call; `at` is the time of that call. */
  value: unknown
  at: Millis = 0
  createdAt: Millis = 0
  expiresAt: Millis = 0
  loadMs: Millis = 0
  private hits = 0
  /** Whether the key of the last `find` has a value here, current or not. */
  private isKnown = false
  private readonly memory: DecodedMemory
  private readonly own: CacheRows
  private readonly requests: Requests
  private readonly areShared: boolean

  /** `areShared`: callers may get objects, which are frozen. */
  constructor(memory: DecodedMemory, requests: Requests, bucket: string, areShared: boolean) {
    this.memory = memory
    this.own = memory.rowsOf(bucket)
    this.requests = requests
    this.areShared = areShared
  }

  /** On the heap, about. */
  get bytes(): number {
    return this.own.bytes
  }

  /** Whether the key has a fresh value here. False: its entry must be read. */
  find(key: KeyInput): boolean {
    const { memory } = this
    const row = this.own.byKey.get(key)
    this.isKnown = row !== undefined
    if (row === undefined || this.requests.refuses(undefined)) return false
    if (!(this.areShared || memory.isPlain(row)) || !memory.isCurrent(row)) return false
    this.hits = (this.hits + 1) & 3
    if (this.hits === 0) memory.countUse(row)
    const { doubles } = memory
    const from = row * rowDoubles
    this.expiresAt = doubles[from + expiresAt] as Millis
    this.at = hitWall(this.expiresAt)
    this.createdAt = doubles[from + createdAt] as Millis
    this.loadMs = doubles[from + loadMsAt] as Millis
    this.value = memory.values[row]
    return this.at < this.expiresAt
  }

  /**
   * Whether to keep the value of a fresh entry that this thread has just read from shared memory, because `find` had none. A new key is
   * kept at its second read, so that values which are read once cost little and evict nothing.
   */
  wants(key: KeyInput): key is string {
    return typeof key === 'string' && (this.isKnown || this.memory.wasSeen())
  }

  /** `slots`: of all invalidations that make the entry void. */
  keep(key: string, entry: Entry, value: unknown, slots: readonly number[]): void {
    this.memory.keep(this.own, key, entry, value, slots)
  }
}

function isPlain(value: unknown): boolean {
  return typeof value !== 'object' || value === null
}

/** Freezes a decoded value and all within. False: it has bytes or a Date, which cannot be frozen. */
export function freeze(value: unknown): boolean {
  if (isPlain(value)) return true
  if (ArrayBuffer.isView(value) || value instanceof Date) return false
  let isFrozen = true
  if (Array.isArray(value)) {
    for (const part of value) if (!isPlain(part) && !freeze(part)) isFrozen = false
  } else {
    const parts = value as Record<string, unknown>
    for (const name in parts) if (!isPlain(parts[name]) && !freeze(parts[name])) isFrozen = false
  }
  Object.freeze(value)
  return isFrozen
}
