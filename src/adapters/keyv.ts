// The `ringspun/keyv` entry point, which makes a cache or a bucket the store of Keyv 5 or 6, and thus of
// libraries built on Keyv, such as cache-manager and cacheable.

import { RingspunError, withRemedy } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { describe } from '../client/arguments/keys.js'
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
  /** Under Keyv 6, which expects a result per key, it resolves to an array instead. */
  deleteMany(keys: readonly string[]): Promise<boolean>
  clear(): Promise<void>
  /** Lists the entries. On a cache with a tier or `home: 'all'`, it fails with `option-invalid`. */
  iterator(): AsyncGenerator<[key: string, value: unknown], void>
}

/**
 * Creates a store for one Keyv instance: `new Keyv({ store: keyvStore(cluster.cache('keyv')) })`. Each
 * instance needs its own store, but the stores can share a cache or a bucket. A second instance that would
 * mix its keys with those of the first throws `option-invalid`. A bucket stores keys as `namespace::key`,
 * and values as the strings that Keyv serializes.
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
  let isKeyv6 = false
  const keyv: KeyvStore = {
    namespace: undefined,
    // Keyv 5 has an iterator only for the dialects that it knows.
    opts: { dialect: 'redis', url: '' },
    // Keyv 6 recognizes a store by its `async` methods.
    get: async (key) => store().get(String(key)),
    getMany: async (keys) => store().getMany(keys.map(String)),
    has: async (key) => store().has(String(key)),
    set: async (key, value, ttl) => store().set(String(key), value, ttl),
    setMany: async (entries) =>
      store().setMany(entries.map(({ key, value, ttl }) => ({ key: String(key), value, ttl }))),
    delete: async (key) => store().delete(String(key)),
    deleteMany: async (keys) => {
      const existed = await store().deleteMany(keys.map(String))
      return isKeyv6 ? (existed as never) : existed.includes(true)
    },
    clear: async () => {
      await store().clear('')
    },
    async *iterator() {
      yield* await store().entries()
    },
  }
  onKeyv6(keyv, () => {
    isKeyv6 = true
    // Without `hasMany`, Keyv 6 keeps the namespace to itself, and clears it with a listing. Keyv 5 must not
    // see the method: it would prefix a key that already starts with the namespace, which its `set` does not.
    if (isCache(of) || isThenable(of)) keyv.hasMany ??= async (keys) => Promise.all(keys.map(keyv.has))
  })
  guardNamespace(keyv)
  return keyv
}

/** Only Keyv 6 reads `capabilities`, and it does so before it looks for methods. */
function onKeyv6(keyv: KeyvStore, notify: () => void): void {
  Object.defineProperty(keyv, 'capabilities', { get: () => void notify() })
}

/**
 * A store has one namespace, and cannot tell which instance calls it. It therefore refuses a second namespace
 * for a second instance. Each instance calls `on` once, before it sets its namespace.
 */
function guardNamespace(keyv: KeyvStore): void {
  let instances = 0
  let namespace: string | undefined
  const refuse = (): never => {
    const owner = namespace ? `the namespace ${describe(namespace)}` : 'no namespace'
    const reason = `this keyvStore already belongs to a Keyv instance with ${owner}`
    throw withRemedy(
      new RingspunError('option-invalid', reason, { option: 'store' }),
      'call keyvStore once for each Keyv instance; the stores can share a cache or a bucket',
    )
  }
  const on = () => {
    // An instance of Keyv 6 that has no namespace would silently adopt that of the first.
    if (instances > 0 && namespace && keyv.hasMany !== undefined) refuse()
    instances++
    return keyv
  }
  const set = (given: string | undefined) => {
    if (instances > 1 && (given || '') !== (namespace || '')) refuse()
    namespace = given
  }
  Object.defineProperties(keyv, { on: { value: on }, namespace: { get: () => namespace, set } })
}
