// A process that fills a persistent cache, flushes it, and waits to be killed.

import { Cluster } from '../../../dist/ringspun.js'

const cluster = await Cluster.open({
  dir: process.argv[2],
  nodes: 3,
  partitions: 8,
  memory: 32 * 1024 * 1024,
})
const cache = cluster.cache('kept', { ttl: 600_000, stale: 600_000, jitter: 0, keep: 'restart' })
for (let index = 0; index < 100; index++)
  await cache.set(`key ${index}`, index, { tags: [`tag ${index % 4}`] })
await cache.invalidate('tag 1')
await cluster.admin.flush()
await cache.invalidate('tag 2', 'gone')
process.stdout.write('filled\n')
