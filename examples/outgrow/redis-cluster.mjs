// A cache holds more than any host, because its tier is a Redis or Valkey Cluster. Here, the hosts are two
// clusters in one process. The program writes 8 MB under a new prefix. All but one small key expire soon.
// Run it with: node examples/outgrow/redis-cluster.mjs redis://HOST:PORT

import { randomUUID } from 'node:crypto'
import { Cluster as RedisCluster } from 'ioredis'
import { Cluster } from 'ringspun'
import { redisTier } from 'ringspun/redis'

const [url] = process.argv.slice(2)
if (!url) throw new Error('pass the URL of one server of a Redis Cluster')
const redis = new RedisCluster([url])
const prefix = `pages-${randomUUID()}:`

const hosts = [await Cluster.open(), await Cluster.open()]
const [oslo, rome] = hosts.map((cluster) => {
  const tier = redisTier(redis, { prefix, timeout: 30_000 })
  return cluster.cache('pages', { ttl: 300_000, memory: 2 * 2 ** 20, tier })
})

const paths = Array.from({ length: 400 }, (_, id) => `/products/${id}`)
const render = (path) => path.padEnd(20_000, '.')
for (const path of paths) await oslo.set(path, render(path))
console.log('Oslo stores 8 MB of pages, although each host has only 2 MiB for them.')

let found = 0
for (const path of paths) if ((await rome.get(path)) === render(path)) found++
console.log(`Rome finds ${found} of ${paths.length} pages.`)

await Promise.all(hosts.map((cluster) => cluster.close()))
redis.disconnect()
