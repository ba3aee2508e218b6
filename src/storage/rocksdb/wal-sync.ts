// Fsyncs RocksDB's write-ahead log (WAL), which the binding cannot do. After a batch is written:
//
//     the open WAL has grown:  fdatasync it
//     it has not:              fdatasync it, and ask RocksDB for the current WAL
//                                the same WAL: done
//                                rotated:      also fdatasync every newer WAL, then fsync the directory
//
// Invariant: after `sync`, every batch that was written before the call is on disk. Such a batch is in the
// WAL that is open here, in the one that RocksDB reports after the batch, or in one between them, so all of
// those are synced. Only one call may run at a time.

import { close, fstatSync, openSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { syncDirectoryAsync } from '../directories.js'
import { type FileIo, poolIo, syncFile } from '../file-io.js'
import type { Database } from './binding.js'
import { trimWal } from './preallocation.js'

const closeFile = promisify(close)

interface OpenWal {
  readonly number: number
  readonly file: number
}

export class WalSync {
  private isTrimmed = false

  private constructor(
    private readonly database: Database,
    private readonly dir: string,
    private readonly io: FileIo,
    /** Kept open between commits, because opening it would cost as much as a small fsync. */
    private wal: OpenWal,
  ) {}

  /** Call this right after opening the database, before the first batch. */
  static async open(database: Database, dir: string, io: FileIo = poolIo): Promise<WalSync> {
    const { number } = await database.currentWalFile()
    // Unless the WAL's name is on disk, a power failure would lose its contents too.
    await syncDirectoryAsync(dir, io)
    const file = openWal(dir, number)
    if (file === undefined) throw new Error(`the write-ahead log ${nameOf(number)} is missing`)
    return new WalSync(database, dir, io, { number, file })
  }

  /** Returns the bytes written to the open WAL. Space that RocksDB has preallocated does not count. */
  size(): number {
    return fstatSync(this.wal.file).size
  }

  /** Releases the space that RocksDB has reserved for the open WAL. Call it after each batch. */
  trim(): void {
    if (this.isTrimmed || this.size() === 0) return
    trimWal(this.wal.file)
    this.isTrimmed = true
  }

  /** `isHere` is true if the last batch is in the open WAL, so no newer WAL holds anything. */
  async sync(isHere = false): Promise<void> {
    if (isHere) return syncFile(this.io, this.wal.file)
    for (;;) {
      const { wal } = this
      // Run both in parallel to save time. All that matters is that both start after the batch was written.
      const [current] = await Promise.all([this.database.currentWalFile(), syncFile(this.io, wal.file)])
      if (current.number === wal.number) return
      if (await this.catchUp(wal, current.number)) return
    }
  }

  /**
   * Fsyncs the WALs after `from` up to `to`, and keeps `to` open. Returns false if `to` no longer exists, in
   * which case the caller retries.
   */
  private async catchUp(from: OpenWal, to: number): Promise<boolean> {
    for (const number of walsIn(this.dir)) {
      if (number <= from.number || number > to) continue
      // A missing WAL has been flushed to a table, which RocksDB fsynced itself.
      const file = openWal(this.dir, number)
      if (file === undefined) continue
      try {
        await syncFile(this.io, file)
      } catch (error) {
        await closeFile(file)
        throw error
      }
      await closeFile(this.wal.file)
      this.wal = { number, file }
      this.isTrimmed = false
    }
    await syncDirectoryAsync(this.dir, this.io)
    return this.wal.number === to
  }

  close(): Promise<void> {
    return closeFile(this.wal.file)
  }
}

/** Returns the numbers of the existing WALs, oldest first. */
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

/**
 * Returns undefined if the WAL does not exist. It is opened for writing too, because Windows cannot fsync a
 * read-only descriptor.
 */
function openWal(dir: string, number: number): number | undefined {
  try {
    return openSync(join(dir, nameOf(number)), 'r+')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}
