// The stores that bench/scale/growth.mjs compares with, behind the methods of a ringspun bucket. Each keeps
// one copy and does not fsync. A function returns undefined if its store is not available.

import { mkdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { optional } from '../../scripts/servers/program.mjs'

async function openLmdb(dir) {
  const store = (await optional('lmdb'))?.open({ path: dir, encoding: 'json', noSync: true })
  return (
    store && {
      putMany: (entries) => Promise.all(entries.map(([key, value]) => store.put(key, value))),
      put: (key, value) => store.put(key, value),
      get: async (key) => store.get(key),
      close: () => store.close(),
    }
  )
}

async function openSqlite(dir) {
  const sqlite = await optional('node:sqlite')
  if (sqlite === undefined) return undefined
  mkdirSync(dir, { recursive: true })
  const database = new sqlite.DatabaseSync(`${dir}/orders.db`)
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
    CREATE TABLE IF NOT EXISTS orders (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID`)
  const insert = database.prepare('INSERT OR REPLACE INTO orders VALUES (?, ?)')
  const select = database.prepare('SELECT value FROM orders WHERE key = ?')
  return {
    async putMany(entries) {
      database.exec('BEGIN')
      for (const [key, value] of entries) insert.run(key, JSON.stringify(value))
      database.exec('COMMIT')
    },
    put: async (key, value) => insert.run(key, JSON.stringify(value)),
    get: async (key) => JSON.parse(select.get(key)?.value ?? 'null'),
    close: () => database.close(),
  }
}

/** Opens RocksDB with the settings of a node. */
export async function openRocksDB(dir, options) {
  const RocksDB = createRequire(import.meta.url)('rocksdb')
  const database = new RocksDB(dir, {
    maxBackgroundJobs: 2,
    writeBufferSize: 32 * 2 ** 20,
    maxWriteBufferNumber: 3,
    tableBlockSize: 4096,
    ...options,
  })
  await database.ready()
  return database
}

/** As in a node, the requests of one turn of the event loop share a batch. */
async function openBinding(dir) {
  const database = await openRocksDB(dir)
  const perTurn = (create) => {
    let batch
    return () => {
      if (batch !== undefined) return batch
      batch = create({ autoDestroy: true })
      setImmediate(() => {
        batch.tryFlush()
        batch = undefined
      })
      return batch
    }
  }
  const reads = perTurn((options) => database.read(options))
  const writes = perTurn((options) => database.write(options))
  const put = (key, value) => writes().put(key, JSON.stringify(value))
  return {
    putMany: (entries) => Promise.all(entries.map(([key, value]) => put(key, value))),
    put,
    get: async (key) => JSON.parse((await reads().get(key)) ?? 'null'),
    close: () => database.close(),
  }
}

export const openers = { lmdb: openLmdb, SQLite: openSqlite, binding: openBinding }
