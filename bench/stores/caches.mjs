// The caches that bench/compare/cache.mjs compares. `share` opens the part that the threads of a process
// share, and returns undefined if the cache is not installed. `open` runs in each thread. Its `get` returns a
// key's value, and calls `load` on a miss.
//
// Every cache gets the same total memory across all threads. For lru-cache and cacheable, only keys and
// values count, which favors them.

import { Cluster } from '../../dist/index.js'
import { optional, startProgram, until } from '../../scripts/servers/program.mjs'

const nothing = { handle: undefined, close: async () => {} }

async function shareCluster({ bytes }) {
  const cluster = await Cluster.open({ log: () => {} })
  // The first thread to open a cache decides how much memory it has.
  cluster.cache('bench', { memory: bytes })
  return { handle: cluster.handle(), close: () => cluster.close() }
}

async function openShared({ handle, load, bytes }) {
  const cluster = await Cluster.attach(handle)
  const cache = cluster.cache('bench', { memory: bytes, ttl: Number.POSITIVE_INFINITY })
  return { get: (key) => cache.getOrSet(key, ({ key }) => load(key)), close: () => cluster.close() }
}

const lru = await optional('lru-cache')
const cacheable = await optional('cacheable')
const bentocache = await optional('bentocache')
const memoryDriver = await optional('bentocache/drivers/memory')
const redis = await optional('redis')

export function openLru(maxSize, load) {
  return new lru.LRUCache({
    maxSize,
    sizeCalculation: (value, key) => value.length + key.length,
    // Without `ignoreFetchAbort`, a load fails if its entry is evicted in the meantime.
    ...(load && { fetchMethod: load, ignoreFetchAbort: true }),
  })
}

async function openOwnLru({ load, bytes, threads }) {
  const cache = openLru(Math.floor(bytes / threads), load)
  return { get: (key) => cache.get(key) ?? cache.fetch(key), close: () => {} }
}

async function openCacheable({ load, entries, threads }) {
  // cacheable limits entries, not bytes. Strings need no cloning.
  const primary = cacheable.createKeyv({ lruSize: Math.ceil(entries / threads), useClone: false })
  const cache = new cacheable.Cacheable({ primary })
  return { get: (key) => cache.getOrSet(key, () => load(key)), close: () => cache.disconnect() }
}

/** Opens single-threaded caches for `entries` entries, with their default settings. */
export async function openOthers(entries) {
  const never = () => {
    throw new Error('all keys have a value')
  }
  const found = {}
  if (lru !== undefined) {
    const own = new lru.LRUCache({ max: entries })
    found['lru-cache'] = { get: (key) => own.get(key), set: (key, value) => own.set(key, value) }
  }
  if (cacheable !== undefined) {
    const own = new cacheable.Cacheable()
    found.cacheable = { get: (key) => own.getOrSet(key, never), set: (key, value) => own.set(key, value) }
  }
  if (bentocache !== undefined && memoryDriver !== undefined) {
    const store = bentocache.bentostore().useL1Layer(memoryDriver.memoryDriver({ maxItems: entries }))
    const own = new bentocache.BentoCache({ default: 'memory', stores: { memory: store } })
    found.BentoCache = {
      get: (key) => own.getOrSet({ key, factory: never }),
      set: (key, value) => own.set({ key, value, ttl: '1h' }),
      close: () => own.disconnectAll(),
    }
  }
  return found
}

/** `share` is the server's fraction of the memory. The clients get the rest. */
const shareRedis =
  (share) =>
  async ({ bytes, dir }) => {
    if (redis === undefined) return undefined
    const path = `${dir}/redis.sock`
    const args = [
      '--port',
      '0',
      '--unixsocket',
      path,
      '--save',
      '',
      '--dir',
      dir,
      '--maxmemory-policy',
      'allkeys-lru',
    ]
    const server = await startProgram('redis-server', args, dir)
    if (server === undefined) return undefined
    const client = redis.createClient({ socket: { path } })
    // The first attempts fail while the server starts, and the client retries.
    client.on('error', () => {})
    await client.connect()
    await until('redis-server', () => client.ping())
    const [, used] = /used_memory:(\d+)/.exec(await client.info('memory'))
    await client.configSet('maxmemory', String(Number(used) + Math.floor(bytes * share)))
    await client.close()
    return { handle: path, close: () => server.stop() }
  }

const openRedis =
  (own) =>
  async ({ handle, load, entries, threads }) => {
    const maxEntries = Math.floor((entries * own) / threads)
    const client = redis.createClient({
      RESP: 3,
      socket: { path: handle },
      ...(own > 0 && { clientSideCache: { ttl: 0, maxEntries, evictPolicy: 'LRU' } }),
    })
    await client.connect()
    const loads = new Map()
    const loadOnce = async (key) => {
      try {
        const value = await load(key)
        await client.set(key, value)
        return value
      } finally {
        loads.delete(key)
      }
    }
    const get = async (key) => {
      const known = await client.get(key)
      if (known !== null) return known
      if (!loads.has(key)) loads.set(key, loadOnce(key))
      return loads.get(key)
    }
    return { get, close: () => client.close() }
  }

export const caches = {
  'ringspun, shared': { share: shareCluster, open: openShared },
  'lru-cache': { share: async () => lru && nothing, open: openOwnLru },
  cacheable: { share: async () => cacheable && nothing, open: openCacheable },
  redis: { share: shareRedis(1), open: openRedis(0) },
  'redis, client-side caching': { share: shareRedis(0.5), open: openRedis(0.5) },
}
export const names = Object.keys(caches)
