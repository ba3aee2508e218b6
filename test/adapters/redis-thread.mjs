// A thread of redis.long.test.ts: attaches to the cluster, opens the cache with a tier of its own, and sets the values that it is told.

import { parentPort, workerData } from 'node:worker_threads'
import { Redis } from 'ioredis'
import { redisTier } from '../../dist/adapters/redis.js'
import { Cluster } from '../../dist/ringspun.js'

const { handle, path, prefix } = workerData
const cluster = await Cluster.attach(handle)
const cache = cluster.cache('users', { tier: redisTier(new Redis(path), { prefix }) })
parentPort.on('message', async ([key, value]) => {
  await cache.set(key, value)
  parentPort.postMessage('done')
})
