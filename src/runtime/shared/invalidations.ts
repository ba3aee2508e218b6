// What caches have invalidated, for all threads. Every invalidation takes the next number of one counter and writes it into the slots of
// the tags that it covers. An entry keeps the number that was the last when its load began: it is void when a slot of one of its tags
// has a greater one. So an invalidation costs one number, however many entries it covers, and also reaches loads that are under way.
//
// Invariant: numbers in slots only grow. Names that share a slot are invalidated together: too much, never too little.

import { float64At } from '../../base/bytes.js'
import { createSharedMemory, loadWord, takeOverMemory } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'
import { hashKey } from '../../core/ring/hash.js'

export type How = 'stale' | 'gone'

/** Slots of whole caches and namespaces, apart from those of tags, which are invalidated far more often. */
const wholeSlots = 4_096
const tagSlots = 65_536
/** Of keys whose deletion the store could not confirm: few, if any. */
const keySlots = 4_096
const slotsAll = wholeSlots + tagSlots + keySlots
/** The name of the process. */
const processAt = 1
/** Not 0: a slot of keys was raised. */
const keysRaisedAt = 2
/** Doubles: the counter, the name of the process, then for each slot the last number, the last that means 'gone', and the time of the last. */
const changedAt = 8
const goneAt = changedAt + slotsAll
const timesAt = goneAt + slotsAll
const doublesAll = timesAt + slotsAll
/** Behind the doubles, as 32 bits each: the number of changes of all slots, and of each group of slots. They grow after the change. */
const groupSlots = 1024
const groups = Math.ceil(slotsAll / groupSlots)

/** Fixed, since entries on disk name their slots. */
const seed = [0x6361_6368, 0x6574_6167] as const

export function createInvalidations(): SharedArrayBuffer {
  const bytes = doublesAll * 8 + (1 + groups) * 4
  return takeOverMemory('invalidations', bytes) ?? createSharedMemory('invalidations', bytes)
}

/** The slot of a cache or a namespace. `name` has one byte a character. */
export function wholeSlot(name: string): number {
  return hashKey(seed, name) % wholeSlots
}

/** The slot of a tag, by the name of its cache and its own. */
export function tagSlot(name: string): number {
  return wholeSlots + (hashKey(seed, name) % tagSlots)
}

/** The slot of a key, by the name of its cache and the key. */
export function keySlot(name: string): number {
  return wholeSlots + tagSlots + (hashKey(seed, name) % keySlots)
}

/** Turns a double into the integer of the same bits. Positive doubles are in the same order as these integers. */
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

  /** Names this process among those that share a tier: by the 8 bytes that its first thread has drawn. */
  processOf(drawn: Buffer): string {
    const value = drawn.readBigInt64LE()
    const known = Atomics.compareExchange(this.integers, processAt, 0n, value)
    return BigInt.asUintN(64, known === 0n ? value : known).toString(16)
  }

  /** The number of the last invalidation. A load takes it before it begins. */
  get last(): number {
    return Number(Atomics.load(this.integers, 0))
  }

  /** Later numbers are greater than this one. A new process begins above those that entries on disk have. */
  startAbove(number: number): void {
    for (;;) {
      const known = Atomics.load(this.integers, 0)
      if (Number(known) >= number) return
      Atomics.compareExchange(this.integers, 0, known, BigInt(number))
    }
  }

  /** While it is the same, no slot has changed. */
  get changed(): number {
    return loadWord(this.changes, 0)
  }

  /** Invalidates all entries of these slots that are loaded or being loaded, and returns the number of this invalidation. */
  raise(slots: readonly number[], how: How, wall: Millis): number {
    const number = Number(Atomics.add(this.integers, 0, 1n)) + 1
    for (const slot of slots) this.set(slot, number, how, wall)
    return number
  }

  /** The greatest number of a slot goes last: a reader that sees it sees the rest. */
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

  /** The same for a key (`keySlot`). */
  raiseKey(slot: number, wall: Millis): void {
    this.raise([slot], 'gone', wall)
    Atomics.store(this.integers, keysRaisedAt, 1n)
  }

  /** False: no slot of a key was ever raised, and none need be looked at. */
  get hasKeys(): boolean {
    return this.doubles[keysRaisedAt] !== 0
  }

  /** Whether entries of this slot with such a number are void. An aligned double is never torn. */
  isVoid(slot: number, number: number): boolean {
    return (this.doubles[changedAt + slot] as number) > number
  }

  /** Of a void entry: whether it is gone, or only stale. */
  isGone(slot: number, number: number): boolean {
    return (this.doubles[goneAt + slot] as number) > number
  }

  /** All numbers of a slot, for the disk. */
  row(slot: number): Buffer {
    const { doubles } = this
    const row = Buffer.alloc(24)
    for (const [index, at] of [timesAt, goneAt, changedAt].entries())
      row.writeDoubleLE(doubles[at + slot] as number, index * 8)
    return row
  }

  /** Takes numbers from the disk. */
  restore(slot: number, row: Uint8Array): void {
    if (!(slot < slotsAll) || row.length !== 24) return
    for (const [index, at] of [timesAt, goneAt, changedAt].entries())
      this.raiseDouble(at + slot, float64At(row, index * 8))
    this.countChange(slot)
    if (slot >= wholeSlots + tagSlots) Atomics.store(this.integers, keysRaisedAt, 1n)
    this.startAbove(float64At(row, 16))
  }

  /** When the slot was invalidated last. */
  timeOf(slot: number): Millis {
    return this.doubles[timesAt + slot] as number
  }

  /** Calls back with each slot that has changed since `known` was passed the last time. */
  changedSince(known: KnownInvalidations, changed: (slot: number) => void): void {
    const { changes, doubles } = this
    if (Atomics.load(changes, 0) === known.changes[0]) return
    known.changes[0] = Atomics.load(changes, 0)
    for (let group = 0; group < groups; group++) {
      const count = Atomics.load(changes, 1 + group)
      if (count === known.changes[1 + group]) continue
      known.changes[1 + group] = count
      for (let slot = group * groupSlots; slot < Math.min(slotsAll, (group + 1) * groupSlots); slot++) {
        // Both only grow, so their sum does too.
        const sum = (doubles[changedAt + slot] as number) + (doubles[goneAt + slot] as number)
        if (sum === known.sums[slot]) continue
        known.sums[slot] = sum
        changed(slot)
      }
    }
  }
}

/** What a process knows that has a copy of the invalidations. */
export class KnownInvalidations {
  readonly changes = new Int32Array(1 + groups)
  readonly sums = new Float64Array(slotsAll)
}
