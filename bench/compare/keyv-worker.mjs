// The client process of one store in keyv.mjs.

import { readFileSync } from 'node:fs'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { Keyv } from 'keyv'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { Cluster } from '../../dist/ringspun.js'
import { kinds } from '../sample-values.mjs'
import { openRedis } from '../stores/redis.mjs'
import { scheduledMicros } from '../tools.mjs'
import { serveCalls } from '../worker-process.mjs'

const hotKeys = 200
const ttl = 3_600_000
const memory = 256 * 1024 * 1024
/** Within this time, the nodes have stored the writes that a cache has buffered. */
const settleMs = 300
const samples = kinds.rows.values[0]

let opened
let keyv
/** The keys from `oldest` up to `next` exist. */
let [oldest, next] = [0, 0]

async function openRingspun(name, dir) {
  const shared = { lingerMs: 0, memory: name === 'socket' ? name : undefined }
  const cluster = await Cluster.open({ conflicts: 'siblings', dir, shared, threads: 3, log: () => {} })
  const properties = { conflicts: 'last-write-wins', durability: 'memory', memory, n: 1, r: 1, w: 1 }
  return {
    store: keyvStore(
      name === 'bucket' ? cluster.bucket('keyv', properties) : cluster.cache('keyv', { memory }),
    ),
    pids: [Number(readFileSync(`${dir}/processes/pid`, 'latin1'))],
    async close() {
      await cluster.close()
      // Opening the directory for exclusive use waits until the holder has released it.
      await (await Cluster.open({ conflicts: 'siblings', dir, log: () => {} })).close()
    },
  }
}

/** The store sends one command per call, which is the least that any Redis adapter can do. */
async function openRedisStore(dir) {
  const server = await openRedis(dir)
  if (server === undefined) return undefined
  // Automatic pipelining would delay a single request.
  const client = server.client.duplicate({ enableAutoPipelining: false })
  return {
    store: {
      get: async (key) => (await client.get(key)) ?? undefined,
      set: async (key, value, ms) => (await client.set(key, value, 'PX', ms)) === 'OK',
      delete: async (key) => (await client.del(key)) > 0,
      clear: () => client.flushdb(),
    },
    pids: server.pids,
    close() {
      client.disconnect()
      return server.close()
    },
  }
}

const set = (key, at) => keyv.set(key, samples[at % samples.length], ttl)

/** Each resolves to whether the store has answered as expected. */
const operations = {
  hit: async (at) => (await keyv.get(`hot:${at % hotKeys}`)) !== undefined,
  async miss(at) {
    const key = `new:${next++}`
    if ((await keyv.get(key)) !== undefined) return false
    await nextTurn()
    return set(key, at)
  },
  set: (at) => set(`new:${next++}`, at),
  delete: () => keyv.delete(`new:${oldest++}`),
}

const calls = {
  async open(name, dir) {
    opened = await (name === 'redis' ? openRedisStore(dir) : openRingspun(name, `${dir}/${name}`))
    if (opened === undefined) return false
    keyv = new Keyv({ store: opened.store, throwOnErrors: true })
    for (let at = 0; at < hotKeys; at++) await set(`hot:${at}`, at)
    return true
  },
  async run(operation, callers, count) {
    const before = scheduledMicros(opened.pids)
    let started = 0
    const caller = async () => {
      while (started < count)
        if (!(await operations[operation](started++))) throw new Error(`a ${operation} had the wrong result`)
    }
    await Promise.all(Array.from({ length: callers }, caller))
    if (operation !== 'hit') await sleep(settleMs)
    return { cpu: (scheduledMicros(opened.pids) - before) / count }
  },
}

serveCalls(calls, () => opened?.close())
