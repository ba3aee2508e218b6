// Times four bursts of memoized deletes in one build, for memoized-deletes.mjs.

import { pathToFileURL } from 'node:url'
import { Redis } from 'ioredis'

const [build, port] = process.argv.slice(2)
const { Cluster } = await import(pathToFileURL(`${build}/dist/ringspun.js`))
const { redisTier } = await import(pathToFileURL(`${build}/dist/adapters/redis.js`))

const redis = new Redis({ host: '127.0.0.1', port: Number(port) })
await redis.flushall()
const cluster = await Cluster.open({ threads: 0, nodes: 1, timeout: 30_000 })
const cache = cluster.cache('shop', {
  ttl: 86_400_000,
  tier: redisTier(redis, { prefix: 'shop:', timeout: 30_000 }),
})
const product = cache.cached(async (id) => ({ id }), { name: 'product' })
await product('warm')
const times = []
for (let burst = 0; burst < 4; burst++) {
  const startedAt = performance.now()
  await Promise.all(Array.from({ length: 1_000 }, (_, at) => product.delete(`${burst} ${at}`)))
  times.push(performance.now() - startedAt)
}
console.log(JSON.stringify({ first: times[0], fourth: times[3] }))
await cluster.close()
redis.disconnect()
