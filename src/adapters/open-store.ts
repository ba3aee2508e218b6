// Chooses the store for the argument of an adapter: a cache, a bucket, or a promise of either.
//
// Invariant: calls reach the store in the order in which they were made. If it does not open, every call
// fails with that error.

import type { Bucket } from '../client/api/api.js'
import type { Cache } from '../client/cache/api/api.js'
import { warnOnce } from './adapter-bucket.js'
import { BucketStore } from './bucket-store.js'
import { CacheStore } from './cache-store.js'
import { checkedBucket, isCache, isThenable } from './checked-bucket.js'
import { HashedKeys, type Stored } from './hashed-keys.js'
import type { Library, Store } from './store.js'

/** A cache or a bucket, or a promise of one. Calls wait until the promise is settled. */
export type StoreSource = Cache<unknown> | Bucket<unknown> | PromiseLike<Cache<unknown> | Bucket<unknown>>

/** Returns the store for a namespace. The empty string stands for no namespace. */
export type Namespaces<T> = (namespace: string) => Store<T>

interface Opening<T> {
  readonly promise: Promise<Namespaces<T>>
  /** Once this is set, every call starts synchronously, including the first call of a namespace. */
  opened?: Namespaces<T>
}

/** Throws `option-invalid` for an unsuitable argument. If a promise yields one, every call fails that way. */
export function openStore<T>(source: StoreSource, library: Library): Namespaces<T> {
  if (!isThenable(source)) return namespacesOf(source, library)
  const opening: Opening<T> = {
    promise: Promise.resolve(source).then((opened) => namespacesOf<T>(opened, library)),
  }
  const setOpen = (namespaces: Namespaces<T>) => {
    opening.opened = namespaces
  }
  // Registered first, so that it runs right before the calls that have waited. A store that is never called
  // must not cause an unhandled rejection.
  opening.promise.then(setOpen, () => {})
  return (namespace) => whenOpen(opening, namespace, library)
}

function namespacesOf<T>(opened: Cache<unknown> | Bucket<unknown>, library: Library): Namespaces<T> {
  if (isCache(opened))
    return (namespace) => new HashedKeys<T>(new CacheStore<Stored<T>>(opened, library, namespace))
  const bucket = checkedBucket<Stored<T>>(opened, library.adapter, { acceptsCache: true })
  return (namespace) => new HashedKeys<T>(new BucketStore(bucket, library, namespace))
}

function whenOpen<T>(opening: Opening<T>, namespace: string, { adapter }: Library): Store<T> {
  let store: Store<T> | undefined
  const call = <R>(
    run: (open: Store<T>) => Promise<R>,
    onFailure?: (error: unknown) => never,
  ): Promise<R> => {
    store ??= opening.opened?.(namespace)
    return store === undefined ? opening.promise.then(() => call(run), onFailure) : run(store)
  }
  const warnAndThrow = (error: unknown): never => {
    warnOnce(adapter, error, 'could not write to its cache or bucket')
    throw error
  }
  return {
    get: (key) => call((open) => open.get(key)),
    getMany: (keys) => call((open) => open.getMany(keys)),
    has: (key) => call((open) => open.has(key)),
    set: (key, value, ttl) => call((open) => open.set(key, value, ttl), warnAndThrow),
    setMany: (entries) => call((open) => open.setMany(entries), warnAndThrow),
    getOrAdd: (key, value, ttl) => call((open) => open.getOrAdd(key, value, ttl)),
    delete: (key) => call((open) => open.delete(key), warnAndThrow),
    deleteMany: (keys) => call((open) => open.deleteMany(keys), warnAndThrow),
    pull: (key) => call((open) => open.pull(key), warnAndThrow),
    clear: (prefix) => call((open) => open.clear(prefix), warnAndThrow),
    keys: (prefix) => call((open) => open.keys(prefix)),
    entries: () => call((open) => open.entries()),
    mayEvict: () => call((open) => open.mayEvict()),
  }
}
