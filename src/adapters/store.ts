// The calls that the adapters for Keyv, BentoCache and unstorage make on a cache (cache-store.ts) or on a
// bucket (bucket-store.ts).

import type { Millis } from '../base/units.js'

export interface StoreEntry<T> {
  readonly key: string
  readonly value: T
  /** The lifetime that the library has passed, if any. */
  readonly ttl?: Millis | undefined
}

/** One namespace of a cache or bucket. A read sees this thread's earlier writes and clears. */
export interface Store<T> {
  get(key: string): Promise<T | undefined>
  getMany(keys: readonly string[]): Promise<(T | undefined)[]>
  has(key: string): Promise<boolean>
  set(key: string, value: T, ttl: Millis | undefined): Promise<unknown>
  setMany(entries: readonly StoreEntry<T>[]): Promise<unknown>
  /** Resolves to whether the key existed. */
  delete(key: string): Promise<boolean>
  /** Resolves to whether any of the keys existed. */
  deleteMany(keys: readonly string[]): Promise<boolean>
  /** Deletes a key, and resolves to its value. */
  pull(key: string): Promise<T | undefined>
  /** Removes the keys with this prefix, which is empty or ends with a colon. */
  clear(prefix: string): Promise<unknown>
  keys(prefix: string): Promise<string[]>
  entries(): Promise<AsyncIterable<[key: string, value: T | undefined]>>
}

/** How a library uses its store. */
export interface Library {
  /** The name of the adapter's function. It appears in messages, and in the keys of a cache. */
  readonly adapter: string
  /** What follows the namespace in the keys of a bucket. */
  readonly separator: string
  /** Whether the library passes a prefix to `clear`. */
  readonly clearsByPrefix?: boolean
  /** Whether the library treats a bucket as storage, where a refused write must keep the old value. */
  readonly isStorage?: boolean
}
