// The index of an object buffer: a hash table in shared memory with linear probing. A slot holds a hash and
// the unit of an entry, and unit 0 marks an empty slot. An entry is live exactly while a slot points to it.
//
// Invariant, at every instant: no slot between a key's home slot and its actual slot is empty. Readers, and
// the next incarnation after a crash, therefore always find the key. Three rules maintain this:
// - A single atomic store of the unit fills a slot, points it to another entry, or empties it.
// - A removal shifts the following slots back instead of leaving a tombstone (Knuth, TAOCP 6.4, algorithm R).
//   It copies a slot before overwriting the old one, and `moveCount` is odd in the meantime.
// - A larger index is built in an unused area, and replaces the old one with a single atomic store of its
//   level (levels.ts).

import { assert } from '../../base/assert.js'
import { latin1Slice } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { entryHeaderBytes, entryWord, headerWord, keyLengthShift } from './layout.js'
import { type Geometry, type IndexShape, shapeOf } from './levels.js'
import { UnflushedSlots } from './unflushed-slots.js'

/** From this length on, a string comparison is faster than a loop over bytes. */
const longKey = 96
/** S3-FIFO counts uses in two bits. */
const usesMax = 3
/** A `walk` cursor is level * 2^32 + the number of slots visited. */
const cursorsPerLevel = 2 ** 32
/** The words per slot: a hash, a unit, and one byte for the use count. */
const wordsPerPlace = 2.25
/** The words in a 4 KiB page. */
const pageWords = 1024
/**
 * A search this long makes the index grow early. Evenly spread keys stay well below it. But a sync brings the
 * keys that a peer flushed last, which are neighbors in its larger index, and so crowd into one run here.
 */
const searchSlotsMax = 2048

/** Whether the entry at `unit` has this key. It is safe on garbage, as it never reads outside the memory. */
export function hasKey(words: Int32Array, bytes: Buffer, unit: number, key: string): boolean {
  const { length } = key
  if ((words[unit * 2 + entryWord.state] as number) >>> keyLengthShift !== length) return false
  const start = unit * 8 + entryHeaderBytes
  if (length >= longKey) {
    return start + length <= bytes.length && latin1Slice(bytes, start, start + length) === key
  }
  for (let i = 0; i < length; i++) if (bytes[start + i] !== key.charCodeAt(i)) return false
  return true
}

/**
 * Returns a hash's home, the slot at which its search starts. `scale` is homes / 2^32. The hash is mixed
 * first, because its high bits determine the partition, and a node holds only some partitions.
 */
export function homeOf(hash: number, scale: number): number {
  return ((Math.imul(hash, 0x9e3779b1) >>> 0) * scale) | 0
}

export class ObjectIndex {
  private shape: IndexShape
  /** The shape that the index takes when it next grows, or undefined at its largest size. */
  private next: IndexShape | undefined
  /** The number of words of `next` whose pages are resident. */
  private ready = 0
  unflushed: UnflushedSlots
  slotsRead = 0

  constructor(
    private readonly words: Int32Array,
    private readonly bytes: Buffer,
    private readonly geometry: Geometry,
  ) {
    this.shape = shapeOf(geometry, words[headerWord.level] as number)
    this.next = this.nextShape()
    this.unflushed = new UnflushedSlots(words, this.shape.word, this.shape.slots)
  }

  private nextShape(): IndexShape | undefined {
    const { level } = this.shape
    return level === 0 ? undefined : shapeOf(this.geometry, level - 1)
  }

  get level(): number {
    return this.shape.level
  }

  get slots(): number {
    return this.shape.slots
  }

  get objectsMax(): number {
    return this.shape.objectsMax
  }

  home(hash: number): number {
    return homeOf(hash, this.shape.scale)
  }

  /** Returns the word offset of a hash's home slot. */
  homeWord(hash: number): number {
    return this.shape.word + this.home(hash) * 2
  }

  unit(slot: number): number {
    return this.words[this.shape.word + slot * 2 + 1] as number
  }

  hash(slot: number): number {
    return this.words[this.shape.word + slot * 2] as number
  }

  /** Returns a key's slot, or `~slot` of the empty slot that ended the search. */
  find(key: Key, hash: number): number {
    const words = this.words
    const wanted = hash | 0
    let slot = homeOf(hash, this.shape.scale)
    for (let at = this.shape.word + slot * 2; ; at += 2, slot++) {
      const unit = words[at + 1] as number
      if (unit === 0) return ~slot
      if (words[at] === wanted && hasKey(words, this.bytes, unit, key)) return slot
    }
  }

  /** Returns the slot that points to exactly this entry, or -1 if the entry is dead. */
  findUnit(hash: number, unit: number): number {
    const words = this.words
    let slot = homeOf(hash, this.shape.scale)
    for (let at = this.shape.word + slot * 2; ; at += 2, slot++) {
      const found = words[at + 1] as number
      if (found === unit) return slot
      if (found === 0) return -1
    }
  }

  /** The last slot must stay empty, so that every search terminates. */
  canFill(slot: number): boolean {
    return slot < this.slots - 1
  }

  /**
   * Call this before a new key takes the empty `slot`. Returns true if the index has grown, in which case
   * every key has a new slot.
   */
  growFor(hash: number, slot: number, objects: number): boolean {
    const { next } = this
    if (next === undefined) return false
    if (objects >= this.objectsMax || !this.canFill(slot) || slot - this.home(hash) > searchSlotsMax) {
      this.grow(next)
      return true
    }
    // The kernel zeroes a page on first use. Touching a little of the next area with each new key avoids one
    // long pause.
    const half = this.objectsMax >>> 1
    const due = next.slots * wordsPerPlace * ((objects - half) / half)
    for (; this.ready < due; this.ready += pageWords) this.words[next.word + this.ready] = 0
    return false
  }

  /** Moves all slots up a level at once: at most 446,000 objects, in 5 ms, or 36 ms with 4 GiB of memory. */
  private grow(to: IndexShape): void {
    const { words, bytes, shape: from } = this
    // On every CPU, the load orders the following writes after this store.
    Atomics.store(words, headerWord.growing, to.level + 1)
    Atomics.load(words, headerWord.growing)
    const unflushed = new UnflushedSlots(words, to.word, to.slots)
    unflushed.continueRoundOf(this.unflushed)
    for (let slot = 0; slot < from.slots; slot++) {
      const unit = this.unit(slot)
      if (unit === 0) continue
      const hash = this.hash(slot)
      let place = homeOf(hash, to.scale)
      while (words[to.word + place * 2 + 1] !== 0) place++
      assert(place < to.slots - 1, 'a larger index has room for what was in a smaller one')
      words[to.word + place * 2] = hash
      words[to.word + place * 2 + 1] = unit
      bytes[to.usesByte + place] = this.uses(slot)
      unflushed.copyFrom(this.unflushed, slot, place)
    }
    // From here on, a reader that finds nothing searches again.
    Atomics.store(words, headerWord.moveCount, (words[headerWord.moveCount] as number) | 1)
    Atomics.store(words, headerWord.level, to.level)
    this.endMoves()
    this.unflushed = unflushed
    this.shape = to
    this.next = this.nextShape()
    this.ready = 0
    // A reader that sees a cleared slot sees the new level as well.
    Atomics.load(words, headerWord.moveCount)
    words.fill(0, from.word, from.word + from.slots * 2)
    Atomics.store(words, headerWord.growing, 0)
  }

  /** Clears the unused index area on adoption, in case the previous incarnation died during index growth. */
  clearUnusedArea(): void {
    const { words, geometry, shape } = this
    const growing = words[headerWord.growing] as number
    if (growing === 0) return
    const isGrown = growing === shape.level + 1
    const other = shapeOf(geometry, isGrown ? shape.level + 1 : shape.level - 1)
    words.fill(0, other.word, other.word + other.slots * 2)
    Atomics.store(words, headerWord.growing, 0)
  }

  /** Fills an empty slot. The hash is written first, so a reader that sees the unit also sees the hash. */
  fill(slot: number, hash: number, unit: number): void {
    const at = this.shape.word + slot * 2
    this.words[at] = hash
    this.bytes[this.shape.usesByte + slot] = 0
    Atomics.store(this.words, at + 1, unit)
  }

  /** Points a slot to another entry with the same key. */
  setUnit(slot: number, unit: number): void {
    Atomics.store(this.words, this.shape.word + slot * 2 + 1, unit)
  }

  remove(slot: number): void {
    const { words, bytes, unflushed } = this
    const { word: first, usesByte } = this.shape
    let hole = slot
    let unit = words[first + slot * 2 + 3] as number
    if (unit !== 0) {
      Atomics.store(words, headerWord.moveCount, (words[headerWord.moveCount] as number) | 1)
      for (let next = slot + 1; unit !== 0; unit = words[first + ++next * 2 + 1] as number) {
        const hash = words[first + next * 2] as number
        if (this.home(hash) > hole) continue
        // Atomic, so that a reader that sees it also sees the odd `moveCount`.
        Atomics.store(words, first + hole * 2, hash)
        bytes[usesByte + hole] = bytes[usesByte + next] as number
        unflushed.move(next, hole)
        Atomics.store(words, first + hole * 2 + 1, unit)
        hole = next
      }
    }
    Atomics.store(words, first + hole * 2 + 1, 0)
    unflushed.remove(hole)
    this.endMoves()
  }

  /** Makes `moveCount` even. */
  endMoves(): void {
    const moves = this.words[headerWord.moveCount] as number
    if ((moves & 1) === 1) Atomics.store(this.words, headerWord.moveCount, (moves + 1) | 0)
  }

  /**
   * Reads the units and hashes of the occupied slots among the next `units.length`, in the order of `walk`.
   * Returns the `walk` cursor, and stores the number of slots read in `slotsRead`.
   */
  readSlots(cursor: number, units: Int32Array, hashes: Int32Array): number {
    const { words } = this
    const first = this.shape.word
    const from = this.slotAt(cursor)
    const end = Math.max(0, from - units.length)
    let count = 0
    for (let slot = from - 1; slot >= end; slot--) {
      const unit = words[first + slot * 2 + 1] as number
      if (unit === 0) continue
      units[count] = unit
      hashes[count++] = words[first + slot * 2] as number
    }
    this.slotsRead = count
    return this.cursorAt(end)
  }

  /**
   * Returns the slot just above the next one that a walk visits. Walks go downwards, because a removal only
   * moves slots down.
   */
  private slotAt(cursor: number): number {
    const begun = this.level * cursorsPerLevel
    // If the index has grown, the walk restarts.
    return this.slots - (cursor > begun && cursor < begun + cursorsPerLevel ? cursor - begun : 0)
  }

  /** The inverse of `slotAt`. Returns 0 at the end of a walk. */
  private cursorAt(slot: number): number {
    return slot === 0 ? 0 : this.level * cursorsPerLevel + this.slots - slot
  }

  /** Visits the occupied slots, a limited range at a time. Returns the next cursor, or 0 at the end. */
  walk(cursor: number, placesMax: number, visit: (slot: number, unit: number) => void): number {
    let slot = this.slotAt(cursor)
    for (const end = Math.max(0, slot - placesMax); slot > end;) {
      const unit = this.unit(--slot)
      if (unit !== 0) visit(slot, unit)
    }
    return this.cursorAt(slot)
  }

  /** Returns the `walk` cursor after skipping the given number of slots, or 0 at the end. */
  skip(cursor: number, places: number): number {
    return this.cursorAt(Math.max(0, this.slotAt(cursor) - places))
  }

  uses(slot: number): number {
    return this.bytes[this.shape.usesByte + slot] as number
  }

  setUses(slot: number, uses: number): void {
    this.bytes[this.shape.usesByte + slot] = uses
  }

  countUse(slot: number): void {
    const at = this.shape.usesByte + slot
    const uses = this.bytes[at] as number
    if (uses < usesMax) this.bytes[at] = uses + 1
  }
}
