// The generation of each bucket that was ever cleared, in shared memory. A request looks at one word: while `changes` is the same, no
// bucket was cleared.
//
// Invariants: only the opener of the cluster writes. `changes` grows after the generation that it announces. So a thread that sees the new
// number sees the new generation.

import { latin1Slice, latin1Write } from '../../base/bytes.js'
import { bucketOf, generationOfPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory, loadWord } from '../../base/system/shared-memory.js'
import type { Key } from '../../base/units.js'
import { isHintKey } from '../../core/protocol/hint.js'
import type { Timestamp } from '../../core/versions/object.js'

const changesWord = 0

export function createGenerations(): SharedArrayBuffer {
  return createSharedMemory('bucket generations', bytesOfRows(limits.clearedBucketsMax))
}

/** A view for any thread. */
export class Generations {
  private readonly words: Int32Array
  private readonly rows: NameRows

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, memory.byteLength >>> 2)
    this.rows = new NameRows(memory, limits.clearedBucketsMax)
  }

  /** 0 while no bucket was ever cleared. */
  get changes(): number {
    return loadWord(this.words, changesWord)
  }

  /** 0 for a bucket that was never cleared. */
  of(bucket: string): number {
    return this.rows.numberOf(bucket)
  }

  /** All buckets that were ever cleared. */
  names(): Iterable<string> {
    return this.rows.names()
  }

  /** For how many buckets that were never cleared there is room. */
  get room(): number {
    return this.rows.room
  }

  /** For the opener alone. There is room for the bucket. From now on every request that begins uses this generation. */
  set(bucket: string, generation: number): void {
    this.rows.set(bucket, generation)
    Atomics.add(this.words, changesWord, 1)
  }
}

/** Tells the nodes which keys were cleared. */
export class ClearedKeys {
  private readonly generations: Generations
  private changes = 0
  /** The prefix that was asked for last, with its NUL, and the answer. */
  private lastPrefix = '\0'
  private wasCleared = false

  constructor(generations: Generations) {
    this.generations = generations
  }

  /** True for a key of an earlier generation of its bucket. No request reads it any more. Hints are never cleared. */
  has(key: Key): boolean {
    const { changes } = this.generations
    if (changes === 0 || isHintKey(key)) return false
    if (changes !== this.changes || !key.startsWith(this.lastPrefix)) {
      this.changes = changes
      this.lastPrefix = key.slice(0, key.indexOf('\0') + 1)
      this.wasCleared = generationOfPrefix(this.lastPrefix.slice(0, -1)) < this.generations.of(bucketOf(key))
    }
    return this.wasCleared
  }
}

// Which buckets have a home, and which of their dead objects the home may lack, in shared memory. The reaper of each node looks here
// before it forgets an object.
//
// The number of a bucket with a home is 1. `keepFrom`, a stamp, is in the header.
//
// Invariants: only the opener of the cluster writes. `keepFrom` is 0 at the start: then every dead object of these buckets stays.

/** Of 64 bits. */
const keepFromWord = 1

export function createHomes(): SharedArrayBuffer {
  return createSharedMemory('buckets with a home', bytesOfRows(limits.homedBucketsMax))
}

/** A view for any thread. */
export class Homes {
  private readonly rows: NameRows
  private readonly stamps: BigInt64Array

  constructor(memory: SharedArrayBuffer) {
    this.rows = new NameRows(memory, limits.homedBucketsMax)
    this.stamps = new BigInt64Array(memory, 0, keepFromWord + 1)
  }

  has(bucket: string): boolean {
    return this.rows.numberOf(bucket) === 1
  }

  /** All buckets with a home. */
  names(): string[] {
    return [...this.rows.names()].filter((name) => this.has(name))
  }

  /** True for a dead object, with this latest stamp, that must not be forgotten. */
  keeps(key: Key, stamp: Timestamp): boolean {
    return stamp >= Number(Atomics.load(this.stamps, keepFromWord)) && this.has(bucketOf(key))
  }

  /** For the opener alone. Dead objects with an earlier stamp may be forgotten. */
  keepFrom(stamp: Timestamp): void {
    Atomics.store(this.stamps, keepFromWord, BigInt(Math.floor(Math.min(stamp, Number.MAX_SAFE_INTEGER))))
  }

  /** For the opener alone. False: there is no room for another bucket. */
  set(bucket: string, isHomed: boolean): boolean {
    if (this.has(bucket) === isHomed) return true
    if (isHomed && this.rows.numberOf(bucket) === 0 && this.rows.room === 0) return false
    this.rows.set(bucket, isHomed ? 1 : 2)
    return true
  }
}

// The rows of both tables: names of buckets, with a number for each.
//
//   header, with the number of rows in its second word | by row: number, length of the name, name
//
// Invariants: only the opener of the cluster writes. A row is never removed or moved.

const rowsWord = 1
/** The other words of the header belong to the table that has these rows. */
const headerWords = 16
/** Number, length, and 64 characters. */
const rowWords = 18
const numberAt = 0
const lengthAt = 1
const nameAt = 2

/** Of the whole table. */
function bytesOfRows(rowsMax: number): number {
  return (headerWords + rowsMax * rowWords) * 4
}

/** A view for any thread. */
class NameRows {
  private readonly words: Int32Array
  private readonly bytes: Buffer
  private readonly rowsMax: number
  /** The row of each name that this thread has read. */
  private readonly rows = new Map<string, number>()

  constructor(memory: SharedArrayBuffer, rowsMax: number) {
    this.words = new Int32Array(memory, 0, memory.byteLength >>> 2)
    this.bytes = Buffer.from(memory, 0, memory.byteLength)
    this.rowsMax = rowsMax
  }

  /** 0 for a name without a row. */
  numberOf(name: string): number {
    this.read()
    const row = this.rows.get(name)
    return row === undefined ? 0 : Atomics.load(this.words, wordOf(row) + numberAt) >>> 0
  }

  names(): Iterable<string> {
    this.read()
    return this.rows.keys()
  }

  private read(): void {
    const count = Atomics.load(this.words, rowsWord)
    for (let row = this.rows.size; row < count; row++) {
      const word = wordOf(row)
      const start = (word + nameAt) * 4
      const length = this.words[word + lengthAt] as number
      this.rows.set(latin1Slice(this.bytes, start, start + length), row)
    }
  }

  /** For how many further names there is room. */
  get room(): number {
    this.read()
    return this.rowsMax - this.rows.size
  }

  /** For the opener alone. There is room for the name. */
  set(name: string, number: number): void {
    this.read()
    const row = this.rows.get(name) ?? this.rows.size
    const word = wordOf(row)
    Atomics.store(this.words, word + numberAt, number | 0)
    if (this.rows.has(name)) return
    latin1Write(this.bytes, name, (word + nameAt) * 4)
    this.words[word + lengthAt] = name.length
    Atomics.store(this.words, rowsWord, row + 1)
  }
}

function wordOf(row: number): number {
  return headerWords + row * rowWords
}
