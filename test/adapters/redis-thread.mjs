// A thread for redis.long.test.ts. It attaches to the cluster, opens the cache with its own tier, and sets
// the values that it receives.

import { parentPort, workerData } from 'node:worker_threads'
import { Redis } from 'ioredis'
import { redisTier } from '../../dist/adapters/redis.js'
import { Cluster } from '../../dist/ringspun.js'

const { handle, path, options } = workerData
const cluster = await Cluster.attach(handle)
const cache = cluster.cache('users', { tier: redisTier(new Redis(path), options) })
parentPort.on('message', async ([key, value]) => {
  await cache.set(key, value)
  parentPort.postMessage('done')
})
