// A process that deletes, sets and invalidates values in a persistent cache, and kills itself with SIGKILL as
// soon as those calls return.

import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../../dist/ringspun.js'

const cluster = await Cluster.open({
  dir: process.argv[2],
  nodes: 3,
  partitions: 8,
  memory: 32 * 1024 * 1024,
})
const cache = cluster.cache('kept', { ttl: 600_000, keep: 'restart' })
const part = cache.namespace('part')
for (const key of ['stays', 'deleted', 'set']) await cache.set(key, 'old')
await part.set('tagged', 'old', { tags: ['tag'] })
await cluster.admin.flush()
await sleep(100)
await Promise.all([cache.delete('deleted'), cache.set('set', 'new'), part.invalidate('tag')])
process.kill(process.pid, 'SIGKILL')
