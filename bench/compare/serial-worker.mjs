// One contestant of serial.mjs, in a process of its own.

import { Cluster } from '../../dist/ringspun.js'
import { openLmdb, openSqlite } from '../stores/embedded.mjs'
import { openRedis, openRedisDurable } from '../stores/redis.mjs'
import { median, priced } from '../tools.mjs'
import { serveCalls } from '../worker-process.mjs'

const keys = 4_096
const value = Buffer.alloc(100, 'value')

async function openRingspun(dir, { threads, isCache }) {
  const cluster = await Cluster.open({ dir, threads })
  const close = () => cluster.close()
  if (isCache) {
    const cache = cluster.cache('rows', { ttl: 600_000 })
    return { set: (key, value) => cache.set(key, value), close }
  }
  const bucket = cluster.bucket('rows', { conflicts: 'last-write-wins' })
  return { set: (key, value) => bucket.put(key, value), close }
}

const openers = {
  ringspun: openRingspun,
  Redis: (dir, { isCache }) => (isCache ? openRedis(dir) : openRedisDurable(dir)),
  SQLite: (dir) => openSqlite(dir, { durable: true }),
  lmdb: (dir) => openLmdb(dir, { durable: true }),
}

let store
let written = 0

/** Returns false if the store is not installed. */
async function open(dir, contestant) {
  store = await openers[contestant.store](dir, contestant)
  return store !== undefined
}

function write(count) {
  return priced(async () => {
    const micros = []
    const from = performance.now()
    while (micros.length < count) {
      const calledAt = performance.now()
      await store.set(`key${written++ % keys}`, value)
      micros.push(1_000 * (performance.now() - calledAt))
    }
    return { count, perSecond: (1_000 * count) / (performance.now() - from), p50: median(micros) }
  }, store.pids)
}

serveCalls({ open, write }, () => store?.close())
