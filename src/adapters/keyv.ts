// The `ringspun/keyv` entry point, which makes a bucket the store of Keyv 5 or 6, and thus of libraries built
// on Keyv, such as cache-manager and cacheable.

import type { Millis } from '../base/units.js'
import { type BucketSource, checkedBucket, lifetime } from './checked-bucket.js'
import { checkPeerVersion } from './peer-versions.js'

export type { BucketSource }

/** The store interface that Keyv calls. Keyv 6 converts its expiry timestamps to the TTLs used here. */
export interface KeyvStore {
  /** The namespace, which Keyv sets. Keys in other namespaces are neither visible nor cleared. */
  namespace: string | undefined
  readonly opts: Record<string, unknown>
  get(key: string): Promise<unknown>
  getMany(keys: readonly string[]): Promise<unknown[]>
  has(key: string): Promise<boolean>
  set(key: string, value: unknown, ttl?: Millis): Promise<boolean>
  setMany(
    entries: readonly { readonly key: string; readonly value: unknown; readonly ttl?: Millis | undefined }[],
  ): Promise<boolean[]>
  delete(key: string): Promise<boolean>
  deleteMany(keys: readonly string[]): Promise<boolean>
  clear(): Promise<void>
  iterator(): AsyncGenerator<[key: string, value: unknown], void>
}

/**
 * Creates a store for one Keyv instance: `new Keyv({ store: keyvStore(cluster.bucket('cache')) })`. Each
 * instance needs its own store, but the stores can share a bucket. Keys are stored as `namespace::key`, and
 * values as the strings that Keyv serializes.
 */
export function keyvStore(of: BucketSource): KeyvStore {
  checkPeerVersion('keyv')
  const bucket = checkedBucket<unknown>(of, 'keyvStore')
  const prefix = () => (store.namespace ? `${store.namespace}::` : '')
  const full = (key: string) => prefix() + key
  const store: KeyvStore = {
    namespace: undefined,
    // Keyv 5 has an iterator only for the dialects that it knows.
    opts: { dialect: 'redis', url: '' },
    get: async (key) => (await bucket.get(full(key))).value,
    getMany: async (keys) => (await bucket.getMany(keys.map(full))).map(({ value }) => value),
    has: (key) => bucket.has(full(key)),
    set: async (key, value, ttl) => {
      const stored = full(key)
      await bucket.replace([stored], (opened) => opened.put(stored, value, lifetime(ttl)))
      return true
    },
    setMany: async (entries) => {
      const puts = entries.map(({ key, value, ttl }) => [full(key), value, lifetime(ttl)] as const)
      const keys = puts.map(([key]) => key)
      await bucket.replace(keys, (opened) => opened.putMany(puts))
      return entries.map(() => true)
    },
    delete: (key) => bucket.delete(full(key)),
    deleteMany: async (keys) => bucket.deleteMany(keys.map(full)),
    clear: async () => {
      await bucket.clear(prefix())
    },
    async *iterator() {
      const scope = { prefix: prefix() }
      const entries = await bucket.read(scope, (opened) => opened.entries({ ...scope, keyType: 'text' }))
      for await (const { key, values } of entries) yield [key.slice(scope.prefix.length), values.at(-1)]
    },
  }
  return store
}
