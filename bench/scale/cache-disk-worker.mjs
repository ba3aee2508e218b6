// The application of cache-disk.mjs: it loads new keys into a kept cache, and puts to a bucket in between.

import { randomBytes } from 'node:crypto'
import { Cluster } from '../../dist/ringspun.js'

const { dir, nodes, store, disk, valueBytes, from } = JSON.parse(process.argv[2])
const cluster = await Cluster.open({ dir, nodes, store, conflicts: 'last-write-wins', timeout: 60_000 })
const cache = cluster.cache('thumbnails', { ttl: 86_400_000, memory: 8 << 20, keep: 'restart', disk })
const orders = cluster.bucket('orders')
const batch = 20
for (let loaded = from; ; loaded += batch) {
  const load = (_, at) => cache.getOrSet(`image-${loaded + at}`, () => randomBytes(valueBytes))
  await Promise.all([...Array.from({ length: batch }, load), orders.put(`order-${loaded}`, loaded)])
  process.send({ loaded: loaded + batch, diskBytes: cache.stats().diskBytes })
}
