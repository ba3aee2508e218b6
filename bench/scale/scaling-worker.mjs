// One client process of scaling.mjs, for ringspun or for Redis. Both store the same object, Redis as JSON.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { measure, priced, rate } from '../tools.mjs'
import { serveCalls } from '../worker-process.mjs'

const keys = Array.from({ length: 10_000 }, (_, at) => `user${at}`)
const value = { name: 'Ann', note: 'x'.repeat(200), orders: 3 }
const patient = { timeout: 60_000 }
let store

async function openRingspun({ build, dir, nodes }) {
  const { Cluster } = await import(pathToFileURL(join(build, 'dist/ringspun.js')))
  const cluster = await Cluster.open({ dir, nodes, shared: { lingerMs: 0 }, log: () => {} })
  const bucket = cluster.bucket('users', { conflicts: 'last-write-wins' })
  const cache = cluster.cache('pages', { ttl: 86_400_000 })
  return {
    get: async (key) => assert((await bucket.get(key)).value),
    hit: async (key) => assert(await cache.get(key)),
    set: (key) => cache.set(key, value),
    put: (key) => bucket.put(key, value, patient),
    fsyncs: () => cluster.status().nodes.reduce((sum, node) => sum + node.fsyncs, 0),
    flush: () => cluster.admin.flush(),
    close: () => cluster.close(),
  }
}

async function openRedis({ addresses }) {
  const { Redis } = await import('ioredis')
  const clients = addresses.map((address) => new Redis({ ...address, enableAutoPipelining: true }))
  const [volatile, durable] = clients
  return {
    get: async (key) => assert(JSON.parse(await durable.get(key))),
    hit: async (key) => assert(JSON.parse(await volatile.get(key))),
    set: (key) => volatile.set(key, JSON.stringify(value), 'EX', 86_400),
    put: (key) => durable.set(key, JSON.stringify(value)),
    close: () => Promise.all(clients.map((client) => client.quit())),
  }
}

serveCalls(
  {
    open: async (target) => {
      store = await (target.addresses === undefined ? openRingspun(target) : openRedis(target))
    },
    fill: async (method) => {
      for (let from = 0; from < keys.length; from += 500)
        await Promise.all(keys.slice(from, from + 500).map(store[method]))
    },
    run: (method, inFlight, seconds) => {
      const call = store[method]
      const operation = () => call(keys[Math.floor(Math.random() * keys.length)])
      // `rate` rarely reads the clock, so it would overrun its time on a slow disk.
      return priced(() => (method === 'put' ? measure : rate)(operation, inFlight, seconds))
    },
    fsyncs: () => store.fsyncs?.(),
    flush: () => store.flush?.(),
  },
  () => store?.close(),
)
