// The `ringspun/bentocache` entry point, which makes a cache or a bucket the second layer of a BentoCache
// store.

import type { Millis } from '../base/units.js'
import { TagRecords } from './bentocache-tags.js'
import type { BucketSource } from './checked-bucket.js'
import { openStore, type StoreSource } from './open-store.js'
import { checkPeerVersion } from './peer-versions.js'
import type { Store } from './store.js'

export type { BucketSource, StoreSource }

/** The driver interface that BentoCache calls. */
export interface BentocacheDriver {
  readonly type: 'l2'
  namespace(name: string): BentocacheDriver
  get(key: string): Promise<string | undefined>
  pull(key: string): Promise<string | undefined>
  set(key: string, value: string, ttl?: Millis): Promise<boolean>
  delete(key: string): Promise<boolean>
  deleteMany(keys: string[]): Promise<boolean>
  clear(): Promise<void>
  disconnect(): Promise<void>
}

const library = { adapter: 'bentocacheDriver', separator: ':', clearsByPrefix: true, role: 'cache' } as const

/**
 * Creates a second-layer driver: `bentostore().useL2Layer(bentocacheDriver(cluster.cache('bento')))`. A
 * bucket stores keys as `prefix:namespace:key`. The cluster stays open when BentoCache disconnects.
 */
export function bentocacheDriver(of: StoreSource): {
  readonly options: Record<string, unknown>
  readonly factory: (config: { readonly prefix?: string | undefined }) => BentocacheDriver
} {
  checkPeerVersion('bentocache')
  const stores = openStore<string>(of, library)
  const factory = ({ prefix }: { readonly prefix?: string | undefined }) => {
    const store = stores(String(prefix || ''))
    return driverOf(store, new TagRecords(store), '')
  }
  return { options: {}, factory }
}

/** BentoCache's namespaces are prefixes: the key `a:b` is also the key `b` of the namespace `a`. */
function driverOf(store: Store<string>, tags: TagRecords, prefix: string): BentocacheDriver {
  return {
    type: 'l2',
    namespace: (name) => driverOf(store, tags, `${prefix}${name}:`),
    get: (key) => tags.get(prefix, key),
    pull: (key) => store.pull(prefix + key),
    set: (key, value, ttl) => tags.set(prefix, key, value, ttl),
    delete: (key) => store.delete(prefix + key),
    deleteMany: async (keys) => {
      await store.deleteMany(keys.map((key) => prefix + key))
      return true
    },
    clear: async () => {
      await store.clear(prefix)
    },
    disconnect: async () => {},
  }
}
