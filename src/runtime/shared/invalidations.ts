// Cache invalidations, shared by all threads. Each invalidation takes the next number from a single counter,
// and writes it to the slots of the tags that it covers. A cache entry stores the counter's value from when
// its load started, and is invalid once any of its tags' slots holds a higher number. An invalidation
// therefore costs one number however many entries it covers, and also applies to loads in flight.
//
// Invariant: the numbers in slots only increase. Names that share a slot are invalidated together, so too
// much may be invalidated, but never too little.
//
// Invariant: the counter is at least the number of every entry on disk, whatever the wall clock does. It is a
// time in microseconds, which starts above all stored timestamps, and no write has a timestamp below it.

import { float64At } from '../../base/bytes.js'
import { createSharedMemory, loadWord, takeOverMemory } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'
import { hashKey } from '../../core/ring/hash.js'
import type { Timestamp } from '../../core/versions/object.js'
import { clockTimestamp, timestampMillis } from '../../core/versions/timestamp.js'

export type How = 'stale' | 'gone'

/** The slots for whole caches, separate from the far more often invalidated tag slots. */
export const wholeSlots = 4_096
export const tagSlots = 65_536
/** The slots for keys whose deletion the store could not confirm. There are few such keys, if any. */
const keySlots = 4_096
const commonSlots = wholeSlots + tagSlots + keySlots
/** The slots for namespaces form this many banks of `wholeSlots` each. */
const namespaceBanks = 16
export const namespaceSlots = namespaceBanks * wholeSlots
const slotsAll = commonSlots + namespaceSlots
/** The index of the process's name. */
const processAt = 1
/** The index of a flag that is nonzero once any key slot has been raised. */
const keysRaisedAt = 2
/**
 * Layout, in doubles: the counter, the process's name, and then for each slot its latest number, its latest
 * 'gone' number, and the time of its latest invalidation.
 */
const changedAt = 8
/** A slot that no release ever invalidates: its latest number is the unused double before the first slot. */
export const inertSlot = -1
const goneAt = changedAt + slotsAll
const timesAt = goneAt + slotsAll
const doublesAll = timesAt + slotsAll
/**
 * After the doubles come 32-bit change counters: one for all slots, and one per group of slots. They are
 * incremented after the change.
 */
const groupSlots = 1024
const groups = Math.ceil(slotsAll / groupSlots)

/** The seed is fixed, because cache entries on disk refer to their slots. */
const seed = [0x6361_6368, 0x6574_6167] as const

export function createInvalidations(): SharedArrayBuffer {
  const bytes = doublesAll * 8 + (1 + groups) * 4
  return takeOverMemory('invalidations', bytes) ?? createSharedMemory('invalidations', bytes)
}

/** Returns the slot of a cache. `name` has one byte per character. */
export function wholeSlot(name: string): number {
  return hashKey(seed, name) % wholeSlots
}

/** Returns a tag's slot. `name` combines the names of the cache and the tag. */
export function tagSlot(name: string): number {
  return wholeSlots + (hashKey(seed, name) % tagSlots)
}

/** Returns a key's slot. `name` combines the cache's name and the key. */
export function keySlot(name: string): number {
  return wholeSlots + tagSlots + (hashKey(seed, name) % keySlots)
}

/** Returns a namespace's slot. `name` combines the cache's name and the namespace's key prefix. */
export function namespaceSlot(name: string): number {
  return commonSlots + (hashKey(seed, name) % namespaceSlots)
}

/** Returns a slot beyond the table, in which an entry stores 28 bits of its own. It is never invalidated. */
export function markerSlot(bits: number): number {
  return (1 << 28) | bits
}

/** Folds a namespace's slot onto the slots of whole caches, as in its stored forms. Other slots stay. */
export function foldedSlot(slot: number): number {
  return slot < commonSlots ? slot : (slot - commonSlots) % wholeSlots
}

/** Returns the bank of a namespace's slot, counted from 1, or 0 for any other slot. */
function bankOf(slot: number): number {
  return slot < commonSlots ? 0 : 1 + Math.floor((slot - commonSlots) / wholeSlots)
}

function slotInBank(folded: number, bank: number): number {
  const isNamespace = folded < wholeSlots && bank >= 1 && bank <= namespaceBanks
  return isNamespace ? commonSlots + (bank - 1) * wholeSlots + folded : folded
}

/** Names a slot on disk. Its bank is the count of leading zeros before its folded slot. */
export function slotToText(slot: number): string {
  return '0'.repeat(bankOf(slot)) + foldedSlot(slot)
}

export function slotFromText(text: string): number {
  const folded = Number(text)
  return slotInBank(folded, text.length - String(folded).length)
}

/**
 * Names the slots of one invalidation for other hosts. A namespace is sent as its folded slot, followed by
 * its bank as a tag's slot. No other invalidation consists of such a pair.
 */
export function slotsToLog(slots: readonly number[]): readonly number[] {
  return slots.flatMap((slot) => (slot < commonSlots ? slot : [foldedSlot(slot), wholeSlots + bankOf(slot)]))
}

export function slotsFromLog(logged: readonly number[]): readonly number[] {
  const [first = 0, second = 0] = logged
  const slot = slotInBank(first, second - wholeSlots)
  return logged.length === 2 && slot !== first ? [slot] : logged
}

/** Whether the value is a slot that all releases know. */
export function isSlot(slot: unknown): slot is number {
  return typeof slot === 'number' && Number.isInteger(slot) && slot >= 0 && slot < commonSlots
}

/** Reinterprets a double's bits as an integer. Positive doubles sort in the same order as these integers. */
const double = new Float64Array(1)
const bits = new BigInt64Array(double.buffer)

export class Invalidations {
  private readonly doubles: Float64Array
  private readonly integers: BigInt64Array
  private readonly changes: Int32Array

  constructor(memory: SharedArrayBuffer) {
    this.doubles = new Float64Array(memory, 0, doublesAll)
    this.integers = new BigInt64Array(memory, 0, doublesAll)
    this.changes = new Int32Array(memory, doublesAll * 8, 1 + groups)
  }

  /**
   * Returns the name that identifies this process among those that share a tier. It comes from the 8 random
   * bytes of the first thread to call this.
   */
  processOf(drawn: Buffer): string {
    const value = drawn.readBigInt64LE()
    const known = Atomics.compareExchange(this.integers, processAt, 0n, value)
    return BigInt.asUintN(64, known === 0n ? value : known).toString(16)
  }

  /** The number of the latest invalidation. A load reads it before it starts. */
  get last(): number {
    return Number(Atomics.load(this.integers, 0))
  }

  /** The counter as a timestamp, which every write must exceed. */
  get stamp(): Timestamp {
    return clockTimestamp(this.last / 1_000)
  }

  /** Ensures that later numbers exceed those of all entries that were written up to this timestamp. */
  startAfter(stamp: Timestamp): void {
    this.startAbove((timestampMillis(stamp) + 1) * 1_000)
  }

  /** Ensures that later numbers exceed this one. */
  startAbove(number: number): void {
    for (;;) {
      const known = Atomics.load(this.integers, 0)
      if (Number(known) >= number) return
      Atomics.compareExchange(this.integers, 0, known, BigInt(number))
    }
  }

  /** The change counter. While it stays the same, no slot has changed. */
  get changed(): number {
    return loadWord(this.changes, 0)
  }

  /** Returns the slot to raise in order to clear the cache or namespace that has this slot. */
  slotToClear(slot: number): number {
    return slot
  }

  /** Invalidates all cache entries and in-flight loads in these slots. Returns this invalidation's number. */
  raise(slots: readonly number[], how: How, wall: Millis): number {
    const number = Number(Atomics.add(this.integers, 0, 1n)) + 1
    for (const slot of slots) this.set(slot, number, how, wall)
    return number
  }

  /** Writes the slot's latest number last, so that a reader who sees it also sees the other fields. */
  set(slot: number, number: number, how: How, wall: Millis): void {
    this.raiseDouble(timesAt + slot, wall)
    if (how === 'gone') this.raiseDouble(goneAt + slot, number)
    this.raiseDouble(changedAt + slot, number)
    this.countChange(slot)
  }

  private countChange(slot: number): void {
    Atomics.add(this.changes, 1 + Math.floor(slot / groupSlots), 1)
    Atomics.add(this.changes, 0, 1)
  }

  private raiseDouble(at: number, value: number): void {
    const { integers } = this
    double[0] = value
    const wanted = bits[0] as bigint
    for (;;) {
      const known = Atomics.load(integers, at)
      if (known >= wanted || Atomics.compareExchange(integers, at, known, wanted) === known) return
    }
  }

  /** Invalidates a key's slot (`keySlot`). client/cache/store/key-fences.ts explains `how`. */
  raiseKey(slot: number, wall: Millis, how: How = 'gone'): void {
    // The flag comes first, or a thread could decode the entry again after the change, and keep it.
    Atomics.store(this.integers, keysRaisedAt, 1n)
    this.raise([slot], how, wall)
  }

  /** If false, no key slot was ever raised, so none needs to be checked. */
  get hasKeys(): boolean {
    return this.doubles[keysRaisedAt] !== 0
  }

  /** True if a cache entry with this slot and number was invalidated. An aligned double is never torn. */
  isVoid(slot: number, number: number): boolean {
    return slot < slotsAll && (this.doubles[changedAt + slot] as number) > number
  }

  /** For an invalidated cache entry, returns true if it is gone and false if it is only stale. */
  isGone(slot: number, number: number): boolean {
    return (this.doubles[goneAt + slot] as number) > number
  }

  /** Encodes all of a slot's numbers for storage on disk. `asGone` treats stale entries as gone. */
  row(slot: number, asGone = false): Buffer {
    const { doubles } = this
    const row = Buffer.alloc(24)
    for (const [index, at] of [timesAt, asGone ? changedAt : goneAt, changedAt].entries())
      row.writeDoubleLE(doubles[at + slot] as number, index * 8)
    return row
  }

  /** Restores a slot's numbers from their stored form. */
  restore(slot: number, row: Uint8Array): void {
    if (!(slot < slotsAll) || row.length !== 24) return
    for (const [index, at] of [timesAt, goneAt, changedAt].entries())
      this.raiseDouble(at + slot, float64At(row, index * 8))
    this.countChange(slot)
    if (slot >= wholeSlots + tagSlots && slot < commonSlots) Atomics.store(this.integers, keysRaisedAt, 1n)
    this.startAbove(float64At(row, 16))
  }

  /** When the slot was last invalidated. */
  timeOf(slot: number): Millis {
    return this.doubles[timesAt + slot] as number
  }

  /** Calls back with each slot that has changed since the last call with the same `known`. */
  changedSince(known: KnownInvalidations, changed: (slot: number) => void): void {
    const { changes, doubles } = this
    if (Atomics.load(changes, 0) === known.changes[0]) return
    known.changes[0] = Atomics.load(changes, 0)
    for (let group = 0; group < groups; group++) {
      const count = Atomics.load(changes, 1 + group)
      if (count === known.changes[1 + group]) continue
      known.changes[1 + group] = count
      for (let slot = group * groupSlots; slot < Math.min(slotsAll, (group + 1) * groupSlots); slot++) {
        // Both numbers only increase, so their sum does too.
        const sum = (doubles[changedAt + slot] as number) + (doubles[goneAt + slot] as number)
        if (sum === known.sums[slot]) continue
        known.sums[slot] = sum
        changed(slot)
      }
    }
  }
}

/** The state of the invalidations that was last sent to a process with a copy of them. */
export class KnownInvalidations {
  readonly changes = new Int32Array(1 + groups)
  readonly sums = new Float64Array(slotsAll)
}
