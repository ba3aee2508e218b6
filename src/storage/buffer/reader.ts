// Reads objects from another thread's object buffer without a message. The writer does not wait for readers, so a reader proves
// afterwards that its copy is whole. Otherwise it tries again, or leaves the read to the node.
//
//     1. search the index for the key's entry                         plain loads, may see garbage
//     2. load the generation of the entry's segment                   atomic
//     3. check that the slot still points to the entry                atomic: the entry belongs to this generation or a later one
//     4. compare the key, copy the entry                              plain loads, may see garbage
//     5. fence, load the generation again: unchanged, so the copy is whole, since a segment is overwritten under a new generation only
//
// `absent`: the search found nothing, `moveCount` was even and did not change, and memory has all rows of the bucket. `undefined`
// proves nothing.
// The fence is an atomic store to a word of the reader's own. On ARM a plain load may complete after a later atomic load. But no
// load completes after a later atomic store, and no atomic load before an earlier one.

import { createSharedMemory, loadWord, ordersLoads } from '../../base/system/shared-memory.js'
import type { KeyWords } from '../../core/ring/hash.js'
import { entryHeaderBytes, entryWord, geometryOf, headerWord, keyLengthShift } from './layout.js'
import { type Geometry, type IndexShape, shapeOf } from './levels.js'
import type { ObjectCopy } from './object-copy.js'
import { homeOf } from './object-index.js'
import { mayBeLimited } from './pools.js'
import type { Prefetcher } from './prefetch.js'

/** After so many tries the node must answer. */
const triesMax = 8
const usesMax = 3
/** Result of `find`: search again. */
const tryAgain = -2
/** Words of a cache line. */
const lineWords = 16
/** From here on a native call copies and compares faster than a loop. */
const manyWords = 128
/** The generation is checked once more before room is made for a larger value: its length may be garbage. */
const smallValue = 16 * 1024

/** Result of a try that must be repeated. */
const again = Symbol('again')
/** The node has no such object, neither in memory nor in its store. */
export const absent = Symbol('absent')

/** The entry was copied. */
export const copied = Symbol('copied')

export type ReadResult = typeof copied | typeof absent | undefined

/** Words that tell where an entry lies that was copied (`ObjectReader.isCurrent`). The first are those that each look needs. */
export const placeWord = {
  /** Of the index: it points to the entry. */
  slot: 0,
  unit: 1,
  generationAt: 2,
  generation: 3,
  /** Whose memory it is (runtime/shared/shared-reads.ts). */
  node: 4,
  uses: 5,
} as const
export const placeWords = 6

export class ObjectReader {
  private readonly memory: SharedArrayBuffer
  private readonly words: Int32Array
  private readonly bytes: Buffer
  private readonly geometry: Geometry
  /** Position and size of the index when this reader last looked. */
  private shape: IndexShape
  /** Results of `find`. */
  private unit = 0
  private generationWord = 0
  private generation = 0
  private same = false
  /** Of the last copy. */
  private slot = 0
  /** Written so that the compiler keeps the early loads. */
  touched = 0
  private reads = 0
  /** Only this thread uses it, see `fence`. */
  private readonly own = new Int32Array(createSharedMemory('word of one thread', 4), 0, 1)

  constructor(memory: SharedArrayBuffer) {
    this.memory = memory
    this.words = new Int32Array(memory, 0, memory.byteLength >>> 2)
    this.bytes = Buffer.from(memory, 0, memory.byteLength)
    this.geometry = geometryOf(memory)
    this.shape = this.locate()
  }

  private locate(): IndexShape {
    return shapeOf(this.geometry, Atomics.load(this.words, headerWord.level))
  }

  /** Adds the first loads of a read for this hash to `loads`. */
  expect(hash: number, loads: Prefetcher): void {
    const { shape } = this
    loads.add(this.words, hash, shape.word + homeOf(hash, shape.scale) * 2)
  }

  /**
   * Starts to load the lines of an entry side by side. The fences still order all that is read of it later.
   */
  private preloadEntry(unit: number): void {
    const { words } = this
    const at = unit * 2
    if (at + 2 * lineWords >= words.length) return
    this.touched =
      (words[at] as number) + (words[at + lineWords] as number) + (words[at + 2 * lineWords] as number)
  }

  /** Copies the current entry of a key. Undefined: cannot be told from here. */
  copyInto(sought: KeyWords, copy: ObjectCopy): ReadResult {
    for (let tries = 0; tries < triesMax; tries++) {
      const result = this.tryCopy(sought, copy)
      if (result !== again) return result
    }
    return undefined
  }

  /** Notes where the entry of the last copy lies, at `at` of `places`. */
  notePlace(places: Int32Array, at: number): void {
    const { shape, slot } = this
    places[at + placeWord.slot] = shape.word + slot * 2 + 1
    places[at + placeWord.unit] = this.unit
    places[at + placeWord.generationAt] = this.generationWord
    places[at + placeWord.generation] = this.generation
    places[at + placeWord.uses] = shape.usesByte + slot
  }

  /**
   * Whether the entry that was copied from this place is still the current one of its key. Within a generation each unit is written once,
   * and a slot points to an entry only while that is the current one. The slot goes first: with the generation unchanged after it, the slot
   * pointed to this entry, and not to a later one at the same unit.
   */
  isCurrent(places: Int32Array, at: number): boolean {
    return this.isInSlot(places, at) && this.isSameGeneration(places, at)
  }

  private isInSlot(places: Int32Array, at: number): boolean {
    return loadWord(this.words, places[at + placeWord.slot] as number) === places[at + placeWord.unit]
  }

  private isSameGeneration(places: Int32Array, at: number): boolean {
    const generation = loadWord(this.words, places[at + placeWord.generationAt] as number)
    return generation === places[at + placeWord.generation]
  }

  /** Counts a use of the entry at this place, as a read does. Otherwise the entry that is used most would be the first to be evicted. */
  countUse(places: Int32Array, at: number): void {
    this.countUseAt(places[at + placeWord.uses] as number)
  }

  /** Whether the current value equals the copy. Undefined: cannot be told from here. */
  matches(sought: KeyWords, copy: ObjectCopy): boolean | undefined {
    for (let tries = 0; tries < triesMax; tries++) {
      const result = this.tryMatch(sought, copy)
      if (result !== again) return result
    }
    return undefined
  }

  /** Whether the node has no such object. Undefined: cannot be told from here. */
  isAbsent(sought: KeyWords): boolean | undefined {
    for (let tries = 0; tries < triesMax; tries++) {
      const slot = this.find(sought)
      const result = slot === tryAgain ? again : slot < 0 ? this.proveAbsent(sought) : copied
      if (result !== again) return result && result === absent
    }
    return undefined
  }

  /** Loads before it complete before loads after it. */
  private fence(): void {
    if (!ordersLoads) Atomics.store(this.own, 0, 0)
  }

  private tryCopy(sought: KeyWords, copy: ObjectCopy): ReadResult | typeof again {
    const { words } = this
    const slot = this.find(sought)
    if (slot === tryAgain) return again
    if (slot < 0) return this.proveAbsent(sought)
    const { unit, generationWord, generation } = this
    const from = unit * 2
    const keyEnd = entryHeaderBytes + sought.length
    const valueLength = words[from + entryWord.valueLength] as number
    const end = keyEnd + valueLength
    if (valueLength < 0 || unit * 8 + end > this.bytes.length) return again
    if (valueLength > smallValue) {
      this.fence()
      if (Atomics.load(words, generationWord) !== generation) return again
    }
    const count = (end + 3) >>> 2
    copy.reserve(count * 4)
    const target = copy.words
    const to = copy.start >>> 2
    if (count < manyWords) for (let i = 0; i < count; i++) target[to + i] = words[from + i] as number
    else target.set(new Int32Array(this.memory, from * 4, count), to)
    this.fence()
    if (Atomics.load(words, generationWord) !== generation) return again
    copy.valueStart = copy.start + keyEnd
    copy.valueEnd = copy.start + end
    copy.keep()
    this.slot = slot
    this.countRead(this.shape.usesByte + slot)
    return copied
  }

  private tryMatch(sought: KeyWords, copy: ObjectCopy): boolean | undefined | typeof again {
    const slot = this.find(sought, copy)
    if (slot === tryAgain) return again
    if (slot < 0) {
      const found = this.proveAbsent(sought)
      return found === absent ? false : (found as undefined | typeof again)
    }
    const { same, generationWord, generation } = this
    this.fence()
    if (Atomics.load(this.words, generationWord) !== generation) return again
    this.countRead(this.shape.usesByte + slot)
    return same
  }

  /**
   * Whether the entry has this key. Safe on garbage: outside the memory, words are undefined and equal
   * nothing.
   */
  private hasKey({ words: wanted, length }: KeyWords, unit: number): boolean {
    const { words } = this
    const from = unit * 2
    if ((words[from + entryWord.state] as number) >>> keyLengthShift !== length) return false
    const start = from + (entryHeaderBytes >>> 2)
    const whole = length >>> 2
    for (let i = 0; i < whole; i++) if (words[start + i] !== wanted[i]) return false
    const rest = length & 3
    // The rest of the last word belongs to the value.
    return (
      rest === 0 || ((words[start + whole] as number) ^ (wanted[whole] as number)) << (32 - 8 * rest) === 0
    )
  }

  /** Compares lengths, key and value. The entry may be garbage; the generation tells later. */
  private isSameEntry(unit: number, copy: ObjectCopy): boolean {
    const { words, bytes } = this
    const from = unit * 2
    const to = copy.start >>> 2
    const length = copy.valueEnd - copy.start
    const start = unit * 8
    if (words[from + entryWord.valueLength] !== copy.words[to + entryWord.valueLength]) return false
    const state = words[from + entryWord.state] as number
    if ((state ^ (copy.words[to + entryWord.state] as number)) >>> keyLengthShift !== 0) return false
    if (start + length > bytes.length) return false
    const whole = length >>> 2
    if (whole >= manyWords) {
      const header = entryHeaderBytes
      const { start: at, valueEnd } = copy
      return bytes.compare(copy.bytes, at + header, valueEnd, start + header, start + length) === 0
    }
    const other = copy.words
    for (let i = entryHeaderBytes >>> 2; i < whole; i++) if (words[from + i] !== other[to + i]) return false
    // The rest of the last word is not part of the value.
    for (let at = whole * 4; at < length; at++) {
      if (bytes[start + at] !== copy.bytes[copy.start + at]) return false
    }
    return true
  }

  /**
   * Slot of a key, -1 or `tryAgain`. Sets `unit`, `generationWord` and `generation`; with `copy`, which is of
   * this key, also `same`.
   */
  private find(sought: KeyWords, copy?: ObjectCopy): number {
    const { words, geometry } = this
    // An entry found by the old index was current when this read began, which is enough.
    if (words[headerWord.level] !== this.shape.level) this.shape = this.locate()
    const { shape } = this
    const wanted = sought.hash | 0
    let slot = homeOf(sought.hash, shape.scale)
    for (let at = shape.word + slot * 2; slot < shape.slots; at += 2, slot++) {
      // May be garbage: step 3 checks it, or `proveAbsent` searches again.
      const unit = words[at + 1] as number
      if (unit === 0) break
      if (words[at] !== wanted) continue
      // An entry that is copied has several lines: load them all at once.
      if (copy === undefined) this.preloadEntry(unit)
      const generationWord =
        geometry.tableWord + ((unit - geometry.arenaUnit) >> geometry.segmentUnitsShift) * 2
      const generation = Atomics.load(words, generationWord)
      // Step 3: the entry belongs to this generation or a later one.
      if (Atomics.load(words, at + 1) !== unit) return tryAgain
      const same = copy !== undefined && this.isSameEntry(unit, copy)
      if (!same && !this.hasKey(sought, unit)) {
        // A collision of hashes, unless the entry was overwritten during the comparison.
        this.fence()
        if (Atomics.load(words, generationWord) !== generation) return tryAgain
        continue
      }
      this.unit = unit
      this.generationWord = generationWord
      this.generation = generation
      this.same = same
      return slot
    }
    return -1
  }

  /** Searches once more while no slot moves. */
  private proveAbsent(sought: KeyWords): Exclude<ReadResult, typeof copied> | typeof again {
    const { words } = this
    const moves = Atomics.load(words, headerWord.moveCount)
    if ((moves & 1) !== 0 || this.find(sought) !== -1) return again
    this.fence()
    if (Atomics.load(words, headerWord.moveCount) !== moves) return again
    // The writer changes these flags before the first object leaves memory. It clears `hasAllRows` before a limit ends.
    if (Atomics.load(words, headerWord.lacksLimited) === 1) {
      if (mayBeLimited(words, this.bytes, this.geometry.pools, sought.head)) return undefined
    }
    return Atomics.load(words, headerWord.hasAllRows) === 1 ? absent : undefined
  }

  /**
   * Counts one read in four: an object that matters soon has the most uses, and the count is one more load
   * from memory.
   */
  private countRead(at: number): void {
    if ((++this.reads & 3) === 0) this.countUseAt(at)
  }

  private countUseAt(at: number): void {
    if (this.words[headerWord.countsReads] === 0) return
    const uses = this.bytes[at] as number
    // The slot may hold another key by now. Then that gets the use, which harms nothing.
    if (uses < usesMax) this.bytes[at] = uses + 1
  }
}
