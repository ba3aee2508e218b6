// The client process of one store in cache-aside.mjs.

import { readFileSync } from 'node:fs'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from '../../dist/ringspun.js'
import { kinds } from '../sample-values.mjs'
import { openRedis } from '../stores/redis.mjs'
import { median, scheduledMicros } from '../tools.mjs'
import { serveCalls } from '../worker-process.mjs'

const capacity = 3_000
const hotKeys = 200
const ttl = 600_000
/** Its multiples spread the misses evenly among the hits. */
const goldenRatio = 0.618034

let store
let samples
let requests = 0
let loads = 0

async function ringspunStore(transport, dir) {
  const shared = { lingerMs: 0, memory: transport === 'socket' ? transport : undefined }
  const cluster = await Cluster.open({ dir, shared, threads: 3, log: () => {} })
  let cache
  return {
    pids: [Number(readFileSync(`${dir}/processes/pid`, 'latin1'))],
    reset(name, bytes) {
      cache = cluster.cache(name, { ttl, memory: Math.max(1 << 20, Math.round(capacity * bytes)) })
    },
    getOrSet: (key, load) => cache.getOrSet(key, load),
    set: (key, value) => cache.set(key, value),
    close: () => cluster.close(),
  }
}

async function redisStore(dir) {
  const server = await openRedis(dir)
  if (server === undefined) return undefined
  // Automatic pipelining would only delay a single request.
  const client = server.client.duplicate({ enableAutoPipelining: false })
  await client.config('SET', 'maxmemory-policy', 'allkeys-lru')
  const set = (key, value) => client.set(key, JSON.stringify(value), 'PX', ttl)
  return {
    pids: server.pids,
    reset: () => Promise.all([client.flushall(), client.config('SET', 'maxmemory', 0)]),
    limit: async () => client.config('SET', 'maxmemory', /used_memory:(\d+)/.exec(await client.info())[1]),
    async getOrSet(key, load) {
      const text = await client.get(key)
      if (text !== null) return JSON.parse(text)
      const value = await load()
      await set(key, value)
      return value
    },
    set,
    close() {
      client.disconnect()
      return server.close()
    },
  }
}

const noStore = {
  pids: [],
  getOrSet: async (key, load) => (key.startsWith('hot') ? samples[0] : load()),
  set: async () => {},
}

const nextSample = () => samples[loads++ % samples.length]

function request(hitPercent, method) {
  const isHot = ((++requests * goldenRatio) % 1) * 100 < hitPercent
  const key = isHot ? `hot:${requests % hotKeys}` : `new:${requests}`
  return method === 'set' ? store.set(key, nextSample()) : store.getOrSet(key, () => nextTurn(nextSample()))
}

async function repeat(count, hitPercent, method = 'getOrSet') {
  const end = requests + count
  const caller = async () => {
    while (requests < end) await request(hitPercent, method)
  }
  await Promise.all(Array.from({ length: 4 }, caller))
}

const calls = {
  async open(name, dir) {
    if (name === 'none') store = noStore
    else store = await (name === 'redis' ? redisStore(dir) : ringspunStore(name, `${dir}/${name}`))
    return store !== undefined
  },
  async warm(value, count) {
    samples = value === 'row' ? kinds.rows.values[0] : kinds.response.values
    await store.reset?.(value, JSON.stringify(samples).length / samples.length)
    await repeat(capacity, 0)
    await store.limit?.()
    await repeat(count / 2, 0, 'set')
    await repeat(count, 30)
    await repeat(count, 100)
  },
  async run(method, hitPercent, count, rate) {
    await repeat(hotKeys, 100)
    const [cpuBefore, loadsBefore, start] = [scheduledMicros(store.pids), loads, performance.now()]
    const micros = []
    for (let at = 0; at < count; at++) {
      const earlyMs = start + (at * 1000) / rate - performance.now()
      if (earlyMs > 0) await sleep(Math.ceil(earlyMs))
      const sentAt = performance.now()
      await request(hitPercent, method)
      micros.push(1000 * (performance.now() - sentAt))
    }
    const cpu = (scheduledMicros(store.pids) - cpuBefore) / count
    return { cpu, p50: median(micros), hitPercent: 100 - (100 * (loads - loadsBefore)) / count }
  },
}

serveCalls(calls, () => store?.close?.())
