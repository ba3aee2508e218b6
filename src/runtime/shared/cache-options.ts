// The options of each cache, shared by all threads. Each cache has one entry in shared memory with the
// options that were set, and finds it by two hashes of its name.
//
// The table also records which threads have set each option. When the last of them exits, a tier ends, and
// any other option is marked as left over.
//
// Invariants: an entry is never removed or moved. A new option value takes effect in all threads at once. The
// change counter, which follows the last entry, is incremented after each change.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { NodeId } from '../../base/units.js'
import { threadsMax } from '../../core/protocol/address.js'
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
  'disk',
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
/** The last double of an entry is an integer with a bit for each option that is left over. */
const leftoversAt = entrySize - 1
const givenZero = -1
const changesAt = limits.cachesMax * entrySize
const doublesAll = changesAt + 1
/** After the doubles, each entry has 16 bits per thread, for the options whose current value it has set. */
const settersAll = limits.cachesMax * threadsMax

const bitOf = (field: CacheField): number => 1 << places[field]

/** An entry as sent to another process: the hashes of the cache's name, and its options in stored form. */
export type CacheOptionsEntry = readonly [hash: bigint, options: Float64Array]

const seeds = [
  [0x6361_6368, 0x6f70_7473],
  [0x6f70_7473, 0x6361_6368],
] as const

function hashOfName(name: string): bigint {
  const [first, second] = seeds.map((seed) => hashKey(seed, name) >>> 0) as [number, number]
  return BigInt.asIntN(64, (BigInt(first) << 32n) | BigInt(second)) || 1n
}

/** Returns the offset of the entry that a search for this hash tries at this step. */
function probe(hash: bigint, step: number): number {
  return ((Number(BigInt.asUintN(64, hash) >> 32n) + step) % limits.cachesMax) * entrySize
}

export function createCacheOptions(): SharedArrayBuffer {
  return createSharedMemory('options of caches', doublesAll * 8 + settersAll * 2)
}

export class CacheOptionsTable {
  private readonly doubles: Float64Array
  private readonly integers: BigInt64Array
  private readonly setters: Uint16Array

  /** `thread` is the thread on whose behalf options are set. */
  constructor(
    memory: SharedArrayBuffer,
    private readonly thread: NodeId = 0,
  ) {
    this.setters = new Uint16Array(memory, doublesAll * 8, settersAll)
    this.doubles = new Float64Array(memory, 0, doublesAll)
    this.integers = new BigInt64Array(memory, 0, doublesAll)
  }

  /** Returns the offset of a cache's entry, creating the entry on first use. */
  entryOf(name: string): number {
    return this.entryOfHash(hashOfName(name))
  }

  /** Like `entryOf`, but returns undefined if no thread has opened the cache. */
  find(name: string): number | undefined {
    const hash = hashOfName(name)
    for (let step = 0; step < limits.cachesMax; step++) {
      const at = probe(hash, step)
      const known = Atomics.load(this.integers, at)
      if (known === hash) return at
      if (known === 0n) break
    }
    return undefined
  }

  /** Returns the offset of a cache's entry, given the hashes of its name (`hashOf`). */
  entryOfHash(hash: bigint): number {
    for (let step = 0; step < limits.cachesMax; step++) {
      const at = probe(hash, step)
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
    const setters = this.settersOf(entry)
    const bit = bitOf(field)
    if ((this.get(entry, field) ?? value) !== value)
      for (let thread = 0; thread < threadsMax; thread++) Atomics.and(setters, thread, ~bit)
    // The setter is recorded before the value, which `releaseAllOf` relies on.
    Atomics.or(setters, this.thread, bit)
    this.doubles[entry + places[field]] = value === 0 ? givenZero : value
    Atomics.and(this.integers, entry + leftoversAt, ~BigInt(bit))
    Atomics.add(this.integers, changesAt, 1n)
  }

  private settersOf(entry: number): Uint16Array {
    const start = (entry / entrySize) * threadsMax
    return this.setters.subarray(start, start + threadsMax)
  }

  hasLeftovers(entry: number): boolean {
    return this.doubles[entry + leftoversAt] !== 0
  }

  /** Whether all threads that have set the option's current value have exited. */
  isLeftOver(entry: number, field: CacheField): boolean {
    return (Number(this.integers[entry + leftoversAt]) & bitOf(field)) !== 0
  }

  /** Called by the owning thread when another thread has exited. */
  releaseAllOf(thread: NodeId): void {
    if (this.changes === 0) return
    for (let entry = 0; entry < changesAt; entry += entrySize)
      if (this.hashOf(entry) !== 0n) this.release(entry, thread)
  }

  private release(entry: number, thread: NodeId): void {
    const setters = this.settersOf(entry)
    const stillSet = () => setters.reduce((bits, _, other) => bits | Atomics.load(setters, other), 0)
    const released = Atomics.exchange(setters, thread, 0)
    const ended = released && released & ~stillSet()
    if (ended === 0) return
    const tier = bitOf('tier')
    if (ended & tier) Atomics.store(this.integers, entry + places.tier, 0n)
    Atomics.or(this.integers, entry + leftoversAt, BigInt(ended & ~tier))
    // Another thread may have set one of these options meanwhile.
    const renewed = ended & stillSet()
    if (renewed & tier) this.doubles[entry + places.tier] = 1
    Atomics.and(this.integers, entry + leftoversAt, ~BigInt(renewed))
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
