// One namespace of a cache, as the store of a cache library. It uses only the cache's public API.
//
// Each namespace of a library is a namespace of the cache. A library that also clears by prefix has its
// entries tagged with their prefixes, so both kinds of clear take constant time.
//
// Invariant: no value is served after its lifetime, or after a later set of its key has failed.

import { createHash } from 'node:crypto'
import { RingspunError, withRemedy } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { isBucketName } from '../client/arguments/keys.js'
import type { Cache } from '../client/cache/api/api.js'
import { threadWall } from '../runtime/threads/clock.js'
import { warnOnce } from './adapter-bucket.js'
import { endless } from './checked-bucket.js'
import { PendingChanges } from './pending-changes.js'
import type { Library, Store, StoreEntry } from './store.js'

/** An entry carries its expiry time, because a copy from a tier is given the cache's `stale` period. */
type Entry<T> = readonly [value: T, expiresAt?: Millis]

/** Clearing a prefix with more colons than this clears its ancestor at this depth. */
export const prefixDepthMax = 32
/** The length of a digest, and the limit for the name of a namespace. */
const nameLengthMax = 64

export class CacheStore<T> implements Store<T> {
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

  set(key: string, value: T, given: Millis | undefined): Promise<unknown> {
    // Libraries pass 0 or nothing for "no lifetime", and a TTL from the environment is a string.
    const ms = Number(given) || (this.cache.ttl ?? endless)
    if (ms <= 0) return this.delete(key)
    const ttl = ms < endless ? ms : Number.POSITIVE_INFINITY
    const entry: Entry<T> = ms < endless ? [value, threadWall() + ms] : [value]
    const options = { ttl, stale: 0, grace: 0, tags: this.library.clearsByPrefix ? tagsOf(key) : undefined }
    return this.pending.set(
      this.scope + key,
      entry,
      () => this.cache.set(key, entry, options),
      (error, isLatest) => (isLatest ? this.removeAndFail(key, error) : this.fail(error)),
    )
  }

  /** After a failed set, the cache or its tier may still have the old value. */
  private async removeAndFail(key: string, error: unknown): Promise<never> {
    const failed = this.fail(error)
    const removed = Promise.allSettled([failed, this.delete(key)])
    // After a timeout, the caller does not wait for a second one.
    if ((error as Partial<RingspunError> | undefined)?.outcome !== 'indeterminate') await removed
    return failed
  }

  setMany(entries: readonly StoreEntry<T>[]): Promise<unknown> {
    return allFinished(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)))
  }

  delete(key: string): Promise<boolean> {
    return this.pending.delete(this.scope + key, () => this.cache.delete(key), this.fail)
  }

  async deleteMany(keys: readonly string[]): Promise<boolean> {
    return (await allFinished(keys.map((key) => this.delete(key)))).includes(true)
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

  keys(): Promise<never> {
    return this.refuseListing()
  }

  entries(): Promise<never> {
    return this.refuseListing()
  }

  private async refuseListing(): Promise<never> {
    const { name } = this.cache
    const error = withRemedy(
      new RingspunError('option-invalid', `the cache ${name} cannot list its keys; only a bucket can`),
      `pass cluster.bucket(name, { conflicts: 'last-write-wins' }) to ${this.library.adapter}`,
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

function unexpired<T>(entry: Entry<T> | undefined): T | undefined {
  return entry?.[1] !== undefined && entry[1] <= threadWall() ? undefined : entry?.[0]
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

/** A digest has no colon, and so differs from every plain name. UTF-16 keeps lone surrogates distinct. */
function digestOf(name: string): string {
  return createHash('sha256').update(name, 'utf16le').digest('hex')
}

/** Like `Promise.all`, but fails only once all calls have settled. */
async function allFinished<R>(calls: readonly Promise<R>[]): Promise<R[]> {
  await Promise.allSettled(calls)
  return Promise.all(calls)
}
