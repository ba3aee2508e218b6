// The `ringspun/unstorage` entry point, which makes a cache or a bucket a driver for unstorage, and thus for
// Nitro's storage and caches.

import type { BucketSource } from './checked-bucket.js'
import { openStore, type StoreSource } from './open-store.js'
import { checkPeerVersion } from './peer-versions.js'

export type { BucketSource, StoreSource }

/** Options for storing an item. */
export interface SetOptions {
  /** The time until the item expires, in seconds. */
  readonly ttl?: number | undefined
}

/** A stored item: a string, or a raw value. It is null if the key is missing. */
export type Item = string | object | null

/** The driver interface that unstorage calls. */
export interface UnstorageDriver {
  readonly name: 'ringspun'
  hasItem(key: string): Promise<boolean>
  getItem(key: string): Promise<Item>
  getItems(items: { key: string }[]): Promise<{ key: string; value: Item }[]>
  getItemRaw(key: string): Promise<Item>
  setItem(key: string, value: string, options?: SetOptions): Promise<void>
  setItemRaw(key: string, value: string | object, options?: SetOptions): Promise<void>
  removeItem(key: string): Promise<void>
  /** Lists the keys of a bucket. On a cache, it fails with `option-invalid`. */
  getKeys(base: string | undefined): Promise<string[]>
  clear(base: string | undefined): Promise<void>
}

const library = { adapter: 'unstorageDriver', separator: ':', clearsByPrefix: true, isStorage: true }

/**
 * Creates a driver: `createStorage({ driver: unstorageDriver(cluster.cache('pages')) })`. A bucket stores
 * strings as strings, and raw items as bytes or plain data. As with other drivers, the `ttl` option of
 * `setItem` is in seconds.
 */
export function unstorageDriver(of: StoreSource): UnstorageDriver {
  checkPeerVersion('unstorage')
  const store = openStore<string | object>(of, library)('')
  const get = async (key: string) => (await store.get(key)) ?? null
  const set = async (key: string, value: string | object, options?: SetOptions) => {
    await store.set(key, value, options?.ttl ? options.ttl * 1000 : undefined)
  }
  return {
    name: 'ringspun',
    hasItem: (key) => store.has(key),
    getItem: get,
    getItems: async (items) => {
      const values = await store.getMany(items.map(({ key }) => key))
      return items.map(({ key }, index) => ({ key, value: values[index] ?? null }))
    },
    getItemRaw: get,
    setItem: set,
    setItemRaw: set,
    removeItem: async (key) => {
      await store.delete(key)
    },
    // unstorage ends a base with a colon, and passes none to mean all keys.
    getKeys: (base) => store.keys(base ?? ''),
    clear: async (base) => {
      await store.clear(base ?? '')
    },
  }
}
