// The calls that the adapters for Keyv, BentoCache and unstorage make on a cache (cache-store.ts) or on a
// bucket (bucket-store.ts).

import type { Millis } from '../base/units.js'

/** The lifetime that a library has passed on unchecked, in milliseconds. See `millisOf`. */
export type GivenTtl = unknown

export interface StoreEntry<T> {
  readonly key: string
  readonly value: T
  readonly ttl?: GivenTtl
}

/** One namespace of a cache or bucket. A read sees this thread's earlier writes and clears. */
export interface Store<T> {
  get(key: string): Promise<T | undefined>
  getMany(keys: readonly string[]): Promise<(T | undefined)[]>
  has(key: string): Promise<boolean>
  /** Resolves to false if the value is too large to be cached. The key then has no value. */
  set(key: string, value: T, ttl: GivenTtl): Promise<boolean>
  /** Resolves to whether each value was stored. It rejects only if none is known to be stored. */
  setMany(entries: readonly StoreEntry<T>[]): Promise<boolean[]>
  /** Stores the value unless the key has one, and resolves to the key's value. It never undoes a `set`. */
  getOrAdd(key: string, value: T, ttl: Millis): Promise<T>
  /** Resolves to whether the key existed. */
  delete(key: string): Promise<boolean>
  /** Resolves to whether each key existed. */
  deleteMany(keys: readonly string[]): Promise<boolean[]>
  /** Deletes a key, and resolves to its value. */
  pull(key: string): Promise<T | undefined>
  /** Removes the keys with this prefix, which is empty or ends with a colon. */
  clear(prefix: string): Promise<unknown>
  keys(prefix: string): Promise<string[]>
  entries(): Promise<AsyncIterable<[key: string, value: T | undefined]>>
  /** Resolves to whether a value may disappear before it expires. */
  mayEvict(): Promise<boolean>
}

/** A store that takes only some keys. hashed-keys.ts adds the others. */
export interface LimitedStore<T> extends Store<T> {
  /** The smallest and the largest size of a key in UTF-8. */
  readonly keyBytes: { readonly min: number; readonly max: number }
}

/** How a library uses its store. */
export interface Library {
  /** The name of the adapter's function. It appears in messages, and in the keys of a cache. */
  readonly adapter: string
  /** What follows the namespace in the keys of a bucket. */
  readonly separator: string
  /** Whether the library passes a prefix to `clear`. */
  readonly clearsByPrefix?: boolean
  /**
   * What the library uses a bucket for. Storage keeps the old value if a write is refused, and a cache drops
   * it if the new one is too large. By default, only a bucket that is not on disk is a cache.
   */
  readonly role?: 'storage' | 'cache'
}

/** Combines the results of single sets into that of `setMany`. */
export async function outcomesOf(sets: readonly Promise<boolean>[]): Promise<boolean[]> {
  const results = await Promise.allSettled(sets)
  const stored = results.map((result) => result.status === 'fulfilled' && result.value)
  return stored.includes(true) ? stored : Promise.all(sets)
}
