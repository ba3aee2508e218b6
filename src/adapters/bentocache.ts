// The `ringspun/bentocache` entry point, which makes a bucket the second layer of a BentoCache store.

import type { Millis } from '../base/units.js'
import type { AdapterBucket } from './adapter-bucket.js'
import { type BucketSource, checkedBucket, lifetime } from './checked-bucket.js'
import { checkPeerVersion } from './peer-versions.js'

export type { BucketSource }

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

/**
 * Creates a second-layer driver: `bentostore().useL2Layer(bentocacheDriver(cluster.bucket('cache')))`. Keys
 * are stored as `prefix:namespace:key`. The cluster stays open when BentoCache disconnects.
 */
export function bentocacheDriver(of: BucketSource): {
  readonly options: Record<string, unknown>
  readonly factory: (config: { readonly prefix?: string | undefined }) => BentocacheDriver
} {
  checkPeerVersion('bentocache')
  const bucket = checkedBucket<string>(of, 'bentocacheDriver')
  return { options: {}, factory: ({ prefix }) => driverOf(bucket, prefix ? `${prefix}:` : '') }
}

function driverOf(bucket: AdapterBucket<string>, prefix: string): BentocacheDriver {
  return {
    type: 'l2',
    namespace: (name) => driverOf(bucket, `${prefix}${name}:`),
    get: async (key) => (await bucket.get(prefix + key)).value,
    pull: (key) =>
      bucket.write(
        [prefix + key],
        async (opened) => (await opened.delete(prefix + key, { returnPrevious: true })).previous[0],
      ),
    set: async (key, value, ttl) => {
      await bucket.replace([prefix + key], (opened) => opened.put(prefix + key, value, lifetime(ttl)))
      return true
    },
    delete: (key) => bucket.delete(prefix + key),
    deleteMany: async (keys) => {
      await bucket.deleteMany(keys.map((key) => prefix + key))
      return true
    },
    clear: async () => {
      await bucket.clear(prefix)
    },
    disconnect: async () => {},
  }
}
