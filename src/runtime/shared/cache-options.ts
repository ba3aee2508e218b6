// The options of each cache, shared by all threads. Each cache has one entry in shared memory with the
// options that were set, and finds it by two hashes of its name.
//
// Invariants: an entry is never removed or moved. A new option value takes effect in all threads at once. The
// change counter, which follows the last entry, is incremented after each change.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import { hashKey } from '../../core/ring/hash.js'

/**
 * `keep` is 1 for 'process' and 2 for 'restart'. `tier` is 1 if a thread has configured a tier. `home` is 1
 * for 'none' and 2 for 'all'.
 */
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
  'home',
] as const
export type CacheField = (typeof fields)[number]

const places = Object.fromEntries(fields.map((field, index) => [field, index + 1])) as Record<
  CacheField,
  number
>
/**
 * The size of an entry in doubles: the hashes of the name, then the options. Memory starts zeroed, and zero
 * means that an option is not set.
 */
const entrySize = 16
const givenZero = -1
const changesAt = limits.cachesMax * entrySize
const doublesAll = changesAt + 1

/** An entry as sent to another process: the hashes of the cache's name, and its options in stored form. */
export type CacheOptionsEntry = readonly [hash: bigint, options: Float64Array]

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

  /** Returns the offset of a cache's entry, creating the entry on first use. */
  entryOf(name: string): number {
    const [first, second] = seeds.map((seed) => hashKey(seed, name) >>> 0) as [number, number]
    return this.entryOfHash(BigInt.asIntN(64, (BigInt(first) << 32n) | BigInt(second)) || 1n)
  }

  /** Returns the offset of a cache's entry, given the hashes of its name (`hashOf`). */
  entryOfHash(hash: bigint): number {
    const first = Number(BigInt.asUintN(64, hash) >> 32n)
    for (let step = 0; step < limits.cachesMax; step++) {
      const at = ((first + step) % limits.cachesMax) * entrySize
      const known = Atomics.compareExchange(this.integers, at, 0n, hash)
      if (known === 0n || known === hash) return at
    }
    const reason = `a cluster has at most ${limits.cachesMax} caches: use namespaces of one cache`
    throw new RingspunError('option-invalid', reason, { limit: limits.cachesMax })
  }

  /** Returns undefined if the option was never set. An aligned double is never torn. */
  get(entry: number, field: CacheField): number | undefined {
    const value = this.doubles[entry + places[field]] as number
    return value === 0 ? undefined : value === givenZero ? 0 : value
  }

  set(entry: number, field: CacheField, value: number): void {
    this.doubles[entry + places[field]] = value === 0 ? givenZero : value
    Atomics.add(this.integers, changesAt, 1n)
  }

  /** The change counter. While it stays the same, no option has changed. */
  get changes(): number {
    return Number(Atomics.load(this.integers, changesAt))
  }

  hashOf(entry: number): bigint {
    return this.integers[entry] as bigint
  }

  /** Returns the entries of all caches that have been opened. */
  entries(): CacheOptionsEntry[] {
    const all: CacheOptionsEntry[] = []
    for (let entry = 0; entry < changesAt; entry += entrySize) {
      const hash = this.hashOf(entry)
      if (hash !== 0n) all.push([hash, this.doubles.slice(entry + 1, entry + entrySize)])
    }
    return all
  }

  /** Copies in an entry from another process's table. */
  adopt([hash, options]: CacheOptionsEntry): void {
    const entry = this.entryOfHash(hash)
    // A later release may have appended options.
    this.doubles.set(options.subarray(0, entrySize - 1), entry + 1)
    Atomics.add(this.integers, changesAt, 1n)
  }
}
