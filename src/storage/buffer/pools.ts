// The pools of an object buffer. A bucket with its own memory limit has a pool. Its entries are in separate
// segments (arena.ts), and only they are evicted when the bucket exceeds its limit (trim.ts). Pool 0 holds
// the entries of all other buckets.
//
// The last pool holds the tombstones of caches (`LiveEntries.poolForValue`). They must outlast the late
// writes of their keys, but would push out live entries if they counted toward a cache's limit.
//
// On a node without a directory, the pool before it holds the objects that have or need a row, of all buckets
// without a limit. Pool 0 gives up its space first, so these objects displace caches, and never the reverse.
//
// Every pool except 0 has a record in shared memory with the bucket's name, limit and usage. The node writes
// it, every thread reads it, and the node's next incarnation inherits it. Invariant: a record that has a name
// also has its limit.

import { latin1Slice, latin1Write } from '../../base/bytes.js'
import { bucketOf } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import { Ghosts } from './ghosts.js'
import { geometryOf, headerWord, poolRecordWords, poolsWord } from './layout.js'
import type { Geometry } from './levels.js'

/** The words of a pool's record. */
const poolWord = { nameLength: 0, limitUnits: 1, liveUnits: 2, objects: 3, evictions: 4, name: 5 } as const

/**
 * The minimum number of units charged per entry. The index has room for one object per 132 bytes of memory,
 * and a pool must not use more than its share of the index.
 */
export const entryUnitsMin = 16.5
/** A pool has one ghost for each this many bytes of its limit. */
const bytesPerGhost = 448

/** The share of a buffer's segments that the tombstones of caches may take. */
const tombstoneShare = 1 / 16

/** How much of one node's memory a bucket with a limit uses. */
export interface PoolUse {
  readonly objects: number
  /** The size of the keys, values and headers. */
  readonly bytes: number
  /** The number of objects that were evicted although they were neither expired nor deleted. */
  readonly evictions: number
}

export const emptyPool: PoolUse = { objects: 0, bytes: 0, evictions: 0 }

export class Pools {
  /** The number of pools in use, excluding pool 0, `stored` and `tombstones`. */
  size = 0
  /** The sum of their limits. */
  reservedUnits = 0
  readonly stored: number
  readonly tombstones: number
  /** Whether objects go to `stored`. */
  hasStored = false
  private readonly capacityUnits: number
  private readonly rows: number
  private readonly byName = new Map<string, number>()
  /**
   * The live units in each queue: the small and main queues of pool 0, then those of pool 1, and so on. Pool
   * 0's are not counted.
   */
  private readonly queueUnits: Int32Array
  private readonly ghosts: (Ghosts | undefined)[] = []
  /** The bucket prefix of the last key passed to `of`. */
  private lastPrefix = '\0'
  private lastPool = 0

  constructor(
    private readonly words: Int32Array,
    private readonly bytes: Buffer,
    { pools, segments, segmentUnits }: Geometry,
  ) {
    this.rows = pools
    this.stored = pools - 1
    this.tombstones = pools
    this.capacityUnits = segments * segmentUnits
    words[recordOf(pools) + poolWord.limitUnits] = this.capacityUnits * tombstoneShare
    this.queueUnits = new Int32Array((pools + 1) * 2)
    for (let pool = 1; pool <= pools; pool++) {
      const name = nameAt(words, bytes, recordOf(pool))
      if (name !== '') this.byName.set(name, pool)
    }
    this.changed()
  }

  /** Returns the pool of a key's bucket. A hint has no bucket, as it must stay until its owner has it. */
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

  /** Creates a bucket's pool, or changes its limit. Returns false if there are too many pools. */
  limit(name: string, limitBytes: number): boolean {
    const { words, bytes } = this
    let pool = this.named(name)
    const isNew = pool === 0
    for (pool ||= 1; isNew && pool < this.stored && words[recordOf(pool)] !== 0;) pool++
    if (pool === this.stored) return false
    const record = recordOf(pool)
    words[record + poolWord.limitUnits] = Math.floor(limitBytes / 8)
    this.ghosts[pool] = undefined
    if (isNew) {
      words[record + poolWord.evictions] = 0
      latin1Write(bytes, name, (record + poolWord.name) * 4)
      Atomics.store(words, record + poolWord.nameLength, name.length)
      this.byName.set(name, pool)
    }
    this.changed()
    return true
  }

  /** Removes a bucket's limit. Its segments must go to pool 0 (`Arena.dissolve`). */
  remove(name: string): void {
    const pool = this.named(name)
    Atomics.store(this.words, recordOf(pool) + poolWord.nameLength, 0)
    this.byName.delete(name)
    this.clearCounts(pool)
    this.changed()
  }

  private changed(): void {
    this.size = this.byName.size
    this.reservedUnits = [...this.byName.values()].reduce((sum, pool) => sum + this.limitUnits(pool), 0)
    this.words[recordOf(this.stored) + poolWord.limitUnits] = Math.floor(
      (this.capacityUnits - this.reservedUnits) * limits.storedShareMax,
    )
    this.lastPrefix = '\0'
    this.lastPool = 0
  }

  /** True for pool 0, for `stored` and `tombstones`, and for a pool that belongs to a bucket. */
  isUsed(pool: number): boolean {
    return pool === 0 || (pool <= this.rows && (pool >= this.stored || this.words[recordOf(pool)] !== 0))
  }

  // -- counts -------------------------------------------------------------------------------------------

  /** Call this before counting the entries of adopted memory. */
  clearAllCounts(): void {
    for (let pool = 1; pool <= this.rows; pool++) this.clearCounts(pool)
  }

  private clearCounts(pool: number): void {
    const record = recordOf(pool)
    this.words[record + poolWord.liveUnits] = 0
    this.words[record + poolWord.objects] = 0
    this.queueUnits.fill(0, pool * 2, pool * 2 + 2)
    this.ghosts[pool] = undefined
  }

  /** Adds to a queue's counts of live units and entries. Not used for pool 0. */
  count(queue: number, units: number, entries: number): void {
    const { words, queueUnits } = this
    const record = recordOf(queue >>> 1)
    queueUnits[queue] = (queueUnits[queue] as number) + units
    words[record + poolWord.liveUnits] = (words[record + poolWord.liveUnits] as number) + units
    words[record + poolWord.objects] = (words[record + poolWord.objects] as number) + entries
  }

  countEviction(pool: number): void {
    const at = recordOf(pool) + poolWord.evictions
    this.words[at] = (this.words[at] as number) + 1
  }

  limitUnits(pool: number): number {
    return this.words[recordOf(pool) + poolWord.limitUnits] as number
  }

  /** Returns a queue's live units. Not used for pool 0. */
  unitsOf(queue: number): number {
    return this.queueUnits[queue] as number
  }

  /** The live units of all pools except 0 and `stored`. */
  get units(): number {
    return this.queueUnits.reduce((sum, units, queue) => (queue >>> 1 === this.stored ? sum : sum + units), 0)
  }

  private charge(pool: number): number {
    const record = recordOf(pool)
    const units = this.words[record + poolWord.liveUnits] as number
    return Math.max(units, (this.words[record + poolWord.objects] as number) * entryUnitsMin)
  }

  /** Returns how many units the pool is over its limit, which is negative if it is under. */
  excess(pool: number): number {
    return this.charge(pool) - this.limitUnits(pool)
  }

  /** Whether `wanted` more units would put the pool over its limit. */
  isOver(pool: number, wanted: number): boolean {
    return this.charge(pool) + wanted > this.limitUnits(pool)
  }

  /** Once a bucket's pool reaches a third of its limit, it needs use counts. */
  needsUses(pool: number): boolean {
    return pool !== this.tombstones && this.charge(pool) * 3 > this.limitUnits(pool)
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

function recordOf(pool: number): number {
  return poolsWord + (pool - 1) * poolRecordWords
}

function nameAt(words: Int32Array, bytes: Buffer, record: number): string {
  const start = (record + poolWord.name) * 4
  return latin1Slice(bytes, start, start + Atomics.load(words, record + poolWord.nameLength))
}

/** Whether a prefix's bucket has a limit. True if the prefix names no bucket. Any thread may call this. */
export function mayBeLimited(words: Int32Array, bytes: Buffer, pools: number, prefix: string): boolean {
  const name = bucketOf(prefix as Key)
  if (name === '') return true
  for (let pool = 1; pool <= pools; pool++) {
    const record = recordOf(pool)
    if (Atomics.load(words, record) === name.length && nameAt(words, bytes, record) === name) return true
  }
  return false
}

/** Returns a bucket's memory usage on a node, or undefined if it has no limit there. Safe on any thread. */
export function poolUse(memory: SharedArrayBuffer, bucket: string): PoolUse | undefined {
  const words = poolWordsOf(memory, bucket)
  if (words === undefined) return undefined
  return {
    objects: words[poolWord.objects] as number,
    bytes: (words[poolWord.liveUnits] as number) * 8,
    evictions: (words[poolWord.evictions] as number) >>> 0,
  }
}

/** True if an earlier `poolUse` may have counted an entry that readers cannot find yet. */
export function isCounting(memory: SharedArrayBuffer): boolean {
  return Atomics.load(new Int32Array(memory, 0, poolsWord), headerWord.isCounting) === 1
}

/** Returns the bucket's limit on this node in bytes, or 0 if it has none. */
export function poolLimit(memory: SharedArrayBuffer, bucket: string): number {
  return (poolWordsOf(memory, bucket)?.[poolWord.limitUnits] ?? 0) * 8
}

function poolWordsOf(memory: SharedArrayBuffer, bucket: string): Int32Array | undefined {
  const words = new Int32Array(memory, 0, memory.byteLength >>> 2)
  const bytes = Buffer.from(memory, 0, memory.byteLength)
  for (let pool = 1; pool <= geometryOf(memory).pools; pool++) {
    const record = recordOf(pool)
    if (nameAt(words, bytes, record) === bucket) return words.subarray(record, record + poolWord.name)
  }
  return undefined
}
