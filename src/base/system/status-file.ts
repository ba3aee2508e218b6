// The file that backs the status table when other processes use it. It lives in the data directory, so the
// next process to open the directory can find it and mark all incarnations of the previous holder process as
// dead (`fenceLastHolder`). Readers in other processes check the table on every read, so they stop
// immediately, even in a loop that never yields to the event loop.
//
// Invariant: every word of the table means "dead" at its maximum value (src/runtime/shared/status-table.ts).
// A process can therefore fence a table from a different version.

import { randomBytes } from 'node:crypto'
import {
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  unlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'

const prefix = 'lives-'
/**
 * The two values that are written to every word, one pass after the other. A reader that sees the first fence
 * count may still see old incarnations, and the second value makes it check again.
 */
const deadWords = [0x7fff_fffe, 0x7fff_ffff]

export interface StatusFile {
  readonly descriptor: number
  readonly path: string
}

/** Creates a zero-filled file of the given size. */
export function createStatusFile(directory: string, bytes: number): StatusFile {
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const path = join(directory, `${prefix}${process.pid}-${randomBytes(4).toString('hex')}`)
  const descriptor = openSync(path, 'wx+', 0o600)
  try {
    // Allocate the disk blocks up front. A full disk is a plain error here, but would kill the process
    // (SIGBUS) on a later write to the mapping. A copy-on-write file system such as btrfs may still run out
    // of space then.
    writeFileSync(descriptor, Buffer.alloc(bytes))
    return { descriptor, path }
  } catch (error) {
    removeStatusFile({ descriptor, path })
    throw error
  }
}

export function removeStatusFile({ descriptor, path }: StatusFile): void {
  closeSync(descriptor)
  unlinkSync(path)
}

/**
 * Marks all incarnations of this data directory's previous holder process as dead. Call it after locking the
 * directory and before starting the first node. From then on, no other process reads the memory that the
 * previous holder left behind.
 */
export function fenceLastHolder(directory: string): void {
  if (!existsSync(directory)) return
  for (const name of readdirSync(directory)) {
    if (!name.startsWith(prefix)) continue
    const path = join(directory, name)
    const file = openSync(path, 'r+')
    try {
      const { size } = fstatSync(file)
      for (const word of deadWords)
        writeAll(file, new Uint8Array(new Int32Array(size >>> 2).fill(word).buffer))
    } finally {
      closeSync(file)
    }
    // Avoid `rmSync`: its first call loads a Node.js module, which would add more to startup than this whole
    // function.
    unlinkSync(path)
  }
}

/** Writes all the bytes, starting at the beginning of the file. */
function writeAll(file: number, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length; ) at += writeSync(file, bytes, at, bytes.length - at, at)
}
