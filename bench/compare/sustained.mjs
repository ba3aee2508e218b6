// How many puts per second can each store sustain? Each store gets a new directory, a warm-up, and one round
// of random puts that is long enough to include flushes and compactions. The clock stops when ringspun has
// flushed everything. Only one store runs at a time, because background work would slow the next one.
//
//     --round 30       the seconds per round
//     --only REGEXP    selects by table, kind of value and first store, as in 'durable small' or 'replicas'
//     --dir DIR        a directory on the disk to measure

import { seededRandom } from '../../dist/base/random.js'
import { Cluster } from '../../dist/index.js'
import { sustainedTable } from '../publish/figures-tables.mjs'
import { kinds, withJson } from '../sample-values.mjs'
import { openLmdb, openSqlite } from '../stores/embedded.mjs'
import { openRedis, openRedisDurable, openRedisReplicated } from '../stores/redis.mjs'
import { diskDirectory, flushed, measure, priced, temporaryDirectory } from '../tools.mjs'

const inFlight = 64

const ringspun = (setterOf) => async (dir) => {
  const cluster = await Cluster.open({ dir, nodes: 3, log: () => {} })
  return { set: setterOf(cluster), settle: () => flushed(cluster), close: () => cluster.close() }
}
const bucketWith = (properties) =>
  ringspun((cluster) => {
    const bucket = cluster.bucket('values', { conflicts: 'last-write-wins', ...properties })
    const options = { timeout: 60_000 }
    return (key, value) => bucket.put(key, value, options)
  })
const cache = ringspun((cluster) => {
  const values = cluster.cache('values', { ttl: 3_600_000 })
  return (key, value) => values.set(key, value)
})
const redis = async (dir, kind) => withJson(await openRedis(dir), kind)
/** Groups the writes before each WAIT, which is the faster way with many in flight. */
async function replicatedRedis(dir) {
  const [servers, grouped] = await openRedisReplicated(dir, inFlight)
  return servers && { ...grouped, close: servers.close }
}
const sqlite = (dir) => openSqlite(dir, { durable: true })
const durable = {
  ringspun: bucketWith({ dw: 1 }),
  Redis: async (dir, kind) => withJson(await openRedisDurable(dir), kind),
  lmdb: (dir, { isBytes }) => openLmdb(dir, { durable: true, isBytes }),
}

/** The first store of each comparison is the baseline of its ratios. */
const comparisons = [
  { table: 'durable', kind: 'small', keys: 200_000, stores: { ...durable, SQLite: sqlite } },
  { table: 'durable', kind: 'medium', keys: 200_000, stores: durable },
  { table: 'durable', kind: 'response', keys: 20_000, stores: durable },
  {
    table: 'writes',
    kind: 'small',
    keys: 200_000,
    stores: { 'ringspun, `dw: 0`': bucketWith({ dw: 0 }), Redis: redis },
  },
  {
    table: 'writes',
    kind: 'response',
    keys: 20_000,
    stores: { 'ringspun, `cache.set`': cache, Redis: redis },
  },
  {
    table: 'writes',
    kind: 'small',
    keys: 200_000,
    stores: {
      'ringspun, 2 of 3 replicas in memory': bucketWith({ durability: 'memory', dw: 0 }),
      'Redis, 2 of 3 replicas in memory': replicatedRedis,
    },
  },
]

export async function run({ options }) {
  const seconds = Number(options.round ?? 30)
  const { dir, remove } = diskDirectory(options.dir)
  const rows = []
  try {
    for (const { table, kind, keys, stores } of comparisons) {
      const [baseline] = Object.keys(stores)
      if (!new RegExp(options.only ?? '').test(`${table} ${kind} ${baseline}`)) continue
      for (const [store, open] of Object.entries(stores)) {
        const found = await runRound(open, dir, kinds[kind], keys, seconds)
        if (found === undefined) continue
        rows.push({ table, value: kinds[kind].label, keys, store, baseline, ...found })
        console.log(`${table} ${kind}, ${store}: ${Math.round(found.perSecond)}/s`)
      }
    }
  } finally {
    remove()
  }
  for (const name of new Set(rows.map(({ table }) => table))) console.log(`\n${sustainedTable(rows, name)}`)
  return { seconds, rows }
}

/** Returns undefined if the store is not installed. */
async function runRound(open, parent, kind, keys, seconds) {
  const { dir, remove } = temporaryDirectory(parent)
  const store = await open(dir, kind)
  if (store === undefined) return undefined
  const random = seededRandom(1)
  const put = (i) => store.set(`key:${Math.floor(random() * keys)}`, kind.values[i % kind.values.length])
  try {
    await measure(put, inFlight, seconds / 10)
    await store.settle?.()
    return await priced(() => measure(put, inFlight, seconds), store.pids, store.settle)
  } finally {
    await store.close()
    remove()
  }
}
