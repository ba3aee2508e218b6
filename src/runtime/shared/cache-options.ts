// The options of each cache, for all threads: a row of shared memory with those that were given. A cache finds its row by two hashes of its
// name.
//
// Invariants: a row is never removed or moved. A new value of an option counts in all threads at once. The number of changes, after the
// last row, grows after each.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import { hashKey } from '../../core/ring/hash.js'

/** `keep`: 1 for 'process', 2 for 'restart'. `tier`: 1 when a thread has given one. */
const fields = [
  'ttl',
  'stale',
  'grace',
  'jitter',
  'patience',
  'timeout',
  'retryAfter',
  'keep',
  'tier',
] as const
export type CacheField = (typeof fields)[number]

const places = Object.fromEntries(fields.map((field, index) => [field, index + 1])) as Record<
  CacheField,
  number
>
/** Doubles: the hashes of the name, then the options. Memory begins with zeros, which stand for options that were not given. */
const rowSize = 16
const givenZero = -1
const changesAt = limits.cachesMax * rowSize
const doublesAll = changesAt + 1

/** A row for another process: the hashes of the cache's name, and its options as they are stored. */
export type CacheOptionsRow = readonly [hash: bigint, options: Float64Array]

const seeds = [
  [0x6361_6368, 0x6f70_7473],
  [0x6f70_7473, 0x6361_6368],
] as const

export function createCacheOptions(): SharedArrayBuffer {
  return createSharedMemory('options of caches', doublesAll * 8)
}

export class CacheOptionsTable {
  private readonly doubles: Float64Array
  private readonly integers: BigInt64Array

  constructor(memory: SharedArrayBuffer) {
    this.doubles = new Float64Array(memory, 0, doublesAll)
    this.integers = new BigInt64Array(memory, 0, doublesAll)
  }

  /** The place of a cache's row, which is made at the first call. */
  rowOf(name: string): number {
    const [first, second] = seeds.map((seed) => hashKey(seed, name) >>> 0) as [number, number]
    return this.rowOfHash(BigInt.asIntN(64, (BigInt(first) << 32n) | BigInt(second)) || 1n)
  }

  /** The same by the hashes of the name (`hashOf`). */
  rowOfHash(hash: bigint): number {
    const first = Number(BigInt.asUintN(64, hash) >> 32n)
    for (let step = 0; step < limits.cachesMax; step++) {
      const at = ((first + step) % limits.cachesMax) * rowSize
      const known = Atomics.compareExchange(this.integers, at, 0n, hash)
      if (known === 0n || known === hash) return at
    }
    const reason = `a cluster has at most ${limits.cachesMax} caches: use namespaces of one cache`
    throw new RingspunError('option-invalid', reason, { limit: limits.cachesMax })
  }

  /** Undefined: it was never given. An aligned double is never torn. */
  get(row: number, field: CacheField): number | undefined {
    const value = this.doubles[row + places[field]] as number
    return value === 0 ? undefined : value === givenZero ? 0 : value
  }

  set(row: number, field: CacheField, value: number): void {
    this.doubles[row + places[field]] = value === 0 ? givenZero : value
    Atomics.add(this.integers, changesAt, 1n)
  }

  /** While it is the same, no option has changed. */
  get changes(): number {
    return Number(Atomics.load(this.integers, changesAt))
  }

  hashOf(row: number): bigint {
    return this.integers[row] as bigint
  }

  /** The rows of all caches that were opened. */
  rows(): CacheOptionsRow[] {
    const all: CacheOptionsRow[] = []
    for (let row = 0; row < changesAt; row += rowSize) {
      const hash = this.hashOf(row)
      if (hash !== 0n) all.push([hash, this.doubles.slice(row + 1, row + rowSize)])
    }
    return all
  }

  /** Takes a row of another process's table. */
  adopt([hash, options]: CacheOptionsRow): void {
    const row = this.rowOfHash(hash)
    this.doubles.set(options, row + 1)
    Atomics.add(this.integers, changesAt, 1n)
  }
}
