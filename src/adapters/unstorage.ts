// The `ringspun/unstorage` entry point, which makes a cache or a bucket a driver for unstorage, and thus for
// Nitro's storage and caches.

import { types } from 'node:util'
import { isBytes } from '../base/bytes.js'
import { type BucketSource, millisOf } from './checked-bucket.js'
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
  /** Lists the keys under a base. On a cache with a tier or `home: 'all'`, it fails with `option-invalid`. */
  getKeys(base: string | undefined): Promise<string[]>
  clear(base: string | undefined): Promise<void>
}

const library = { adapter: 'unstorageDriver', separator: ':', clearsByPrefix: true, role: 'storage' } as const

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
    await store.set(key, value, ttlOf(options))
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
    setItemRaw: async (key, value, options) => set(key, storable(value), options),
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

/** Converts the lifetime to milliseconds. An unreadable one is passed on, for the store to refuse. */
function ttlOf(options: SetOptions | undefined): unknown {
  try {
    return millisOf(options?.ttl) * 1000
  } catch {
    return options?.ttl
  }
}

/** Binary data of any type, such as the body of a response, is stored as its bytes. */
function storable(raw: string | object): string | object {
  if (types.isAnyArrayBuffer(raw)) return new Uint8Array(raw)
  return ArrayBuffer.isView(raw) && !isBytes(raw)
    ? new Uint8Array(raw.buffer, raw.byteOffset, raw.byteLength)
    : raw
}
