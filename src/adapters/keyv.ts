// The `ringspun/keyv` entry point, which makes a cache or a bucket the store of Keyv 5 or 6, and thus of
// libraries built on Keyv, such as cache-manager and cacheable.

import type { Millis } from '../base/units.js'
import { type BucketSource, isCache, isThenable } from './checked-bucket.js'
import { openStore, type StoreSource } from './open-store.js'
import { checkPeerVersion } from './peer-versions.js'
import type { Store } from './store.js'

export type { BucketSource, StoreSource }

/** The store interface that Keyv calls. Keyv 6 converts its expiry timestamps to the TTLs used here. */
export interface KeyvStore {
  /** The namespace, which Keyv sets. Keys in other namespaces are neither visible nor cleared. */
  namespace: string | undefined
  readonly opts: Record<string, unknown>
  get(key: string): Promise<unknown>
  getMany(keys: readonly string[]): Promise<unknown[]>
  has(key: string): Promise<boolean>
  /** Present only under Keyv 6, and only on a cache or a promise. */
  hasMany?(keys: readonly string[]): Promise<boolean[]>
  set(key: string, value: unknown, ttl?: Millis): Promise<boolean>
  setMany(
    entries: readonly { readonly key: string; readonly value: unknown; readonly ttl?: Millis | undefined }[],
  ): Promise<boolean[]>
  delete(key: string): Promise<boolean>
  deleteMany(keys: readonly string[]): Promise<boolean>
  clear(): Promise<void>
  /** Lists the entries of a bucket. On a cache, it fails with `option-invalid`. */
  iterator(): AsyncGenerator<[key: string, value: unknown], void>
}

/**
 * Creates a store for one Keyv instance: `new Keyv({ store: keyvStore(cluster.cache('keyv')) })`. Each
 * instance needs its own store, but the stores can share a cache or a bucket. A bucket stores keys as
 * `namespace::key`, and values as the strings that Keyv serializes.
 */
export function keyvStore(of: StoreSource): KeyvStore {
  checkPeerVersion('keyv')
  const namespaces = openStore<unknown>(of, { adapter: 'keyvStore', separator: '::' })
  let last: { readonly namespace: string; readonly store: Store<unknown> } | undefined
  // Keyv sets the namespace after the store has been created, and may change it.
  const store = () => {
    const namespace = String(keyv.namespace || '')
    if (last?.namespace !== namespace) last = { namespace, store: namespaces(namespace) }
    return last.store
  }
  const keyv: KeyvStore = {
    namespace: undefined,
    // Keyv 5 has an iterator only for the dialects that it knows.
    opts: { dialect: 'redis', url: '' },
    // Keyv 6 recognizes a store by its `async` methods.
    get: async (key) => store().get(String(key)),
    getMany: async (keys) => store().getMany(keys.map(String)),
    has: async (key) => store().has(String(key)),
    set: async (key, value, ttl) => {
      await store().set(String(key), value, ttl)
      return true
    },
    setMany: async (entries) => {
      await store().setMany(entries.map(({ key, value, ttl }) => ({ key: String(key), value, ttl })))
      return entries.map(() => true)
    },
    delete: async (key) => store().delete(String(key)),
    deleteMany: async (keys) => store().deleteMany(keys.map(String)),
    clear: async () => {
      await store().clear('')
    },
    async *iterator() {
      yield* await store().entries()
    },
  }
  if (isCache(of) || isThenable(of)) offerHasManyToKeyv6(keyv)
  return keyv
}

/**
 * Without `hasMany`, Keyv 6 keeps the namespace to itself, and clears it with a listing. Keyv 5 must not see
 * the method: it would prefix a key that already starts with the namespace, which its `set` does not do.
 * Only Keyv 6 reads `capabilities`, and it does so before it looks for methods.
 */
function offerHasManyToKeyv6(keyv: KeyvStore): void {
  Object.defineProperty(keyv, 'capabilities', {
    get: () => {
      keyv.hasMany ??= async (keys) => Promise.all(keys.map(keyv.has))
      return undefined
    },
  })
}
