// How fast are durable transactions over two keys, compared with our own single-key update, SQLite, lmdb and
// Redis? Each transaction moves one unit between two of 4,096 keys, with 1 and with 64 in flight. The stores
// alternate for `--rounds` rounds (default 5) of `--seconds` in total. SQLite (`synchronous = FULL`, Node.js
// 22 or later) commits each transaction on its own, lmdb groups those of one event loop iteration, and Redis
// (`appendfsync always`) uses WATCH and MULTI with one connection per transaction in flight. Afterwards, 32
// writers in four threads compete for the same two keys, to show whether any of them starves.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { Cluster } from '../../dist/index.js'
import { optional } from '../../scripts/servers/program.mjs'
import { openRedisDurable } from '../stores/redis.mjs'
import { alternate, diskDirectory, measure, priced, ratio, ratioText, table } from '../tools.mjs'

const keyCount = 4_096
const depths = [1, 64]
const patient = { timeout: 60_000 }
const keyOf = (i) => `key ${i % keyCount}`
const pairOf = (i) => [keyOf(2 * i), keyOf(2 * i + 1)]

export async function run({ seconds, options }) {
  const rounds = Number(options.rounds ?? 5)
  const { dir, remove } = diskDirectory(options.dir)
  const cluster = await Cluster.open({ dir: `${dir}/data`, nodes: 3, log: () => {} })
  const peers = [await openSqlite(dir), await openLmdb(dir), await openRedis(dir)].filter(Boolean)
  const rows = []
  try {
    const stores = [...(await ringspunStores(cluster)), ...peers]
    for (const inFlight of depths) {
      const contestants = stores.map(({ move, pids }) => ({
        run: () => priced(() => measure(move, inFlight, seconds / rounds), pids),
      }))
      const results = await alternate(contestants, rounds, 2)
      for (const [at, result] of results.entries()) {
        rows.push({
          store: stores[at].name,
          'in flight': inFlight,
          'per second': result.perSecond,
          'CPU µs': result.cpu,
          'ours / it': ratioText(ratio(results[0], result)),
          'CPU: it / ours': ratioText(ratio(result, results[0], 'cpu')),
        })
      }
    }
    table(rows)
    return { rows, contention: await compete(cluster, seconds) }
  } finally {
    await cluster.close()
    for (const { close } of peers) await close()
    remove()
  }
}

async function ringspunStores(cluster) {
  const [pairs, singles] = ['pairs', 'singles'].map((name) => cluster.bucket(name, { exact: true }))
  const entries = Array.from({ length: keyCount }, (_, i) => [keyOf(i), 0])
  for (const bucket of [pairs, singles]) await retrying(() => bucket.putMany(entries, patient))
  const indexed = cluster.bucket('indexed', { exact: true, indexes: { balance: ['balance'] } })
  await retrying(() =>
    indexed.putMany(
      entries.map(([key, balance]) => [key, { balance }]),
      patient,
    ),
  )
  const transfer = ([a, b]) => [{ balance: a.balance - 1 }, { balance: b.balance + 1 }]
  const keysOf = (i, bucket = pairs) => pairOf(i).map((key) => [bucket, key])
  return [
    {
      name: 'ringspun transaction',
      move: (i) => retrying(() => cluster.update(keysOf(i), ([a, b]) => [a - 1, b + 1], patient)),
    },
    {
      name: 'ringspun transaction with an index',
      move: (i) => retrying(() => cluster.update(keysOf(i, indexed), transfer, patient)),
    },
    {
      name: 'ringspun update of one key',
      move: (i) => retrying(() => singles.update(keyOf(i), (a) => a + 1, patient)),
    },
  ]
}

/** On a busy machine a decider can be replaced during a write. The time of the failed attempt is counted. */
function retrying(write) {
  return write().catch((error) =>
    error.outcome === 'indeterminate' ? retrying(write) : Promise.reject(error),
  )
}

async function openSqlite(dir) {
  const sqlite = await optional('node:sqlite')
  if (!sqlite) return undefined
  const database = new sqlite.DatabaseSync(`${dir}/transactions.db`)
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
    CREATE TABLE entries (key TEXT PRIMARY KEY, value INTEGER) WITHOUT ROWID`)
  const insert = database.prepare('INSERT OR REPLACE INTO entries VALUES (?, ?)')
  const select = database.prepare('SELECT value FROM entries WHERE key = ?')
  const move = async (i) => {
    database.exec('BEGIN IMMEDIATE')
    for (const [at, key] of pairOf(i).entries()) insert.run(key, (select.get(key)?.value ?? 0) + 2 * at - 1)
    database.exec('COMMIT')
  }
  return { name: 'SQLite', move, close: () => database.close() }
}

async function openLmdb(dir) {
  const lmdb = await optional('lmdb')
  if (!lmdb) return undefined
  const store = lmdb.open({ path: `${dir}/lmdb`, overlappingSync: false })
  const move = (i) =>
    store.transaction(() => {
      for (const [at, key] of pairOf(i).entries()) store.put(key, (store.get(key) ?? 0) + 2 * at - 1)
    })
  return { name: 'lmdb', move, close: () => store.close() }
}

async function openRedis(dir) {
  const redis = await openRedisDurable(dir)
  if (redis === undefined) return undefined
  const idle = Array.from({ length: Math.max(...depths) }, () => redis.client.duplicate())
  const move = async (i) => {
    const [client, [from, to]] = [idle.pop(), pairOf(i)]
    for (let replies = null; replies === null;) {
      const [, [, [a, b]]] = await client.pipeline().watch(from, to).mget(from, to).exec()
      replies = await client
        .multi()
        .set(from, Number(a) - 1)
        .set(to, Number(b) + 1)
        .exec()
    }
    idle.push(client)
  }
  const close = () => {
    for (const client of idle) client.disconnect()
    return redis.close()
  }
  return { name: 'Redis', move, pids: redis.pids, close }
}

async function compete(cluster, seconds) {
  const hot = cluster.bucket('hot', { exact: true })
  const workerData = { handle: cluster.handle(), writers: 8, seconds }
  const start = () => new Worker(new URL('./transactions-worker.mjs', import.meta.url), { workerData })
  const workers = Array.from({ length: 4 }, start)
  await Promise.all(workers.map((worker) => once(worker, 'message')))
  for (const worker of workers) worker.postMessage('start')
  const writers = (await Promise.all(workers.map((worker) => once(worker, 'message')))).flat(2)
  const commits = writers.map((writer) => writer.commits)
  const found = {
    writers: writers.length,
    commits: commits.reduce((sum, count) => sum + count),
    stored: (await hot.get('b')).value,
    'fewest of a writer': Math.min(...commits),
    'most of a writer': Math.max(...commits),
    failed: writers.reduce((sum, { failed }) => sum + failed, 0),
    'longest call, ms': Math.max(...writers.map(({ longestMs }) => longestMs)),
  }
  console.log()
  table([found])
  return found
}
