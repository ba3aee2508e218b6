// The memory of the ledger, which all client threads share: a hash table with one locked record per key, and
// a pool of entries for the writes. The operating system provides its pages only as they are used.
//
// A key is identified by a 64-bit hash. Its name stays with the thread that created its record.
//
// Invariant: all threads track the same keys, and a key is either tracked from its first use or never.

import { RingspunError } from '../../../base/errors.js'
import { collectSharedMemorySoon, createSharedMemory } from '../../../base/system/shared-memory.js'
import { blockUntilWoken } from '../../../base/system/waking.js'

/** The 32-bit fields of a key's record. ledger.ts explains those that the table itself does not use. */
export const keyWord = {
  lock: 0,
  hash: 1,
  otherHash: 2,
  newest: 3,
  untilPrune: 4,
  flags: 5,
  readers: 6,
} as const
/** The 64-bit fields, which follow the 32-bit fields. `readers` has two words. */
export const keyTime = {
  floor: 4,
  epochFloor: 5,
  missBegan: 6,
  missEnded: 7,
  removedAt: 8,
  hitBegan: 9,
} as const
const keyCells = 10

/** The fields of a write's entry. */
export const writeWord = { older: 0, fingerprint: 1 } as const
export const writeTime = { ended: 1, goneFrom: 2 } as const
const writeCells = 3
const writesPerKey = 6

/** Records and entries are addressed by their offset in 8-byte cells. No record or entry is at offset 0. */
export const none = 0
const header = { lock: 0, keys: 1, cells: 2 } as const
const headerCells = 8

const keysMaxDefault = 2 ** 20
const nearProbes = 3
const spinsMax = 200
const lockPauseMs = 0.05
const lockTriesMax = 1_000_000

export interface LedgerMemory {
  readonly buffer: SharedArrayBuffer
  /** A power of two. */
  readonly keysMax: number
  /** The fraction of the keys that is tracked. */
  readonly share: number
  /** The first probes stay within this many slots, so that a small set of keys fits into the CPU's caches. */
  readonly nearSlots: number
}

/** `keys` is the expected number of keys. If they do not all fit, a pseudorandom sample is tracked. */
export function createLedgerMemory(keys: number, keysMax: number = keysMaxDefault): LedgerMemory {
  const cells = headerCells + keysMax * (1 + keyCells + writesPerKey * writeCells)
  const share = keys <= keysMax ? 1 : (0.9 * keysMax) / keys
  const expected = Math.min(keys, keysMax)
  const nearSlots = 2 ** Math.ceil(Math.log2(2 * expected))
  // A search creates one ledger after another, and V8 does not count their memory.
  collectSharedMemorySoon(expected * (keyCells + 2 * writeCells) * 8)
  return { buffer: createSharedMemory('acknowledged writes', cells * 8), keysMax, share, nearSlots }
}

export class KeyTable {
  readonly words: Int32Array
  readonly times: Float64Array
  /** The keys whose records this thread created. */
  readonly ownKeys: string[] = []
  /** The hash of the key that was last passed to `find`. */
  hash = 0
  /** This thread's list of unused entries. */
  private free = none

  constructor(
    private readonly memory: LedgerMemory,
    private readonly isShared: boolean,
  ) {
    const { buffer } = memory
    this.words = new Int32Array(buffer, 0, buffer.byteLength / 4)
    this.times = new Float64Array(buffer, 0, buffer.byteLength / 8)
  }

  /** Returns the key's record, which is created on first use, or `none` if the key is not tracked. */
  find(key: string): number {
    let hash = 0x811c9dc5 | 0
    let other = key.length
    for (let at = 0; at < key.length; at++) {
      const code = key.charCodeAt(at)
      hash = Math.imul(hash ^ code, 0x01000193)
      other = Math.imul((other ^ (other >>> 15)) + code, 0x2c1b3c6d)
    }
    this.hash = hash
    const { words } = this
    const { keysMax, share, nearSlots } = this.memory
    if (other >>> 8 >= share * 2 ** 24) return none
    for (let probe = hash ^ (hash >>> 15), tries = 0; ; probe = (probe + (other | 1)) | 0, tries++) {
      const slots = tries < nearProbes ? nearSlots : 2 * keysMax
      const slot = 2 * headerCells + (probe & (slots - 1))
      let record = this.isShared ? Atomics.load(words, slot) : (words[slot] as number)
      if (record === none) record = this.fill(slot, key, other)
      if (record === none) return none
      if (words[2 * record + keyWord.hash] === hash && words[2 * record + keyWord.otherHash] === other)
        return record
    }
  }

  /** Returns an uninitialized entry, or `none` if the memory is exhausted. */
  newWrite(): number {
    const write = this.free
    if (write === none) return this.allocate(writeCells)
    this.free = this.words[2 * write + writeWord.older] as number
    return write
  }

  freeWrite(write: number): void {
    this.words[2 * write + writeWord.older] = this.free
    this.free = write
  }

  lock(record: number): void {
    if (this.isShared) this.acquire(2 * record + keyWord.lock)
  }

  unlock(record: number): void {
    if (this.isShared) Atomics.store(this.words, 2 * record + keyWord.lock, 0)
  }

  /** A lock is held only for nanoseconds, unless its thread is preempted or dies. */
  private acquire(at: number): void {
    for (let tries = 0; Atomics.compareExchange(this.words, at, 0, 1) !== 0; tries++) {
      if (tries > spinsMax) blockUntilWoken(this.words, at, 1, lockPauseMs)
      if (tries > lockTriesMax)
        throw new RingspunError('load-failed', 'a client thread of the load generator is unresponsive')
    }
  }

  /** Creates a record in an empty slot, unless another thread is first. Returns the slot's record. */
  private fill(slot: number, key: string, otherHash: number): number {
    const { words } = this
    this.acquire(header.lock)
    const keys = words[header.keys] as number
    const record = words[slot] === none && keys < this.memory.keysMax ? this.allocate(keyCells) : none
    if (record !== none) {
      words[header.keys] = keys + 1
      words[2 * record + keyWord.hash] = this.hash
      words[2 * record + keyWord.otherHash] = otherHash
      Atomics.store(words, slot, record)
    }
    Atomics.store(words, header.lock, 0)
    if (record !== none) this.ownKeys.push(key)
    return Atomics.load(words, slot)
  }

  private allocate(cells: number): number {
    const first = headerCells + this.memory.keysMax
    // The first test keeps the counter from overflowing after the memory is exhausted.
    if (first + Atomics.load(this.words, header.cells) > this.times.length) return none
    const at = first + Atomics.add(this.words, header.cells, cells)
    return at + cells <= this.times.length ? at : none
  }
}
