// Opens RocksDB as the store of a node (Dynamo 4.9, a local persistence engine behind an interface), with the redo log in front of it
// (redo-log/logged-store.ts). A commit is one batch, the reads of a turn are another. The binding cannot fsync, so a durable batch is the
// batch and then WalSync. logged-store.ts sends one write at a time, because the binding's thread pool would reorder them.

import { close, fdatasync, fstatSync, openSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freshBytes, latin1Slice, latin1Write } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { makeDirectory, syncDirectory } from '../directories.js'
import { openLogFiles } from '../redo-log/log-files.js'
import {
  type OpenedStore,
  openLoggedStore,
  openToRead,
  type Range,
  type Rows,
  reasonOf,
} from '../redo-log/logged-store.js'
import { type CommitLevel, isCorruption, type Row, type RowKey, type Store, type Write } from '../store.js'
import { type Database, type DatabaseOptions, iterate, rocksDB } from './binding.js'
import { trimManifest, trimWal } from './preallocation.js'

export interface RocksOptions {
  /**
   * Size of a memtable. A larger one needs fewer flushes and compactions, and a longer replay: about 2
   * microseconds a record.
   */
  readonly writeBufferBytes?: number
  /**
   * Flushes and compactions at a time: a quarter are flushes, and at least one of each. All stores of a
   * process share these threads.
   */
  readonly backgroundJobs?: number
  /** Size of a file of the redo log. */
  readonly logFileBytes?: number
}

/** Inside the folder of RocksDB, so that a copy of that folder has both. RocksDB ignores it. */
const logFolder = 'redo'

/** Info logs of earlier openings that are kept for diagnosis. */
const oldLogsMax = 2

/**
 * Rows that an iterator fetches in one native call, at most. The default of 8 costs a trip to the thread pool
 * every 8 rows.
 */
const iteratorCapacityMax = 512

/**
 * Opens the store in `dir`, and creates it if it is missing. Errors: `data-dir-locked`,
 * `storage-unavailable`. `damage`: a log was damaged in its middle, and the store holds what came before the
 * damage.
 */
export function openRocksStore(
  dir: string,
  options: RocksOptions,
  done: (error: Error | undefined, store?: Store, damage?: Error) => void,
): void {
  open(dir, options).then(
    ({ store, damage }) => done(undefined, store, damage),
    (error: Error) => done(explain(dir, error)),
  )
}

/** Opens an existing store and writes nothing, because the disk is full. Every commit fails with the error `full`. */
export async function openRocksStoreToRead(dir: string, options: RocksOptions, full: Error): Promise<Store> {
  const RocksDB = rocksDB()
  checkHead(dir)
  const mode = RocksDB.constants.walRecoveryMode.TOLERATE_CORRUPTED_TAIL_RECORDS
  const database = new RocksDB(dir, { ...settings(options, mode), readOnly: true })
  await database.ready()
  const rows = new RocksRows(database, noWal)
  try {
    return await openToRead(rows, openLogFiles(join(dir, logFolder)), full)
  } catch (error) {
    await rows.close()
    throw error
  }
}

async function open(dir: string, options: RocksOptions): Promise<OpenedStore> {
  const RocksDB = rocksDB()
  const { TOLERATE_CORRUPTED_TAIL_RECORDS, POINT_IN_TIME } = RocksDB.constants.walRecoveryMode
  makeDirectory(dir)
  checkHead(dir)
  removeOldLogs(dir)
  let damage: Error | undefined
  let database = new RocksDB(dir, settings(options, TOLERATE_CORRUPTED_TAIL_RECORDS))
  try {
    await database.ready()
  } catch (error) {
    if (!isCorruption(error as Error)) throw error
    damage = error as Error
    database = new RocksDB(dir, settings(options, POINT_IN_TIME))
    await database.ready()
  }
  await trimManifest(database, dir)
  const wal = await WalSync.open(database, dir).catch(async (error) => {
    await database.close()
    throw error
  })
  const rows = new RocksRows(database, wal)
  try {
    const opened = await openLoggedStore(rows, openLogFiles(join(dir, logFolder)), options.logFileBytes)
    return { store: opened.store, damage: damage ?? opened.damage }
  } catch (error) {
    await rows.close()
    throw error
  }
}

/** Without its CURRENT file RocksDB would create a new store and delete the old files. */
function checkHead(dir: string): void {
  const names = readdirSync(dir)
  if (names.includes('CURRENT') || !names.some((name) => /\.(sst|log)$/.test(name))) return
  throw new Error('the CURRENT file is missing')
}

/** RocksDB starts an info log at each opening, and keeps the last thousand. */
function removeOldLogs(dir: string): void {
  const old = readdirSync(dir).filter((name) => name.startsWith('LOG.old.'))
  // The names end in the time of the renaming, so they sort by age.
  for (const name of old.sort().slice(0, -oldLogsMax)) rmSync(join(dir, name), { force: true })
}

function settings(options: RocksOptions, walRecoveryMode: number): DatabaseOptions {
  const { BloomFilterPolicy } = rocksDB()
  return {
    maxBackgroundJobs: options.backgroundJobs ?? 2,
    // A full memtable of small objects is replayed in under a second. Three of them: one being filled, one
    // being flushed, one to spare before writes stall. The size does not depend on the node's `memory`: every
    // table spans all partitions, so each compaction rewrites the next level, and 4 MiB tripled the writes.
    writeBufferSize: options.writeBufferBytes ?? 32 * 1024 * 1024,
    maxWriteBufferNumber: 3,
    // Objects are read one at a time. Small blocks waste less of each read, and need a larger index.
    tableBlockSize: 4096,
    // 10 bits a key: 1 % of the reads of missing keys read a block. The first put of a key is such a read.
    filterPolicy: new BloomFilterPolicy(10),
    // First the mode that accepts only a torn tail, as kill -9 and power cuts leave it. If that refuses the
    // log, the mode that keeps all before the damage. "Absolute" would refuse a torn tail, "skip" would leave
    // gaps.
    walRecoveryMode,
    // The next opening replays the log, so closing need not flush.
    avoidFlushDuringShutdown: true,
  }
}

function explain(dir: string, error: Error): RingspunError {
  if (error instanceof RingspunError) return error
  // "lock hold by current process", "While lock file: …", on Windows "Failed to create lock file: …".
  if (/\block (hold|file)\b/i.test(error.message.replaceAll(dir, ''))) {
    return new RingspunError('data-dir-locked', `${dir} is open elsewhere: ${error.message}`, { dir }, error)
  }
  return new RingspunError('storage-unavailable', `${dir} cannot be opened: ${error.message}`, { dir }, error)
}

type Wal = Pick<WalSync, 'size' | 'sync' | 'trim' | 'close'>
/** Of a store that is only read. */
const noWal: Wal = { size: () => 0, sync: async () => {}, trim: () => {}, close: async () => {} }

class RocksRows implements Rows {
  private readonly database: Database
  private readonly wal: Wal
  /** Walks that are open. */
  private walks = 0
  private walked: () => void = () => {}

  constructor(database: Database, wal: Wal) {
    this.database = database
    this.wal = wal
  }

  async write(writes: readonly Write[], range: Range | undefined, level: CommitLevel): Promise<void> {
    if (writes.length === 0 && range === undefined) return this.sync()
    const batch = this.database.write({ capacity: Math.max(8, writes.length), autoDestroy: true })
    if (range !== undefined) batch.tryDeleteRange(bytesOf(range.from), bytesOf(range.to))
    for (const { row, value } of writes) {
      if (value === undefined) batch.tryDelete(bytesOf(row))
      else batch.tryPut(bytesOf(row), value)
    }
    const before = level === 'disk' ? this.wal.size() : 0
    await batch.flush()
    this.wal.trim()
    if (level === 'disk') await this.wal.sync(this.wal.size() > before)
  }

  sync(): Promise<void> {
    return this.wal.sync()
  }

  read(
    rows: readonly RowKey[],
    done: (error: Error | undefined, values: readonly (Uint8Array | Error | undefined)[]) => void,
  ): void {
    const batch = this.database.read({ capacity: Math.max(8, rows.length), autoDestroy: true })
    const values: (Uint8Array | Error | undefined)[] = new Array(rows.length)
    let left = rows.length
    const settle = (at: number, value: Uint8Array | Error | undefined) => {
      values[at] = value
      if (--left === 0) done(undefined, values)
    }
    for (let at = 0; at < rows.length; at++) {
      batch.get(bytesOf(rows[at] as RowKey)).then(
        (value) => settle(at, value ?? undefined),
        (error: Error) => settle(at, error),
      )
    }
    batch.tryFlush()
  }

  walk(
    after: RowKey,
    before: RowKey,
    limit: number,
    done: (error: Error | undefined, rows: readonly Row[]) => void,
    backwards = false,
  ): void {
    const found: Row[] = []
    let failure: Error | undefined
    const rows = iterate(this.database, {
      // The binding ignores an empty `gt`, and the walk would meet the marks of the redo log.
      ...(after === '' ? { gte: bytesOf('\0') } : { gt: bytesOf(after) }),
      lt: bytesOf(before),
      reverse: backwards,
      limit,
      // One more than the limit: a short page tells the stream that it has ended, without another native
      // call.
      capacity: Math.min(limit, iteratorCapacityMax) + 1,
    })
    if (rows === undefined) return
    this.walks++
    rows
      .on('data', ({ key, value }) => {
        found.push({ row: latin1Slice(key, 0, key.length), value })
      })
      .on('error', (error) => {
        failure = error
      })
      .on('close', () => {
        if (--this.walks === 0) this.walked()
        if (failure === undefined) done(undefined, found)
        else
          done(
            new RingspunError('storage-unavailable', `a walk failed: ${reasonOf(failure)}`, {}, failure),
            [],
          )
      })
  }

  /** The binding closes a database with an open iterator twice, which ends the process. */
  async close(): Promise<void> {
    if (this.walks > 0) await new Promise<void>((resolve) => (this.walked = resolve))
    return this.wal.close().finally(() => this.database.close())
  }
}

function bytesOf(row: RowKey): Buffer {
  const bytes = freshBytes(row.length)
  latin1Write(bytes, row, 0)
  return bytes
}

// Fsyncs the write-ahead log (WAL) of RocksDB, which the binding cannot do.
//
//     batch written --> the open WAL has grown by it --> fdatasync of that file: done
//                   \-> it has not --> fdatasync of it ---------------+--> same WAL as before: done
//                                  \-> ask for the current WAL -------+--> rotated: fdatasync of every newer WAL too,
//                                                                          then fsync of the directory
//
// Invariant: after `sync`, every batch that was written before the call is on disk. Such batches lie in the WAL that is open here, in the
// one that RocksDB names after the batch, or in one between them, so all of those are synced. Only one call may run at a time.

// In the thread pool, so that the node's thread goes on.
const syncData = promisify(fdatasync)
const closeFile = promisify(close)

interface OpenWal {
  readonly number: number
  readonly file: number
}

class WalSync {
  private readonly database: Database
  private readonly dir: string
  /** Kept open between commits: opening it would cost as much as a small fsync. */
  private wal: OpenWal
  private isTrimmed = false

  private constructor(database: Database, dir: string, wal: OpenWal) {
    this.database = database
    this.dir = dir
    this.wal = wal
  }

  /** Call it right after the database was opened, before the first batch. */
  static async open(database: Database, dir: string): Promise<WalSync> {
    const { number } = await database.currentWalFile()
    const file = openWal(dir, number)
    if (file === undefined) throw new Error(`the write-ahead log ${nameOf(number)} is missing`)
    // Without the name of the WAL on disk, a power cut would lose its contents too.
    syncDirectory(dir)
    return new WalSync(database, dir, { number, file })
  }

  /** Bytes written to the open WAL. Space that RocksDB has reserved does not count. */
  size(): number {
    return fstatSync(this.wal.file).size
  }

  /** Releases the space that RocksDB has reserved for the first WAL. Call it after each batch. */
  trim(): void {
    if (!this.isTrimmed) trimWal(this.wal.file)
    this.isTrimmed = true
  }

  /** `isHere`: the last batch is in the open WAL, so no newer one has anything. */
  async sync(isHere = false): Promise<void> {
    if (isHere) return syncData(this.wal.file)
    for (;;) {
      const { wal } = this
      // In parallel, to save time. Both begin after the batch was written, which is all that matters.
      const [current] = await Promise.all([this.database.currentWalFile(), syncData(wal.file)])
      if (current.number === wal.number) return
      if (await this.catchUp(wal, current.number)) return
    }
  }

  /**
   * Fsyncs the WALs after `from` up to `to`, and keeps `to` open. False if `to` no longer exists: try again.
   */
  private async catchUp(from: OpenWal, to: number): Promise<boolean> {
    for (const number of walsIn(this.dir)) {
      if (number <= from.number || number > to) continue
      // RocksDB has flushed a missing WAL to a table, and synced that itself.
      const file = openWal(this.dir, number)
      if (file === undefined) continue
      try {
        await syncData(file)
      } catch (error) {
        await closeFile(file)
        throw error
      }
      await closeFile(this.wal.file)
      this.wal = { number, file }
    }
    syncDirectory(this.dir)
    return this.wal.number === to
  }

  close(): Promise<void> {
    return closeFile(this.wal.file)
  }
}

/** Numbers of the existing WALs, oldest first. */
function walsIn(dir: string): number[] {
  const numbers: number[] = []
  for (const name of readdirSync(dir)) {
    if (/^\d+\.log$/.test(name)) numbers.push(Number.parseInt(name, 10))
  }
  return numbers.sort((a, b) => a - b)
}

function nameOf(number: number): string {
  return `${String(number).padStart(6, '0')}.log`
}

/** Undefined if it does not exist. Opened for writing too, because Windows syncs no other. */
function openWal(dir: string, number: number): number | undefined {
  try {
    return openSync(join(dir, nameOf(number)), 'r+')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
