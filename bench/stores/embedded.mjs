// In-process stores for comparison: lmdb, SQLite, the bare RocksDB binding, a Map and lru-cache. None of them
// is replicated, and the last two do not use the disk.

import { openRocksStore } from '../../dist/storage/rocksdb/rocksdb-store.js'
import { optional } from '../../scripts/servers/program.mjs'

/**
 * lmdb-js. The writes of one event loop iteration share a transaction. With `durable`, a put resolves when
 * its transaction is fsynced. Otherwise it resolves on commit and the fsync follows, which is the library's
 * default. Unless `isBytes`, values use the library's default encoding.
 */
export async function openLmdb(dir, { durable, isBytes = true }) {
  const lmdb = await optional('lmdb')
  if (!lmdb) return undefined
  const name = durable ? 'lmdb, fsynced' : 'lmdb'
  const store = lmdb.open({
    path: `${dir}/${durable ? 'lmdb-durable' : 'lmdb'}`,
    ...(isBytes && { encoding: 'binary' }),
    overlappingSync: !durable,
  })
  return {
    name,
    root: store,
    set: (key, value) => store.put(key, value),
    get: async (key) => store.get(key),
    getNow: (key) => store.get(key),
    close: () => store.close(),
  }
}

/**
 * SQLite in WAL mode, through node:sqlite. As with lmdb, the writes of one event loop iteration share a
 * transaction. With `durable`, every commit is fsynced.
 */
export async function openSqlite(dir, { durable }) {
  const sqlite = await optional('node:sqlite')
  if (!sqlite) return undefined
  const database = new sqlite.DatabaseSync(`${dir}/${durable ? 'sqlite-durable' : 'sqlite'}.db`)
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = ${durable ? 'FULL' : 'NORMAL'};
    PRAGMA cache_size = -262144;
    CREATE TABLE entries (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID`)
  const insert = database.prepare('INSERT OR REPLACE INTO entries VALUES (?, ?)')
  const select = database.prepare('SELECT value FROM entries WHERE key = ?')
  let committed
  const begin = async () => {
    database.exec('BEGIN')
    await new Promise(setImmediate)
    committed = undefined
    database.exec('COMMIT')
  }
  const getNow = (key) => select.get(key)?.value
  return {
    name: durable ? 'sqlite, fsynced' : 'sqlite',
    set(key, value) {
      committed ??= begin()
      insert.run(key, value)
      return committed
    },
    get: async (key) => getNow(key),
    getNow,
    close: () => database.close(),
  }
}

/**
 * RocksDB as a node uses it, without the rest of the node. Writes that arrive during a batch form the next
 * one, and each batch is fsynced. With three logs, as in a three-node cluster, one thread distributes the
 * keys round-robin.
 */
export async function openRocks(dir, logs = 1) {
  const stores = []
  for (let at = 0; at < logs; at++) stores.push(await openLog(`${dir}/rocksdb-${logs}-${at}`))
  let next = 0
  return {
    name: logs === 1 ? 'rocksdb binding, sync batches' : `rocksdb binding, ${logs} logs`,
    set: (row, value) => stores[next++ % logs].set(row, value),
    close: () => Promise.all(stores.map(({ close }) => close())),
  }
}

async function openLog(dir) {
  const store = await new Promise((resolve, reject) =>
    openRocksStore(dir, {}, (error, opened) => (error ? reject(error) : resolve(opened))),
  )
  let waiting = []
  let isBusy = false
  const commit = () => {
    const batch = waiting
    waiting = []
    const writes = batch.map(({ row, value }) => ({ row, value }))
    store.commit(writes, 'disk', (error) => {
      isBusy = false
      for (const { resolve, reject } of batch) error ? reject(error) : resolve()
      due()
    })
  }
  const due = () => {
    if (isBusy || waiting.length === 0) return
    isBusy = true
    setImmediate(commit)
  }
  return {
    set: (row, value) =>
      new Promise((resolve, reject) => {
        waiting.push({ row, value, resolve, reject })
        due()
      }),
    close: () => new Promise((resolve) => store.close(() => resolve())),
  }
}

export async function openLru(max) {
  const lru = await optional('lru-cache')
  if (!lru) return undefined
  const cache = new lru.LRUCache({ max })
  return {
    name: 'lru-cache',
    set: async (key, value) => cache.set(key, value),
    get: async (key) => cache.get(key),
    getNow: (key) => cache.get(key),
    close: () => {},
  }
}

export function openMap() {
  const map = new Map()
  return {
    name: 'Map',
    set: async (key, value) => map.set(key, value),
    get: async (key) => map.get(key),
    getNow: (key) => map.get(key),
    close: () => {},
  }
}
