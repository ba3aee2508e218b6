// The durable stores that the `breadth` benchmark compares: a ringspun bucket, lmdb-js and Redis. All fsync
// every commit. Each has `load` for many rows and `close`, and exposes its own API for everything else. An
// opener returns undefined if its store is not installed.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { chunksOf } from '../tools.mjs'
import { openRedisDurable } from './redis.mjs'

export const modes = {
  exact: { exact: true },
  lww: { conflicts: 'last-write-wins' },
  siblings: { conflicts: 'siblings' },
}

async function openRingspun({ dir, build, threads, mode }) {
  const { Cluster } = await import(pathToFileURL(join(build, 'dist/ringspun.js')))
  const cluster = await Cluster.open({ dir: `${dir}/data`, nodes: 3, threads, timeout: 60_000 })
  const bucket = cluster.bucket('rows', modes[mode])
  return {
    cluster,
    bucket,
    command: (...args) => promisify(execFile)(process.execPath, [join(build, 'dist/cli/main.cjs'), ...args]),
    async load(rows) {
      for (const chunk of chunksOf(rows, 100_000)) await bucket.putMany(chunk)
    },
    close: () => cluster.close(),
  }
}

async function openLmdbTables({ dir }) {
  // That module also loads this build's RocksDB, which must stay out of another build's process.
  const { openLmdb } = await import('./embedded.mjs')
  const store = await openLmdb(dir, { durable: true, isBytes: false })
  if (store === undefined) return undefined
  const { root, close } = store
  const [db, index] = ['rows', 'index'].map((name) => root.openDB(name))
  return { root, db, index, load: (rows) => rows.map((row) => db.put(...row)).at(-1), close }
}

/** Each script is a conditional write, which Redis has no command for. */
const scripts = {
  compareAndSet: {
    numberOfKeys: 1,
    lua: `if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return 0 end
      redis.call('SET', KEYS[1], ARGV[2])
      return 1`,
  },
  compareAndSetBoth: {
    numberOfKeys: 2,
    lua: `for i = 1, 2 do if (redis.call('GET', KEYS[i]) or '') ~= ARGV[i] then return 0 end end
      redis.call('MSET', KEYS[1], ARGV[3], KEYS[2], ARGV[4])
      return 1`,
  },
  unlock: {
    numberOfKeys: 1,
    lua: `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end`,
  },
}

/** Automatic pipelining only delays a single request, so only the client `pipelined` uses it. */
async function openRedisClients({ dir }) {
  const server = await openRedisDurable(dir)
  if (server === undefined) return undefined
  const clients = []
  const connect = (options) => {
    clients.push(server.client.duplicate({ enableAutoPipelining: false, scripts, ...options }))
    return clients.at(-1)
  }
  const [client, pipelined] = [connect(), connect({ enableAutoPipelining: true })]
  await Promise.all(clients.map((each) => each.ping()))
  const asJson = (rows) => rows.flatMap(([key, value]) => [key, JSON.stringify(value)])
  return {
    client,
    pipelined,
    connect,
    pids: server.pids,
    serverDir: server.dir,
    load: (rows) => Promise.all(chunksOf(rows, 1_000).map((chunk) => client.mset(asJson(chunk)))),
    close() {
      for (const each of clients) each.disconnect()
      return server.close()
    },
  }
}

export const openers = { ringspun: openRingspun, lmdb: openLmdbTables, redis: openRedisClients }
