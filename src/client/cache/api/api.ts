// The public types of caches, with units, ranges and defaults.

import type { Millis } from '../../../base/units.js'
import type { Explanation } from '../../api/reports.js'

/** A cache key, given as a string or as bytes. */
export type CacheKey = string | Uint8Array

/**
 * How long a cache entry can be used. It is kept for `ttl` plus the longer of `stale` and `grace`. Each
 * period is in milliseconds, from 0 to Infinity. For a single entry, omitted periods default to the cache's
 * settings.
 */
export interface Lifetime {
  /**
   * How long the entry is fresh, in milliseconds. A fresh entry is returned without calling the loader.
   * `Infinity` never expires. Unlike in a bucket, 0 expires immediately.
   * @defaultValue 60000
   */
  readonly ttl?: Millis | undefined
  /**
   * How long after `ttl` the old value is still returned immediately while one thread reloads it, in
   * milliseconds. This corresponds to HTTP's stale-while-revalidate.
   * @defaultValue 0
   */
  readonly stale?: Millis | undefined
  /**
   * How long after `ttl` the old value is returned if the loader fails or exceeds `patience`, in
   * milliseconds. This corresponds to HTTP's stale-if-error.
   * @defaultValue 0
   */
  readonly grace?: Millis | undefined
}

/** The tags of a cache entry. */
export interface Tagged {
  /** Up to 64 tags by which `invalidate` can find the entry. */
  readonly tags?: readonly string[] | undefined
}

/** Options for `cluster.cache`. */
export interface CacheOptions<T> extends Lifetime {
  /**
   * The cache's memory budget in bytes across all nodes, at least 1 MiB. It includes keys and about 130 bytes
   * of overhead per entry. The cache evicts its own entries to stay within the budget, and never takes memory
   * from other caches or buckets. Without a budget, it shares the unreserved memory.
   */
  readonly memory?: number | undefined
  /**
   * With `keep: 'restart'`, the cache's disk budget in bytes across all nodes, at least 1 MiB, or 0 for none.
   * It includes expired and invalidated entries. The oldest entries are evicted from the disk to stay within
   * it. The data directory does not store this option, so pass it at every start.
   * @defaultValue 0
   */
  readonly disk?: number | undefined
  /**
   * Shortens each `ttl` by a random fraction up to this value, from 0 to 1, so that values loaded together do
   * not expire together.
   * @defaultValue 0.1
   */
  readonly jitter?: number | undefined
  /**
   * How long a call waits for the loader before it returns a value that is within `grace`, in milliseconds.
   * @defaultValue Infinity
   */
  readonly patience?: Millis | undefined
  /**
   * How long a loader may run before it is aborted and fails with `loader-timeout`, in milliseconds, from 1
   * to 3,600,000.
   * @defaultValue 30000
   */
  readonly timeout?: Millis | undefined
  /**
   * How long to wait after a loader fails before calling it again for the same key, in milliseconds. Until
   * then, callers receive the expired value if it is within `grace`, and otherwise the loader's error.
   * @defaultValue 1000
   */
  readonly retryAfter?: Millis | undefined
  /**
   * With `'process'`, entries stay in memory for as long as the nodes run. With `shared`, they therefore
   * outlive a restart of your application. With `'restart'`, entries are written to disk shortly after they
   * are stored, and also survive a restart of the nodes. That requires a data directory.
   * @defaultValue 'process'
   */
  readonly keep?: 'process' | 'restart' | undefined
  /**
   * How values are serialized. `'auto'` accepts bytes, strings and plain data, and `'bytes'` accepts only
   * Uint8Arrays.
   * @defaultValue 'auto'
   */
  readonly codec?: 'auto' | 'bytes' | undefined
  /**
   * With `'own'`, each call gets a copy of the value that it may modify. With `'shared'`, calls in a thread
   * may get the same deeply frozen object, which saves copying it. Values that contain a `Date` or
   * bytes are always copied. The setting applies only to the object that `cluster.cache` returns.
   * @defaultValue 'own'
   */
  readonly values?: 'own' | 'shared' | undefined
  /**
   * What a call does if its loader's result is too large or cannot be encoded. With `'throw'`, it fails with
   * `value-too-large` or `value-invalid`. With `'return'`, it returns the result without caching it, also if
   * it contains a `Decimal`, `URL` or other object with a `Symbol.toStringTag`. The setting applies only to
   * the object that `cluster.cache` returns, and does not affect `set`.
   * @defaultValue 'throw'
   */
  readonly uncacheable?: 'throw' | 'return' | undefined
  /** A second-level store, such as a Redis server shared between hosts. It is read on every miss. */
  readonly tier?: Tier<T> | undefined
  /**
   * With `'all'`, `set`, `delete`, `invalidate` and `clear` also invalidate the values on the other hosts of
   * the cluster's home. Each host still loads its own values. With `'none'`, the cache ignores other hosts.
   * Without the option, it receives invalidations but sends none, and logs a warning unless it has a tier.
   */
  readonly home?: 'all' | 'none' | undefined
}

/** How a loader wants its result to be cached. */
export interface KeepOptions extends Lifetime, Tagged {
  /**
   * If false, the value is returned to the waiting calls but not cached.
   * @defaultValue true
   */
  readonly store?: boolean | undefined
}

/** The argument passed to a loader. */
export interface Load<T> {
  /** The key as a string. A key given as bytes has one character per byte. */
  readonly key: string
  /**
   * Aborted when the loader exceeds `timeout`, when the cluster closes, or when all waiting calls have been
   * aborted. A background refresh continues even though no call is waiting for it. If the loader returns
   * within a second of a close, the waiting calls still get its value.
   */
  readonly signal: AbortSignal
  /** The expired value, if the cache still has it. Return it if the origin responds "not modified". */
  readonly previous: T | undefined
  /**
   * Sets the lifetime and tags of the value that the loader returns.
   * @example load.keep({ ttl: response.maxAgeMs, tags: [`author:${article.author}`] })
   */
  keep(options: KeepOptions): void
}

/** The second argument passed to the loader of `getOrSetMany`. `keep` applies to all returned values. */
export type LoadMany = Pick<Load<unknown>, 'signal' | 'keep'>

/**
 * The result of a batch loader: a Map or plain object indexed by key, or an array with exactly one value per
 * key, in order. A key without a value fails with `loader-empty`, and the other values are still cached.
 */
export type LoadedMany<T> = ReadonlyMap<string | number, T> | Readonly<Record<string, T>> | readonly T[]

/** Loads the values of the keys that `getOrSetMany` did not find in the cache. */
export type ManyLoader<T> = (
  keys: readonly string[],
  load: LoadMany,
) => LoadedMany<T> | Promise<LoadedMany<T>>

/** Loads the value of a key. `null` can be cached, but returning `undefined` fails with `loader-empty`. */
export type Loader<T> = (load: Load<T>) => T | Promise<T>

/** Options for `getOrSet` and `getOrSetMany`. */
export interface CacheGetOptions extends Lifetime, Tagged {
  /** Cancels this call's wait. The loader keeps running as long as other calls are waiting for it. */
  readonly signal?: AbortSignal | undefined
  /**
   * `'load'` calls the loader even if a value is cached. `'bypass'` calls the loader without reading or
   * writing the cache, so other calls may load the same key concurrently.
   * @defaultValue 'normal'
   */
  readonly mode?: 'normal' | 'load' | 'bypass' | undefined
  /** Receives a trace of a `getOrSet` call before the value is returned. */
  readonly explain?: ((explanation: Explanation) => void) | undefined
}

/** The lifetime and tags of a value that is stored with `set`. */
export interface CacheSetOptions extends Lifetime, Tagged {}

/** A cache entry, as returned by `peek`. */
export interface Hit<T> {
  readonly value: T
  /**
   * The period that the entry is in: `ttl` (`'fresh'`), `stale` or `grace`. Where the last two overlap, the
   * state is `'stale'`.
   */
  readonly state: 'fresh' | 'stale' | 'grace'
  /** The time since the value was loaded or set, in milliseconds. */
  readonly ageMs: Millis
  /** The remaining `ttl` in milliseconds. It is 0 or negative if the value has expired. */
  readonly freshForMs: Millis
}

/**
 * A cache shared by all threads and processes of a cluster, with single-flight loading. By default, values
 * are returned as copies that you may modify.
 *
 * Failures of the cache are `RingspunError`s. A loader's error is rethrown unchanged in its own thread; other
 * threads get a copy with its name, message and primitive properties, such as `code` and `status`.
 */
export interface Cache<T = unknown> {
  readonly name: string
  /** The `ttl` option that any thread has given this cache, or `undefined` while the default applies. */
  readonly ttl?: Millis | undefined
  /**
   * Returns the cached value, or calls the loader and caches its result. Only one loader runs per key,
   * however many threads ask. If its thread exits, another caller takes over.
   * @example const user = await users.getOrSet(id, () => db.findUser(id))
   */
  getOrSet(key: CacheKey, load: Loader<T>, options?: CacheGetOptions): Promise<T>
  /**
   * Returns the values of up to 100,000 keys, in order. The loader is called once with all missing keys,
   * except those that another call is already loading.
   * @example
   * await users.getOrSetMany(ids, async (missing) => {
   *   const rows = await db.findUsers(missing)
   *   return new Map(rows.map((row) => [row.id, row]))
   * })
   */
  getOrSetMany(keys: readonly CacheKey[], load: ManyLoader<T>, options?: CacheGetOptions): Promise<T[]>
  /**
   * Returns the value if it is fresh or within `stale`, or else `undefined`. On a miss, it reads the `tier`,
   * and caches the value from there. It never calls a loader.
   */
  get(key: CacheKey): Promise<T | undefined>
  /**
   * Reads up to 100,000 keys like `get`, and returns their values in order, with `undefined` for each miss.
   */
  getMany(keys: readonly CacheKey[]): Promise<(T | undefined)[]>
  /**
   * Returns whether `get` would return a value for the key. Like `get`, it reads the `tier` on a miss. It
   * does not count in the statistics.
   */
  has(key: CacheKey): Promise<boolean>
  /**
   * Reads an entry synchronously from shared memory. Returns `undefined` if there is no entry, or if memory
   * alone cannot answer.
   */
  peek(key: CacheKey): Hit<T> | undefined
  /** Stores a value. A loader that is already running will not overwrite it. */
  set(key: CacheKey, value: T, options?: CacheSetOptions): Promise<void>
  /**
   * Removes a value for all threads, and returns whether there was one. If a loader is running, its waiting
   * calls get its result, but the result is not cached.
   */
  delete(key: CacheKey): Promise<boolean>
  /**
   * Invalidates all entries with any of these tags, for all threads, in constant time. `'stale'` (the
   * default) marks them as expired, so they can still be served within `stale` and `grace`. `'gone'` removes
   * them.
   */
  invalidate(tags: string | readonly string[], how?: 'stale' | 'gone'): Promise<void>
  /** Invalidates all entries. `'gone'` (the default) removes them, and `'stale'` marks them as expired. */
  clear(how?: 'stale' | 'gone'): Promise<void>
  /**
   * Memoizes a function, with one entry per argument list. Functions with the same `name` share their
   * entries.
   * @example const findUser = cache.cached((id: string) => db.findUser(id), { name: 'findUser', ttl: 5_000 })
   */
  cached<A extends readonly unknown[], R extends T>(
    run: (...args: A) => R | Promise<R>,
    options: CachedOptions<A>,
  ): CachedFunction<A, R>
  /** Returns a part of this cache that has its own keys and can be cleared separately. */
  namespace(name: string): Cache<T>
  /** Returns the counts of all threads since the cluster was opened. */
  stats(): CacheStats
}

/** A cache opened without a type argument. The type of each value is inferred from its loader. */
export interface UntypedCache extends Cache {
  getOrSet<V>(
    key: CacheKey,
    load: (load: Load<unknown>) => V | Promise<V>,
    options?: CacheGetOptions,
  ): Promise<V>
  getOrSetMany<V>(keys: readonly CacheKey[], load: ManyLoader<V>, options?: CacheGetOptions): Promise<V[]>
  namespace(name: string): UntypedCache
}

/** Options for `cache.cached`. */
export interface CachedOptions<A extends readonly unknown[]> extends CacheGetOptions {
  /** Identifies the function within the cache, across all threads. */
  readonly name: string
  /**
   * Computes the cache key. By default, it is derived from the fields and the classes of all arguments, also
   * those that `toJSON` omits, and a call is not cached if they may have private state. The order of an
   * object's properties does not matter.
   */
  readonly key?: ((...args: A) => string | number | bigint) | undefined
}

/** A function memoized by `cache.cached`. */
export interface CachedFunction<A extends readonly unknown[], R> {
  (...args: A): Promise<R>
  /**
   * Removes the results for these arguments and for arguments with equal data, such as an `ObjectId` and its
   * string. Resolves to whether there was a result for these arguments or for their plain data.
   */
  delete(...args: A): Promise<boolean>
}

/** Cache statistics. `hits`, `staleHits`, `misses` and `joined` add up to all `get` and `getOrSet` calls. */
export interface CacheStats {
  /** Calls that found a fresh value. */
  readonly hits: number
  /** Calls that immediately returned a stale value. */
  readonly staleHits: number
  /** Calls that found no usable value, and did not join another call's loader. */
  readonly misses: number
  /** Calls that waited for another call's loader, in any thread. */
  readonly joined: number
  /** Loader calls. */
  readonly loads: number
  /** Loader calls that failed. */
  readonly loadFailures: number
  /** Loader calls that failed because they exceeded `timeout`. */
  readonly loadTimeouts: number
  /** The total time spent in loaders, in milliseconds. */
  readonly loadMs: Millis
  /** Reads and writes that were skipped because their node was not responding. */
  readonly skippedRequests: number
  /** Loaded values that were returned but not stored, because the cluster was overloaded or unresponsive. */
  readonly droppedFills: number
  /**
   * Entries in memory, or `undefined` if the cache has no `memory` budget. Expired and invalidated entries
   * count until their node drops them. Without shared memory, the figure can lag by a second.
   */
  readonly entries: number | undefined
  /** The bytes of the `memory` budget that are in use, or `undefined` if the cache has no budget. */
  readonly bytes: number | undefined
  /** Entries evicted before they expired, or `undefined` if the cache has no `memory` budget. */
  readonly evictions: number | undefined
  /**
   * The size of the entries on disk in bytes, including expired and invalidated ones, or `undefined` unless
   * the cache has `keep: 'restart'`. The nodes update it several times a second.
   */
  readonly diskBytes: number | undefined
  /**
   * The approximate heap that this thread uses for the cache's decoded values, in bytes. The cluster's
   * `decodedBytesMax` limits it.
   */
  readonly decodedBytes: number
}

/**
 * A second-level store behind a cache. If its `get` or `set` fails during a load, the load continues. The
 * cache's own `set`, `delete`, `invalidate` and `clear` fail if the tier does. Keys are strings with one
 * character per byte.
 *
 * A key has one write at a time. The `signal` of a write is aborted after five seconds without a response.
 * The key's later changes fail until that call has settled, and it must have no effect afterwards.
 */
export interface Tier<T> {
  /** Reads an entry, or returns `undefined` on a miss. */
  get(key: string, signal: AbortSignal): Promise<TierEntry<T> | undefined>
  /** Stores a value that was loaded or set on this host. */
  set?(key: string, value: T, options: TierSetOptions, signal: AbortSignal): Promise<void>
  /** Removes one entry. */
  delete?(key: string, signal: AbortSignal): Promise<void>
  /**
   * Invalidates all entries with any of these tags, or all entries if `tags` is undefined. The cache's
   * `invalidate` and `clear` require this method. If a tier has it, `get` must return the tags that `set`
   * received, or memoized functions ignore the tier's values.
   */
  invalidate?(tags: readonly string[] | undefined, how: 'stale' | 'gone', signal: AbortSignal): Promise<void>
  /**
   * Subscribes to changes, and returns a function that unsubscribes. The tier calls `changed` for each change
   * made by another process. It calls `lost` when changes may have been missed, both on disconnect and on
   * reconnect, which marks the whole cache as stale. `process` is an identifier shared by all threads of this
   * process. `warn` logs a lasting problem, once per thread and text.
   */
  watch?(
    changed: (what: TierChange) => void,
    lost: () => void,
    process: string,
    warn?: (text: string) => void,
  ): () => void
  /**
   * With `'through'`, the cache's `set` waits for the tier. With `{ behind }`, the tier receives a key's
   * latest value within that many milliseconds. Removals and loaded values are sent at once.
   * @defaultValue 'through'
   */
  readonly writes?: 'through' | { readonly behind: Millis } | undefined
}

/** The metadata that is passed to a tier's `set`. */
export interface TierSetOptions {
  /** When the value's `ttl` ends, in milliseconds since 1970. */
  readonly expiresAt: Millis | undefined
  readonly tags: readonly string[]
  /**
   * True if the value was loaded after a `get` of this key. It must then not overwrite a value that another
   * host has written since.
   */
  readonly isLoaded: boolean
}

/** A change that another process has made to a tier. */
export interface TierChange {
  /** Keys whose values were replaced or removed. */
  readonly keys?: readonly string[] | undefined
  /**
   * Keys that the tier no longer has, possibly because they expired. Local entries that have also expired
   * remain available for `stale` and `grace`.
   */
  readonly missing?: readonly string[] | undefined
  /** The tags that were invalidated, or `'all'` if every entry was. */
  readonly tags?: readonly string[] | 'all' | undefined
  /**
   * How the entries matched by `tags` were invalidated.
   * @defaultValue 'stale'
   */
  readonly how?: 'stale' | 'gone' | undefined
}

/** An entry returned by a tier. */
export interface TierEntry<T> {
  readonly value: T
  /** When the value's `ttl` ends, in milliseconds since 1970. */
  readonly expiresAt?: Millis | undefined
  readonly tags?: readonly string[] | undefined
}
