// One namespace of a cache, as the store of a cache library.
//
// Each namespace of a library is a namespace of the cache. A library that also clears by prefix has its
// entries tagged with their prefixes, so both kinds of clear take constant time.
//
// Invariant: no value is served after its lifetime, or after a later set of its key has failed.

import { RingspunError, withRemedy } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import { isBucketName } from '../client/arguments/keys.js'
import type { Cache, CacheSetOptions } from '../client/cache/api/api.js'
import type { ClusterCache } from '../client/cache/cache.js'
import { threadWall } from '../runtime/threads/clock.js'
import { isTooLarge, warnOnce } from './adapter-bucket.js'
import { digestOf, endless, millisOf } from './checked-bucket.js'
import { PendingChanges } from './pending-changes.js'
import { type GivenTtl, type Library, type LimitedStore, outcomesOf, type StoreEntry } from './store.js'

/** An entry carries its expiry time, because a copy from a tier is given the cache's `stale` period. */
type Entry<T> = readonly [value: T, expiresAt?: Millis]

/** Clearing a prefix with more colons than this clears its ancestor at this depth. */
export const prefixDepthMax = 32
/** The length of a digest, and the limit for the name of a namespace. */
const nameLengthMax = 64
/** The part of a stored key that is reserved for the names of its namespaces. */
const namespacesBytesMax = 1_024

export class CacheStore<T> implements LimitedStore<T> {
  readonly keyBytes = { min: 0, max: limits.keyBytesMax - namespacesBytesMax }
  private readonly cache: Cache<Entry<T>>
  private readonly pending: PendingChanges<Entry<T>>
  /** Precedes this store's keys in `pending`, which all namespaces share. */
  private readonly scope: string

  constructor(
    whole: Cache<unknown>,
    private readonly library: Library,
    namespace: string,
  ) {
    const plain = `${library.adapter}:${namespace}`
    // A digest has no colon, and so differs from every plain name.
    const name = isBucketName(plain) ? plain : digestOf(plain)
    this.cache = whole.namespace(name) as Cache<Entry<T>>
    this.pending = PendingChanges.of(whole)
    this.scope = `${name}/`
  }

  async get(key: string): Promise<T | undefined> {
    return unexpired(await this.pending.read(this.scope + key, () => this.cache.get(key)))
  }

  async getMany(keys: readonly string[]): Promise<(T | undefined)[]> {
    const isSettled = keys.map((key) => this.pending.isSettled(this.scope + key))
    const [entries, values] = await Promise.all([
      this.cache.getMany(keys.filter((_, at) => isSettled[at])),
      Promise.all(keys.filter((_, at) => !isSettled[at]).map((key) => this.get(key))),
    ])
    let [entryAt, valueAt] = [0, 0]
    return isSettled.map((settled) => (settled ? unexpired(entries[entryAt++]) : values[valueAt++]))
  }

  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined
  }

  set(key: string, value: T, given: GivenTtl): Promise<boolean> {
    const onFailure = (error: unknown, isLatest: boolean) => this.removeAndFail(key, error, isLatest)
    let ms: Millis
    try {
      // Libraries pass 0 or nothing for "no lifetime".
      ms = millisOf(given) || (this.cache.ttl ?? endless)
    } catch (error) {
      return onFailure(error, true)
    }
    if (ms <= 0) return this.delete(key).then(() => true)
    const entry: Entry<T> = ms < endless ? [value, threadWall() + ms] : [value]
    const options = this.optionsOf(key, ms)
    return this.pending.set(this.scope + key, entry, () => this.cache.set(key, entry, options), onFailure)
  }

  setMany(entries: readonly StoreEntry<T>[]): Promise<boolean[]> {
    return outcomesOf(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)))
  }

  private optionsOf(key: string, ms: Millis): CacheSetOptions {
    const ttl = ms < endless ? ms : Number.POSITIVE_INFINITY
    return { ttl, stale: 0, grace: 0, tags: this.library.clearsByPrefix ? tagsOf(key) : undefined }
  }

  /** After a failed set, the cache or its tier may still have the old value. */
  private async removeAndFail(key: string, error: unknown, isLatest: boolean): Promise<false> {
    warnOnce(this.library.adapter, error, 'could not write to its cache')
    const removed = Promise.allSettled(isLatest ? [this.delete(key)] : [])
    // After a timeout, the caller does not wait for a second one.
    if ((error as Partial<RingspunError> | undefined)?.outcome === 'indeterminate') throw error
    const [removal] = await removed
    if (!isTooLarge(error) || removal?.status === 'rejected') throw error
    return false
  }

  /** A `set` in any thread revokes the load, so the added value cannot replace that one. */
  async getOrAdd(key: string, value: T, ttl: Millis): Promise<T> {
    if (!this.pending.isSettled(this.scope + key)) await this.pending.settled(this.scope + key)
    return (await this.cache.getOrSet(key, () => [value], this.optionsOf(key, ttl)))[0]
  }

  async mayEvict(): Promise<boolean> {
    return true
  }

  delete(key: string): Promise<boolean> {
    return this.pending.delete(this.scope + key, () => this.cache.delete(key), this.fail)
  }

  async deleteMany(keys: readonly string[]): Promise<boolean[]> {
    const deletes = keys.map((key) => this.delete(key))
    await Promise.allSettled(deletes)
    return Promise.all(deletes)
  }

  /** The delete follows the read, which it could otherwise overtake. */
  pull(key: string): Promise<T | undefined> {
    const value = this.get(key)
    const pull = (isLatest: () => boolean) => value.finally(() => isLatest() && this.cache.delete(key))
    return this.pending.change(this.scope + key, undefined, pull, this.fail)
  }

  clear(prefix: string): Promise<unknown> {
    const covered = prefixesOf(prefix).at(-1) ?? ''
    const cleared = covered === '' ? this.cache.clear() : this.cache.invalidate(tagOf(covered), 'gone')
    return this.pending.clear(this.scope + covered, cleared).catch(this.fail)
  }

  async keys(prefix: string): Promise<string[]> {
    const keys: string[] = []
    for await (const [key] of await this.list(prefix)) keys.push(key)
    return keys
  }

  entries(): Promise<AsyncIterable<[key: string, value: T]>> {
    return this.list('')
  }

  private async list(prefix: string): Promise<AsyncIterable<[key: string, value: T]>> {
    // An application's wrapper may lack the method.
    const cache: Partial<ClusterCache<Entry<T>>> = this.cache
    await this.pending.settled(this.scope + prefix)
    const listed = cache.listEntries?.(prefix) ?? this.refuseListing()
    return {
      async *[Symbol.asyncIterator]() {
        for await (const [key, entry] of listed) if (!isExpired(entry)) yield [key, entry[0]]
      },
    }
  }

  /** A listing without the keys of other hosts would make a purge miss them. */
  private refuseListing(): never {
    const reason = `the cache ${this.cache.name} cannot list its keys, because a tier or other hosts may have more of them`
    const error = withRemedy(
      new RingspunError('option-invalid', reason),
      `remove a group of entries by clearing its namespace, or its base with the driver's own clear(base); or pass cluster.bucket(name) to ${this.library.adapter}`,
    )
    // Keyv 6 passes the error to its listeners, and ends the iteration as if there were no entries.
    warnOnce(this.library.adapter, error, 'could not serve a listing', 'listing')
    throw error
  }

  private readonly fail = async (error: unknown): Promise<never> => {
    warnOnce(this.library.adapter, error, 'could not write to its cache')
    throw error
  }
}

function isExpired([, expiresAt]: Entry<unknown>): boolean {
  return expiresAt !== undefined && expiresAt <= threadWall()
}

function unexpired<T>(entry: Entry<T> | undefined): T | undefined {
  return entry === undefined || isExpired(entry) ? undefined : entry[0]
}

/** Returns the prefixes of a key that end with a colon, shortest first. */
function prefixesOf(key: string): string[] {
  const prefixes: string[] = []
  for (let at = key.indexOf(':'); at >= 0 && prefixes.length < prefixDepthMax; at = key.indexOf(':', at + 1))
    prefixes.push(key.slice(0, at + 1))
  return prefixes
}

function tagsOf(key: string): string[] {
  return prefixesOf(key).map(tagOf)
}

/** A tier stores the tags with each value, so they must be short, and have no control characters. */
function tagOf(prefix: string): string {
  return prefix.length <= nameLengthMax && /^[ -~]+$/.test(prefix) ? prefix : digestOf(prefix)
}
