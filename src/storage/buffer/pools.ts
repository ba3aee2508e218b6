// The pools of an object buffer. A bucket with a memory limit of its own has a pool: its entries lie in segments apart from all others
// (arena.ts), and only they are evicted when the bucket exceeds its limit (trim.ts). Pool 0 has the entries of all other buckets.
//
// Each pool but 0 has a row in shared memory: name of the bucket, limit and use. The node writes it, every thread reads it, and the
// node's next life takes it over. Invariant: a row with a name has its limit.

import { latin1Slice, latin1Write } from '../../base/bytes.js'
import { bucketOf } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { geometryOf, poolRowWords, poolsWord } from './layout.js'
import type { Geometry } from './levels.js'

/** Words of a row. */
const poolWord = { nameLength: 0, limitUnits: 1, liveUnits: 2, objects: 3, evictions: 4, name: 5 } as const

/**
 * An entry counts as so many units at least: the index has a place for each 132 bytes of memory, and a pool must not take more places
 * than its share.
 */
const entryUnitsMin = 16.5
/** Bytes of a pool for each of its ghosts. */
const bytesPerGhost = 448

/** What a bucket with a limit uses of one node's memory. */
export interface PoolUse {
  readonly objects: number
  /** Of keys, values and headers. */
  readonly bytes: number
  /** Objects that were evicted although they had neither expired nor been deleted. */
  readonly evictions: number
}

export class Pools {
  /** Pools in use, without pool 0. */
  size = 0
  private readonly words: Int32Array
  private readonly bytes: Buffer
  private readonly rows: number
  private readonly byName = new Map<string, number>()
  /** Live units of each queue: small and main queue of pool 0, of pool 1, and so on. Not counted for pool 0. */
  private readonly queueUnits: Int32Array
  private readonly ghosts: (Ghosts | undefined)[] = []
  /** The bucket's part of the last key that `of` was asked for. */
  private lastPrefix = '\0'
  private lastPool = 0

  constructor(words: Int32Array, bytes: Buffer, { pools }: Geometry) {
    this.words = words
    this.bytes = bytes
    this.rows = pools
    this.queueUnits = new Int32Array((pools + 1) * 2)
    for (let pool = 1; pool <= pools; pool++) {
      const name = nameAt(words, bytes, rowOf(pool))
      if (name !== '') this.byName.set(name, pool)
    }
    this.size = this.byName.size
  }

  /** Pool of a key's bucket. A hint belongs to no bucket: it must stay until its owner has it. */
  of(key: Key): number {
    if (key.startsWith(this.lastPrefix)) return this.lastPool
    const prefix = key.slice(0, key.indexOf('\0') + 1)
    if (prefix.length < 2) return 0
    this.lastPool = this.named(bucketOf(key))
    this.lastPrefix = prefix
    return this.lastPool
  }

  names(): readonly string[] {
    return [...this.byName.keys()]
  }

  /** The pool of a bucket, or 0. */
  named(name: string): number {
    return this.byName.get(name) ?? 0
  }

  /** Gives a bucket a pool, or its pool another limit. False: there are too many. */
  limit(name: string, limitBytes: number): boolean {
    const { words, bytes } = this
    let pool = this.named(name)
    const isNew = pool === 0
    for (pool ||= 1; isNew && pool <= this.rows && words[rowOf(pool)] !== 0; ) pool++
    if (pool > this.rows) return false
    const row = rowOf(pool)
    words[row + poolWord.limitUnits] = Math.floor(limitBytes / 8)
    this.ghosts[pool] = undefined
    if (!isNew) return true
    words[row + poolWord.evictions] = 0
    latin1Write(bytes, name, (row + poolWord.name) * 4)
    Atomics.store(words, row + poolWord.nameLength, name.length)
    this.byName.set(name, pool)
    this.changed()
    return true
  }

  /** The bucket has no limit any more. Its segments must then go to pool 0 (`Arena.dissolve`). */
  remove(name: string): void {
    const pool = this.named(name)
    Atomics.store(this.words, rowOf(pool) + poolWord.nameLength, 0)
    this.byName.delete(name)
    this.clearCounts(pool)
    this.changed()
  }

  private changed(): void {
    this.size = this.byName.size
    this.lastPrefix = '\0'
    this.lastPool = 0
  }

  /** True for pool 0, and for a pool that a bucket has. */
  isUsed(pool: number): boolean {
    return pool === 0 || (pool <= this.rows && this.words[rowOf(pool)] !== 0)
  }

  // -- counts -------------------------------------------------------------------------------------------

  /** Before the entries of adopted memory are counted. */
  clearAllCounts(): void {
    for (let pool = 1; pool <= this.rows; pool++) this.clearCounts(pool)
  }

  private clearCounts(pool: number): void {
    const row = rowOf(pool)
    this.words[row + poolWord.liveUnits] = 0
    this.words[row + poolWord.objects] = 0
    this.queueUnits.fill(0, pool * 2, pool * 2 + 2)
    this.ghosts[pool] = undefined
  }

  /** Counts live units and entries of a queue. Not for pool 0. */
  count(queue: number, units: number, entries: number): void {
    const { words, queueUnits } = this
    const row = rowOf(queue >>> 1)
    queueUnits[queue] = (queueUnits[queue] as number) + units
    words[row + poolWord.liveUnits] = (words[row + poolWord.liveUnits] as number) + units
    words[row + poolWord.objects] = (words[row + poolWord.objects] as number) + entries
  }

  countEviction(pool: number): void {
    const at = rowOf(pool) + poolWord.evictions
    this.words[at] = (this.words[at] as number) + 1
  }

  limitUnits(pool: number): number {
    return this.words[rowOf(pool) + poolWord.limitUnits] as number
  }

  /** Live units of a queue. Not for pool 0. */
  unitsOf(queue: number): number {
    return this.queueUnits[queue] as number
  }

  private charge(pool: number): number {
    const row = rowOf(pool)
    const units = this.words[row + poolWord.liveUnits] as number
    return Math.max(units, (this.words[row + poolWord.objects] as number) * entryUnitsMin)
  }

  /** Units beyond the limit, or less than 0. */
  excess(pool: number): number {
    return this.charge(pool) - this.limitUnits(pool)
  }

  /** Whether the pool would have more than its limit with `wanted` more units. */
  isOver(pool: number, wanted: number): boolean {
    return this.charge(pool) + wanted > this.limitUnits(pool)
  }

  /** From a third of its limit on, a pool needs to know which entries are used. */
  needsUses(pool: number): boolean {
    return this.charge(pool) * 3 > this.limitUnits(pool)
  }

  ghostsOf(pool: number): Ghosts {
    let ghosts = this.ghosts[pool]
    if (ghosts === undefined) {
      ghosts = new Ghosts((this.limitUnits(pool) * 8) / bytesPerGhost)
      this.ghosts[pool] = ghosts
    }
    return ghosts
  }
}

function rowOf(pool: number): number {
  return poolsWord + (pool - 1) * poolRowWords
}

function nameAt(words: Int32Array, bytes: Buffer, row: number): string {
  const start = (row + poolWord.name) * 4
  return latin1Slice(bytes, start, start + Atomics.load(words, row + poolWord.nameLength))
}

/** Whether the bucket of a prefix has a limit, read by any thread. True when the prefix names no bucket. */
export function mayBeLimited(words: Int32Array, bytes: Buffer, pools: number, prefix: string): boolean {
  const name = bucketOf(prefix as Key)
  if (name === '') return true
  for (let pool = 1; pool <= pools; pool++) {
    const row = rowOf(pool)
    if (Atomics.load(words, row) === name.length && nameAt(words, bytes, row) === name) return true
  }
  return false
}

/** What a bucket uses of a node's memory, read by any thread. Undefined: it has no limit there. */
export function poolUse(memory: SharedArrayBuffer, bucket: string): PoolUse | undefined {
  const words = new Int32Array(memory, 0, memory.byteLength >>> 2)
  const bytes = Buffer.from(memory, 0, memory.byteLength)
  for (let pool = 1; pool <= geometryOf(memory).pools; pool++) {
    const row = rowOf(pool)
    if (nameAt(words, bytes, row) !== bucket) continue
    return {
      objects: words[row + poolWord.objects] as number,
      bytes: (words[row + poolWord.liveUnits] as number) * 8,
      evictions: (words[row + poolWord.evictions] as number) >>> 0,
    }
  }
  return undefined
}

// S3-FIFO's ghost queue: hashes of keys that were evicted lately. A key that comes back goes straight to the main queue. It is a hash
// table that forgets by collision, in the writer's own memory: a new life starts with an empty one.

const sizeMin = 256
const sizeMax = 1 << 18

export class Ghosts {
  private readonly hashes: Int32Array
  private readonly shift: number

  /** `size` is rounded down to a power of two. */
  constructor(size: number) {
    const places = 1 << (31 - Math.clz32(Math.min(sizeMax, Math.max(sizeMin, size))))
    this.hashes = new Int32Array(places)
    this.shift = 32 - Math.log2(places)
  }

  add(hash: number): void {
    this.hashes[Math.imul(hash, 0x85ebca6b) >>> this.shift] = hash
  }

  has(hash: number): boolean {
    return this.hashes[Math.imul(hash, 0x85ebca6b) >>> this.shift] === (hash | 0)
  }
}
