// The `ringspun/unstorage` entry point, which makes a bucket a driver for unstorage, and thus for Nitro's
// storage and caches.

import type { PutOptions } from '../client/api/api.js'
import { type BucketSource, checkedBucket } from './checked-bucket.js'
import { checkPeerVersion } from './peer-versions.js'

export type { BucketSource }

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
  getKeys(base: string | undefined): Promise<string[]>
  clear(base: string | undefined): Promise<void>
}

/**
 * Creates a driver: `createStorage({ driver: unstorageDriver(cluster.bucket('storage')) })`. Strings are
 * stored as strings, and raw items as bytes or plain data. As with other drivers, the `ttl` option of
 * `setItem` is in seconds.
 */
export function unstorageDriver(of: BucketSource): UnstorageDriver {
  checkPeerVersion('unstorage')
  const bucket = checkedBucket<string | object>(of, 'unstorageDriver')
  const get = async (key: string) => (await bucket.get(key)).value ?? null
  const set = async (key: string, value: string | object, options?: SetOptions) => {
    await bucket.write([key], (opened) => opened.put(key, value, expiryOf(options)))
  }
  return {
    name: 'ringspun',
    hasItem: (key) => bucket.has(key),
    getItem: get,
    getItems: async (items) => {
      const results = await bucket.getMany(items.map(({ key }) => key))
      return items.map(({ key }, index) => ({ key, value: results[index]?.value ?? null }))
    },
    getItemRaw: get,
    setItem: set,
    setItemRaw: set,
    removeItem: async (key) => {
      await bucket.delete(key)
    },
    getKeys: async (base) => {
      const keys: string[] = []
      // unstorage ends a base with a colon, and passes none to mean all keys.
      const prefix = base ?? ''
      const listed = await bucket.read({ prefix }, (opened) => opened.keys({ prefix, keyType: 'text' }))
      for await (const key of listed) keys.push(key)
      return keys
    },
    clear: async (base) => {
      await bucket.clear(base ?? '')
    },
  }
}

function expiryOf(options: SetOptions | undefined): PutOptions {
  return options?.ttl ? { ttl: options.ttl * 1000 } : {}
}
