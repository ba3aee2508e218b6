// Releases the disk space that RocksDB reserves when it opens a store: 1.1 write buffers for the write-ahead
// log (WAL) and 4 MiB for the manifest, about 39 MB in all. The binding has no option for this. Truncating a
// file to its own size frees the blocks beyond its end. Each later WAL is trimmed likewise.
//
// Invariant: a file is truncated only while RocksDB cannot append to it.

import { closeSync, fstatSync, ftruncateSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../../base/system/attempt.js'
import { freeDiskBytes } from '../free-space.js'
import type { Database } from './binding.js'

/** RocksDB preallocates with `fallocate`, which only Linux has. */
const preallocates = process.platform === 'linux'
const writeBufferBytesMin = 4 * 1024 * 1024

/**
 * Background work is the only other writer of the manifest. The order matters: work that is no longer pending
 * is either still running or has changed the size of the manifest.
 */
const backgroundWork = [
  'rocksdb.mem-table-flush-pending',
  'rocksdb.compaction-pending',
  'rocksdb.num-running-flushes',
  'rocksdb.num-running-compactions',
]

/**
 * Shrinks a write buffer so that the WALs of all `stores` reserve only about half of the free space. They
 * reserve it at the same moment, and any other write would fail if they filled the disk.
 */
export async function fitWriteBuffer(bytes: number, dir: string, stores: number): Promise<number> {
  if (!preallocates) return bytes
  const free = await freeDiskBytes(dir).catch(() => Number.POSITIVE_INFINITY)
  return Math.min(bytes, Math.max(writeBufferBytesMin, Math.floor(free / stores / 2)))
}

/** Call it between two batches. RocksDB reserves the space when it writes the first one. */
export function trimWal(file: number): void {
  // After a failure, the space stays reserved until the store is closed.
  if (preallocates) attempt(() => ftruncateSync(file, fstatSync(file).size))
}

/** Call it before the first batch, so that no new background work can become necessary. */
export async function trimManifest(database: Database, dir: string): Promise<void> {
  if (!preallocates) return
  let file: number | undefined
  try {
    file = openSync(join(dir, readFileSync(join(dir, 'CURRENT'), 'latin1').trim()), 'r+')
    const { size } = fstatSync(file)
    for (const property of backgroundWork) if ((await database.getProperty(property)) !== '0') return
    if (fstatSync(file).size === size) ftruncateSync(file, size)
  } catch {
    // The space stays reserved until the store is closed.
  } finally {
    if (file !== undefined) closeSync(file)
  }
}
