// Opens SQLite as the store of a node, behind the same redo log as RocksDB (redo-log/logged-store.ts). A
// batch is one transaction in SQLite's write-ahead log (WAL). `node:sqlite` is synchronous, so a transaction
// yields to the event loop between slices, and the WAL is fsynced on another thread. Only a checkpoint,
// which copies the WAL into the database file, makes the node's thread wait for an fsync.
//
// Invariants: no read sees an open transaction. This process opens the database file only through SQLite,
// because closing any other descriptor of that file would release SQLite's POSIX lock.

import { closeSync, existsSync, fstatSync, openSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { RingspunError } from '../../base/errors.js'
import { attempt } from '../../base/system/attempt.js'
import { setImmediate } from '../../base/system/real-time.js'
import { makeDirectory, syncDirectoryAsync } from '../directories.js'
import { type FileIo, poolIo, syncFile } from '../file-io.js'
import { freeDiskBytesSync, writeProbe } from '../free-space.js'
import { guarded } from '../native-guard.js'
import { logFolder, openLogFiles } from '../redo-log/log-files.js'
import {
  type LogScan,
  type OpenedStore,
  openLoggedStore,
  openToRead,
  type Range,
  type Rows,
} from '../redo-log/logged-store.js'
import {
  type CommitLevel,
  isDiskFull,
  type ReadDone,
  type Row,
  type RowKey,
  type Store,
  type WalkDone,
  type Write,
} from '../store.js'
import { type Connection, sqlite } from './binding.js'
import { corruption, createSchema, databaseFile, hasSchema, pageBytes, RowTable } from './row-table.js'
import { Vacuum } from './vacuum.js'

export interface SqliteOptions {
  /** The WAL size that triggers a checkpoint. */
  readonly checkpointBytes?: number
  /** The size of a redo log file. */
  readonly logFileBytes?: number
  /** Runs the redo log's writes and the fsyncs of commits. Default: libuv's pool. */
  readonly io?: FileIo
  readonly scan?: LogScan
}

/** A larger WAL writes frequently changed pages to the database less often, but checkpoints take longer. */
export const checkpointBytesDefault = 16 * 1024 * 1024
/** On a nearly full disk, the WAL may take only this share of the free space, which all nodes need. */
const freeSpaceShare = 1 / 16
const checkpointBytesMin = 512 * 1024
/** The number of rows that a transaction writes before it yields, which takes some milliseconds. */
const sliceRows = 512
/** The number of rows that one step of a range deletion removes. */
const deletionRows = 1024
/** The number of free pages that each transaction returns to the file system, at most. */
const vacuumPages = 256

const settings = [
  // On Deno, a terminated thread releases its lock shortly after it has exited.
  'busy_timeout = 1000',
  // The lock is held until the store is closed. SQLite then needs no shared-memory file for the WAL.
  'locking_mode = EXCLUSIVE',
  // SQLite fsyncs around checkpoints, and `SqliteRows.sync` makes commits durable.
  'synchronous = NORMAL',
  // On macOS, a plain fsync does not flush the disk's cache.
  'fullfsync = ON',
  // SQLite would ignore the errors of an automatic checkpoint.
  'wal_autocheckpoint = 0',
  'cache_size = -8192',
  'temp_store = MEMORY',
  'cell_size_check = ON',
  // Some builds overwrite deleted rows with zeros by default, which writes every freed page.
  'secure_delete = OFF',
]

/**
 * Opens the store in `dir`, and creates it if it is missing. Rejects with `data-dir-locked` or
 * `storage-unavailable`.
 */
export async function openSqliteStore(dir: string, options: SqliteOptions): Promise<OpenedStore> {
  let rows: SqliteRows | undefined
  try {
    rows = openRows(dir, options, true)
    // The redo log is created last, so its folder proves that the schema was on disk.
    await rows.sync()
    await syncDirectoryAsync(dir)
    return await openLoggedStore(
      rows,
      openLogFiles(join(dir, logFolder), options.io),
      options.logFileBytes,
      options.scan,
    )
  } catch (error) {
    await rows?.close()
    if (error instanceof RingspunError) throw error
    const cause = await classifyWrite(dir, error as Error)
    if (isLocked(cause))
      throw new RingspunError('data-dir-locked', `${dir} is open elsewhere`, { dir }, cause)
    throw new RingspunError(
      'storage-unavailable',
      `${dir} cannot be opened: ${cause.message}`,
      { dir },
      cause,
    )
  }
}

/** Opens an existing store on a full disk. Every commit fails with the error `full`. */
export async function openSqliteStoreToRead(
  dir: string,
  options: SqliteOptions,
  full: Error,
): Promise<Store> {
  // A read-only connection would have to create the shared-memory file, for which there is no space.
  const rows = openRows(dir, options, false)
  try {
    return await openToRead(rows, openLogFiles(join(dir, logFolder)), full, options.scan)
  } catch (error) {
    await rows.close()
    throw error
  }
}

function openRows(dir: string, options: SqliteOptions, mayCreate: boolean): SqliteRows {
  const { DatabaseSync } = sqlite()
  const path = join(dir, databaseFile)
  const isNew = mayCreate && !existsSync(join(dir, logFolder))
  if (isNew) makeDirectory(dir)
  // SQLite would take this for a new database, and delete the WAL.
  else if (!statSync(path, { throwIfNoEntry: false })?.size) throw corruption('its file is missing or empty')
  return guarded(() => {
    const connection = new DatabaseSync(path, { readOnly: false })
    try {
      for (const setting of settings) connection.exec(`PRAGMA ${setting}`)
      if (isNew) connection.exec(`PRAGMA page_size = ${pageBytes}; PRAGMA auto_vacuum = INCREMENTAL`)
      const mode = connection.prepare('PRAGMA journal_mode = WAL').get()?.['journal_mode']
      if (mode !== 'wal') throw new Error(`SQLite cannot use a write-ahead log here, only the mode ${mode}`)
      if (!hasSchema(connection)) {
        if (!isNew) throw corruption('its tables are missing')
        createSchema(connection)
      }
      checkWriteVersion(connection)
      return new SqliteRows(dir, connection, options)
    } catch (error) {
      connection.close()
      throw error
    }
  })
}

/** The file is locked for writing by now, so only a corrupt version in its header can make it read-only. */
function checkWriteVersion(connection: Connection): void {
  try {
    connection.exec('BEGIN IMMEDIATE; PRAGMA user_version = 0; ROLLBACK')
  } catch (error) {
    throw /readonly/.test((error as Error).message) ? corruption('its header forbids writing') : error
  }
}

const checkpoint = 'PRAGMA wal_checkpoint(TRUNCATE)'
const nextTurn = () => new Promise((resolve) => setImmediate(resolve))

class SqliteRows implements Rows {
  readonly compactor: Vacuum
  private isCheckpointRequested = false
  private readonly table: RowTable
  private readonly checkpointBytes: number
  private readonly io: FileIo
  /** A second descriptor of the WAL, which has no locks. It is writable because Windows fsyncs no other. */
  private readonly wal: number
  /** The reads that wait for the open transaction. Undefined if there is no transaction. */
  private delayedReads: (() => void)[] | undefined

  constructor(
    private readonly dir: string,
    private readonly connection: Connection,
    options: SqliteOptions,
  ) {
    this.table = new RowTable(connection)
    this.compactor = new Vacuum(connection, dir, () => {
      this.isCheckpointRequested = true
    })
    this.checkpointBytes = options.checkpointBytes ?? checkpointBytesDefault
    this.io = options.io ?? poolIo
    this.wal = openSync(join(dir, `${databaseFile}-wal`), 'r+')
  }

  async write(writes: readonly Write[], range: Range | undefined, level: CommitLevel): Promise<void> {
    try {
      await this.transact(writes, range)
      const needsCheckpoint = this.isCheckpointRequested || this.needsCheckpoint()
      this.isCheckpointRequested = false
      // A checkpoint would fsync the WAL too, but on this thread.
      if (level === 'disk' || needsCheckpoint) await this.sync()
      if (needsCheckpoint) this.execute(checkpoint)
    } catch (error) {
      throw await classifyWrite(this.dir, error as Error)
    }
  }

  private needsCheckpoint(): boolean {
    const { size } = fstatSync(this.wal)
    if (size >= this.checkpointBytes) return true
    if (size < checkpointBytesMin) return false
    return size >= freeDiskBytesSync(this.dir) * freeSpaceShare
  }

  deletionStepEnd(range: Range): RowKey {
    try {
      return guarded(() => this.table.skip(range, deletionRows))
    } catch (error) {
      throw classify(error as Error)
    }
  }

  sync(): Promise<void> {
    return syncFile(this.io, this.wal)
  }

  private async transact(writes: readonly Write[], range: Range | undefined): Promise<void> {
    const { table } = this
    // The current turn sends its messages first.
    await nextTurn()
    const delayed: (() => void)[] = []
    this.delayedReads = delayed
    try {
      this.execute('BEGIN')
      if (range !== undefined) guarded(() => table.removeRange(range))
      for (let first = 0; first < writes.length; first += sliceRows) {
        if (first > 0) await nextTurn()
        guarded(() => {
          for (const write of writes.slice(first, first + sliceRows)) table.write(write)
        })
      }
      this.execute(`PRAGMA incremental_vacuum(${vacuumPages}); COMMIT`)
    } catch (error) {
      // After most errors, SQLite has already rolled the transaction back.
      attempt(() => this.execute('ROLLBACK'))
      // The WAL may hold the very space that the node is going to wait for.
      if (isDiskFull(classify(error as Error))) attempt(() => this.execute(checkpoint))
      throw error
    } finally {
      this.delayedReads = undefined
      for (const read of delayed) this.scheduleRead(read)
    }
  }

  private execute(sql: string): void {
    guarded(() => this.connection.exec(sql))
  }

  /** Reads cannot starve: those that a transaction has delayed are scheduled before the next one can be. */
  private scheduleRead(read: () => void): void {
    setImmediate(() => (this.delayedReads === undefined ? read() : this.delayedReads.push(read)))
  }

  read(rows: readonly RowKey[], done: ReadDone): void {
    const readOne = (row: RowKey) => {
      try {
        return this.table.read(row)
      } catch (error) {
        return classify(error as Error)
      }
    }
    this.scheduleRead(() => {
      const values = guarded(() => rows.map(readOne))
      done(undefined, values)
    })
  }

  walk(after: RowKey, before: RowKey, limit: number, done: WalkDone, backwards = false): void {
    this.scheduleRead(() => {
      let found: Row[]
      try {
        found = guarded(() => this.table.walk(after, before, limit, backwards))
      } catch (error) {
        const cause = classify(error as Error)
        return done(
          new RingspunError('storage-unavailable', `a walk failed: ${cause.message}`, {}, cause),
          [],
        )
      }
      done(undefined, found)
    })
  }

  /** SQLite checkpoints and deletes the WAL. If that fails, the WAL stays for the next opening. */
  async close(): Promise<void> {
    closeSync(this.wal)
    guarded(() => this.connection.close())
  }
}

// Errors are recognized by their text, because Deno does not always report SQLite's result code.

/** Besides SQLite's own verdicts, these are the errors that only corrupt bytes cause with this schema. */
const corruptionSigns =
  /malformed|not a database|unsupported file format|no such (table|column)|constraint failed|too big|too large/

function isLocked(error: Error): boolean {
  return error.message === 'database is locked'
}

/** Turns an SQLite error into a `StoreCorruption`, or into an error that `isDiskFull` recognizes. */
function classify(error: Error): Error {
  // The message of a failed system call contains a path, which may contain any word.
  if ('syscall' in error) return error
  if (error.message === 'database or disk is full') return new Error('SQLite: no space left on device')
  return corruptionSigns.test(error.message) ? corruption(error.message) : error
}

/** SQLite reports an exceeded quota, or a full disk when it creates a file, without the system's error. */
async function classifyWrite(dir: string, error: Error): Promise<Error> {
  if (!/^(disk I\/O error|unable to open database file)/.test(error.message)) return classify(error)
  return writeProbe(dir, 1024 * 1024).then(
    () => error,
    (failure: Error) => (isDiskFull(failure) ? failure : error),
  )
}
