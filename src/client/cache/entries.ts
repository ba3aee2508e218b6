// Where a cache keeps its entries: in a bucket of its own, read from shared memory where that can answer. Loads whose value is not kept
// there, and loads that have failed, leave an outcome in a second bucket, for the calls of other threads that wait.
//
// Invariant: a failure of the store is no failure of the cache. The key then counts as missing, and its value is not kept.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { ValuePlace } from '../../core/versions/encoded-object.js'
import { type Invalidations, keySlot } from '../../runtime/shared/invalidations.js'
import type { SharedReads } from '../../runtime/shared/shared-reads.js'
import { cacheWall, now, setTimeout } from '../../runtime/threads/clock.js'
import type { KeyInput, PutOptions } from '../api.js'
import type { ClusterBucket } from '../bucket/bucket.js'
import { expiresMax } from '../bucket/change.js'
import { locate } from '../bucket/read-object.js'
import type { ClusterCore } from '../core.js'
import { keyText } from '../keys.js'
import { type DecodedValues, freeze } from './decoded-values.js'
import { Entry } from './entry.js'

/** How long the cache waits for the store. */
export const storeMsMax: Millis = 2_000
/** How long an entry may take to be stored, behind the answer of its load. `set` and `delete` try as long. */
export const writeMsMax: Millis = 5_000
const retryMs: Millis = 20
/** So much longer the store keeps an entry, so that calls which have waited for it find it. */
const spareMs: Millis = 2_000

type Bytes = ClusterBucket<Uint8Array>

export class Entries {
  private readonly core: ClusterCore
  private readonly values: Bytes
  private readonly outcomes: Bytes
  private readonly prefix: string
  private readonly numbers: () => KeptNumbers | undefined
  private readonly found = new Entry(new Uint8Array())
  private readonly place = new ValuePlace()
  private readonly areShared: boolean
  private readonly decoded: DecodedValues | undefined

  /** `areShared`: calls get objects that are frozen. `decoded`: undefined where this thread keeps none. */
  constructor(
    core: ClusterCore,
    name: string,
    values: Bytes,
    outcomes: Bytes,
    numbers: () => KeptNumbers | undefined,
    areShared: boolean,
    decoded: DecodedValues | undefined,
  ) {
    this.decoded = decoded
    this.areShared = areShared
    this.numbers = numbers
    this.core = core
    this.prefix = `${name}\0`
    this.values = values
    this.outcomes = outcomes
  }

  /**
   * An entry from shared memory, until the next call. False: the key has none. Undefined: only `read` can tell. Throws for a wrong key,
   * and when the cluster is closed.
   */
  find(key: KeyInput): Entry | false | undefined {
    return this.findIn(this.values, key)
  }

  /** The value of an entry, for the application. */
  valueOf(entry: Entry): unknown {
    const { value } = entry
    if (this.areShared) freeze(value)
    return value
  }

  /** The same for a fresh entry that `find` has just found. Its value is kept if it can never change. */
  freshValueOf(key: KeyInput, entry: Entry, wholes: readonly number[]): unknown {
    const { value } = entry
    const canKeep = this.areShared ? freeze(value) : typeof value !== 'object' || value === null
    if (canKeep && this.decoded?.wants(key))
      this.decoded.keep(key, entry, value, [...wholes, ...entry.slots, this.slotOf(key)])
    return value
  }

  private findIn(bucket: Bytes, key: KeyInput): Entry | false | undefined {
    const isFound = locate(bucket, this.core, key, this.place)
    if (this.numbers()?.isRestored === false) return undefined
    if (isFound !== true) return isFound
    const { found } = this
    const { bytes, data } = (this.core.shared as SharedReads).copy
    found.bytes = bytes
    found.data = data
    found.start = this.place.start
    found.end = this.place.end
    return this.isDeleted(key, found) ? false : found
  }

  /** Whether the key was deleted while the store could not confirm it. */
  private isDeleted(key: KeyInput, { number }: Entry): boolean {
    const { invalidations } = this.core.caches
    return invalidations.hasKeys && invalidations.isVoid(this.slotOf(key), number)
  }

  private slotOf(key: KeyInput): number {
    return keySlot(this.prefix + keyText(key))
  }

  /** An entry, by messages if need be. */
  read(key: KeyInput): Promise<Entry | undefined> {
    return this.readIn(this.values, key)
  }

  private async readIn(bucket: Bytes, key: KeyInput): Promise<Entry | undefined> {
    const numbers = this.numbers()
    if (numbers?.isRestored === false) await numbers.restored
    const found = this.findIn(bucket, key)
    if (found !== undefined) return found === false ? undefined : found.copy()
    try {
      const { value } = await bucket.get(key, { timeout: storeMsMax })
      const entry = value && new Entry(value)
      return entry === undefined || this.isDeleted(key, entry) ? undefined : entry
    } catch (error) {
      onlyStoreFailures(error)
      return undefined
    }
  }

  /** False: the store has not taken the entry. */
  write(key: KeyInput, entry: Entry): Promise<boolean> {
    return put(this.values, key, entry, { ...atPrimary, timeout: writeMsMax })
  }

  /**
   * The same for a value that the application sets. Fails when the store does. Then the key has no value. Otherwise a crash does not
   * bring back the value that it has replaced.
   */
  async set(key: KeyInput, entry: Entry): Promise<void> {
    const options = { ...this.logged, ...expiryOf(entry) }
    try {
      await insist(() => this.values.put(key, entry.bytes, options))
    } catch (error) {
      this.core.caches.invalidations.raiseKey(this.slotOf(key), cacheWall())
      throw error
    }
  }

  /** A change that must outlive a crash waits for the log, if the cache has one. */
  private get logged(): PutOptions {
    return this.values.properties.durability === 'memory' ? atPrimary : { ...atPrimary, dw: 1 }
  }

  /** Returns whether there was an entry. After a crash it is still gone. */
  async remove(key: KeyInput): Promise<boolean> {
    try {
      return (await insist(() => this.values.delete(key, this.logged))).existed
    } catch (error) {
      onlyStoreFailures(error)
      // The node still has the old value, which must not be read again.
      const slot = this.slotOf(key)
      this.core.caches.invalidations.raiseKey(slot, cacheWall())
      await this.core.caches.sync()
      await this.numbers()?.keep([slot])
      return true
    }
  }

  /** Has the nodes drop all entries, which are void already. */
  async dropAll(): Promise<void> {
    try {
      await this.core.beginGeneration(this.values.name)
    } catch (error) {
      onlyStoreFailures(error)
    }
  }

  /** How the last load of a key has ended that failed, or whose value was not kept. `text`: the key, one byte a character. */
  readOutcome(text: string): Promise<Entry | undefined> {
    const key = this.outcomeKey(text)
    return key === undefined ? Promise.resolve(undefined) : this.readIn(this.outcomes, key)
  }

  async writeOutcome(text: string, entry: Entry): Promise<void> {
    const key = this.outcomeKey(text)
    if (key !== undefined) await put(this.outcomes, key, entry)
  }

  async removeOutcome(text: string): Promise<void> {
    const key = this.outcomeKey(text)
    if (key === undefined) return
    try {
      await this.outcomes.delete(key, { timeout: storeMsMax })
    } catch (error) {
      onlyStoreFailures(error)
    }
  }

  /** Undefined for a key that leaves no room for the prefix: its outcomes are not shared. */
  private outcomeKey(text: string): Uint8Array | undefined {
    const key = Buffer.from(this.prefix + text, 'latin1')
    return key.length > limits.keyBytesMax ? undefined : key
  }
}

/**
 * Entries are written to the key's primary alone. With a hint on another node, a read could find an older value at the primary, or the
 * hint could bring a value back after its deletion.
 */
const atPrimary = { pw: 1 }

/** Tries again for some time: a node that has ended is back soon. */
async function insist<R>(write: () => Promise<R>): Promise<R> {
  const until = now() + writeMsMax
  for (;;) {
    try {
      return await write()
    } catch (error) {
      onlyStoreFailures(error)
      if (now() > until || !isTemporary(error)) throw error
      await new Promise((resolve) => setTimeout(resolve, retryMs))
    }
  }
}

function isTemporary(error: RingspunError): boolean {
  return error.outcome === 'indeterminate' || error.code === 'unavailable' || error.code === 'recovering'
}

async function put(bucket: Bytes, key: KeyInput, entry: Entry, more: PutOptions = {}): Promise<boolean> {
  try {
    await bucket.put(key, entry.bytes, { timeout: storeMsMax, ...expiryOf(entry), ...more })
    return true
  } catch (error) {
    onlyStoreFailures(error)
    return false
  }
}

function expiryOf({ endsAt }: Entry): { readonly expiresAt?: Millis } {
  const expiresAt = endsAt + spareMs
  return expiresAt > expiresMax ? {} : { expiresAt }
}

function onlyStoreFailures(error: unknown): asserts error is RingspunError {
  if (!(error instanceof RingspunError) || error.code === 'closed') throw error
}

// The numbers of a cache's invalidations on disk, for `keep: 'restart'`. Without them, entries that were invalidated would be valid again
// after a restart. They are rows of the cache's own bucket, one for each slot that was ever invalidated.
//
// Invariant: an invalidation is answered after its numbers are on disk. Until a thread has read them, it takes no entry from memory.

/** No key of the application begins like this (key-space.ts). */
const prefix = '\0\x01'

export class KeptNumbers {
  readonly restored: Promise<void>
  isRestored = false
  private readonly bucket: ClusterBucket<Uint8Array>
  private readonly invalidations: Invalidations

  /** `wholes`: of the cache. When its numbers cannot be read, it begins empty. */
  constructor(bucket: ClusterBucket<Uint8Array>, invalidations: Invalidations, invalidateAll: () => void) {
    this.bucket = bucket
    this.invalidations = invalidations
    this.restored = this.restore()
      .catch(invalidateAll)
      .then(() => {
        this.isRestored = true
      })
  }

  private async restore(): Promise<void> {
    for await (const { key, values } of this.bucket.entries({ prefix, keyType: 'text' })) {
      const [row] = values
      if (row !== undefined) this.invalidations.restore(Number(key.slice(prefix.length)), row)
    }
  }

  /** Another thread may raise the same slot at the same time: the last write must have the greatest numbers. */
  async keep(slots: readonly number[]): Promise<void> {
    // A later option may have ended that the cache is kept.
    if (this.bucket.properties.durability === 'memory') return
    await Promise.all(
      slots.map(async (slot) => {
        for (let kept: Buffer | undefined; ; ) {
          const row = this.invalidations.row(slot)
          if (kept?.equals(row) === true) return
          await this.bucket.put(prefix + slot, row, { dw: 1 })
          kept = row
        }
      }),
    )
  }
}
