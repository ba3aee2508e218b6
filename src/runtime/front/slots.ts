// The index of the cache front. Each slot has a chain of records, newest first. Nothing here is locked, so a
// thread may die or stop at any instruction. A reader may see garbage, and validates it by the version.
//
// Invariants: a slot changes only by a compare-and-swap that increments its version. A linked record does not
// change. Only the key's primary unlinks a record, after storing it.

import { setBytes } from '../../base/bytes.js'
import type { Key, Millis, NodeId } from '../../base/units.js'
import type { KeyWords } from '../../core/ring/key-words.js'
import { preferenceList } from '../../core/ring/preference.js'
import type { Ring } from '../../core/ring/ring.js'
import { type FrontMemory, recordWord, unitBytes, valueByte } from './memory.js'

export const chainMax = 255
const triesMax = 8
const usesMax = 3
const noEpoch = -1

/** The newest record of a key in a slot. */
export interface FrontRecord {
  readonly key: Key
  readonly hash: number
  readonly epoch: number
  /** Undefined for a delete. It is a view, which is valid while the record is linked. */
  readonly value: Uint8Array | undefined
  readonly expires: Millis
}

export class FrontSlots {
  /** The value that `find` has copied, and the version of its slot. They are valid until the next call. */
  found = Buffer.allocUnsafeSlow(1024)
  foundLength = 0
  foundExpires: Millis = 0
  foundVersion = 0
  private readonly slotsPerHash: number

  constructor(readonly memory: FrontMemory) {
    this.slotsPerHash = memory.shape.slots / 2 ** 32
  }

  /** Returns the offset of the hash's slot. */
  slotOf(hash: number): number {
    return this.memory.slotsWord + (((hash >>> 0) * this.slotsPerHash) | 0) * 2
  }

  versionOf(slot: number): number {
    return this.memory.peek(slot + 1)
  }

  /** Whether everything that was read of a chain since `version` is intact. */
  private isUnchanged(slot: number, version: number): boolean {
    this.memory.fence()
    return this.memory.load(slot + 1) === version
  }

  /** Looks for the key's newest record, and copies its value. Undefined proves nothing. */
  find(key: KeyWords, epoch: number): 'none' | 'value' | 'deleted' | undefined {
    const { memory } = this
    const slot = this.slotOf(key.hash)
    if (memory.peek(slot) === 0) return 'none'
    for (let tries = 0; tries < triesMax; tries++) {
      const version = memory.load(slot + 1)
      const at = this.search(memory.load(slot), key.hash | 0, key)
      const result = at < 0 ? 'none' : this.copy(at, key.length, epoch)
      this.foundVersion = version
      if (this.isUnchanged(slot, version)) return result
    }
    return undefined
  }

  /** False if no key with this hash has a record in the slot. */
  mayHave(slot: number, hash: number): boolean {
    return this.memory.peek(slot) !== 0 && this.mayBeInChain(slot, hash)
  }

  private mayBeInChain(slot: number, hash: number): boolean {
    const version = this.memory.load(slot + 1)
    return this.search(this.memory.load(slot), hash | 0) >= 0 || !this.isUnchanged(slot, version)
  }

  /** Returns the offset of the newest matching record, or -1. */
  private search(chain: number, hash: number, key?: KeyWords): number {
    const { memory } = this
    const { words } = memory
    let at = memory.recordAt(chain >>> 8)
    for (let left = chain & chainMax; left > 0; left--) {
      if (words[at + recordWord.hash] === hash && (key === undefined || this.hasKey(at, key))) return at
      at = memory.recordAt(words[at + recordWord.previous] as number)
    }
    return -1
  }

  private hasKey(at: number, { words: wanted, length }: KeyWords): boolean {
    const { words } = this.memory
    if (words[at + recordWord.keyLength] !== length) return false
    for (let i = 0; i <= length >>> 2; i++) if (words[at + recordWord.key + i] !== wanted[i]) return false
    return true
  }

  private copy(at: number, keyLength: number, epoch: number): 'value' | 'deleted' | undefined {
    const { memory } = this
    const length = memory.words[at + recordWord.valueLength] as number
    if (length < 0 || memory.words[at + recordWord.epoch] !== epoch) return 'deleted'
    if (!this.isInBounds(at, keyLength, length)) return undefined
    if (length > this.found.length) this.found = Buffer.allocUnsafeSlow(2 * length)
    setBytes(this.found, memory.bytesAt(at * 4 + valueByte(keyLength), length), 0)
    this.foundLength = length
    this.foundExpires = this.expiryAt(at)
    return 'value'
  }

  private isInBounds(at: number, keyLength: number, valueLength: number): boolean {
    const { words, shape } = this.memory
    const bytes = valueByte(keyLength) + Math.max(0, valueLength)
    const isPlausible = keyLength > 0 && keyLength < bytes && bytes <= shape.logUnits * unitBytes
    return isPlausible && at * 4 + bytes <= words.length * 4
  }

  private expiryAt(at: number): Millis {
    const { words } = this.memory
    const high = words[at + recordWord.expiresHigh] as number
    return high * 2 ** 32 + ((words[at + recordWord.expiresLow] as number) >>> 0)
  }

  /**
   * Links a record, and returns the new length of the chain. That happens only if the slot has not changed
   * since `mayLink` returned true, however long the thread is stopped in between.
   */
  link(
    slot: number,
    address: number,
    mayLink: () => boolean,
    lengthMax = chainMax,
  ): number | 'full' | 'declined' {
    const { memory } = this
    for (;;) {
      const version = memory.load(slot + 1)
      const chain = memory.load(slot)
      const length = (chain & chainMax) + 1
      if (length > lengthMax) return 'full'
      if (!mayLink()) return 'declined'
      memory.words[memory.recordAt(address) + recordWord.previous] = chain >>> 8
      if (memory.swapSlot(slot, chain, version, (address << 8) | length)) return length
    }
  }

  /** The caller must have locked the record's log. A false result is then final. */
  mayBeLinked(address: number): boolean {
    const { memory } = this
    const { words } = memory
    const slot = this.slotOf(words[memory.recordAt(address) + recordWord.hash] as number)
    if (memory.peek(slot) === 0) return false
    const version = memory.load(slot + 1)
    const chain = memory.load(slot)
    let next = chain >>> 8
    for (let left = chain & chainMax; left > 0; left--) {
      if (next === address) return true
      next = words[memory.recordAt(next) + recordWord.previous] as number
    }
    return !this.isUnchanged(slot, version)
  }

  /** Makes every write that is about to be linked into this slot check its conditions again. */
  touch(slot: number): void {
    this.unlink(slot, 0)
  }

  /** Drops the oldest records of a chain. Newer ones may have been linked since it was read. */
  unlink(slot: number, count: number): void {
    const { memory } = this
    for (;;) {
      const version = memory.load(slot + 1)
      const chain = memory.load(slot)
      if (memory.swapSlot(slot, chain, version, (chain & chainMax) === count ? 0 : chain - count)) return
    }
  }

  /** Returns the newest record of each key. Any thread but the slot's primary may receive garbage. */
  recordsOf(chain: number): FrontRecord[] {
    const { memory } = this
    const { words } = memory
    const records: FrontRecord[] = []
    let at = memory.recordAt(chain >>> 8)
    for (let left = chain & chainMax; left > 0; left--) {
      const keyLength = words[at + recordWord.keyLength] as number
      const length = words[at + recordWord.valueLength] as number
      if (!this.isInBounds(at, keyLength, length)) break
      const key = memory.textAt((at + recordWord.key) * 4, keyLength) as Key
      if (records.length === 0 || !records.some((newer) => newer.key === key))
        records.push({
          key,
          hash: (words[at + recordWord.hash] as number) >>> 0,
          epoch: words[at + recordWord.epoch] as number,
          value: length < 0 ? undefined : memory.bytesAt(at * 4 + valueByte(keyLength), length),
          expires: this.expiryAt(at),
        })
      at = memory.recordAt(words[at + recordWord.previous] as number)
    }
    return records
  }

  /** Returns the node's slots that have records. It finds all that were linked before the last `load`. */
  occupiedSlots(ring: Ring, node: NodeId): number[] {
    const { words, slotsWord, shape } = this.memory
    const length = (shape.slots / shape.partitions) * 2
    const occupied: number[] = []
    for (let partition = 0; partition < shape.partitions; partition++)
      if (preferenceList(ring, partition)[0] === node)
        collectOccupied(words, slotsWord + partition * length, length, occupied)
    return occupied
  }

  /** Makes the slot's records count as deletes. No thread may be draining. */
  voidRecords(slot: number): void {
    const { memory } = this
    const chain = memory.load(slot)
    let at = memory.recordAt(chain >>> 8)
    for (let left = chain & chainMax; left > 0; left--) {
      memory.store(at + recordWord.epoch, noEpoch)
      at = memory.recordAt(memory.words[at + recordWord.previous] as number)
    }
  }

  countUse(slot: number): void {
    const { uses, slotsWord } = this.memory
    const index = (slot - slotsWord) >>> 1
    if ((uses[index] as number) < usesMax) uses[index]!++
  }

  takeUses(slot: number): number {
    const { uses, slotsWord } = this.memory
    const index = (slot - slotsWord) >>> 1
    const count = uses[index] as number
    uses[index] = 0
    return count
  }
}

/** This loop is a function of its own, so that V8 optimizes it early and cheaply. */
function collectOccupied(words: Int32Array, first: number, length: number, occupied: number[]): void {
  for (let slot = first; slot < first + length; slot += 2) if (words[slot] !== 0) occupied.push(slot)
}
