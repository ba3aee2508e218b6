// The file under the status table, when other processes use it. It has a name in the data directory, so the next process that opens the
// directory finds it and declares all lives of the last one dead (fenceLastHolder). Readers in other processes look at the table for each
// read: they stop at once, even in a loop that never lets their event loop run.
//
// Invariant: all words of the table read as "dead" when they have the greatest value (src/runtime/shared/status-table.ts). So a process
// can fence the table of another version.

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
 * Written one after the other. A reader that sees the first number of fences may still see old lives; the second number makes it look
 * again.
 */
const deadWords = [0x7fff_fffe, 0x7fff_ffff]

export interface LivesFile {
  readonly descriptor: number
  readonly path: string
}

/** Makes a file of so many zeros. */
export function createLivesFile(directory: string, bytes: number): LivesFile {
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const path = join(directory, `${prefix}${process.pid}-${randomBytes(4).toString('hex')}`)
  const descriptor = openSync(path, 'wx+', 0o600)
  try {
    // The disk gives the room now: a full disk is an error here, and would end the process (SIGBUS) at a later store.
    // A file system that copies each block that is written (btrfs) may still run out of room then.
    writeFileSync(descriptor, Buffer.alloc(bytes))
    return { descriptor, path }
  } catch (error) {
    removeLivesFile({ descriptor, path })
    throw error
  }
}

export function removeLivesFile({ descriptor, path }: LivesFile): void {
  closeSync(descriptor)
  unlinkSync(path)
}

/**
 * Declares all lives of the process that held the nodes of this data directory dead. Call it after the directory is locked, and before the
 * first node starts: from then on no other process reads the memory that the last holder has left.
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
    // At its first call `rmSync` loads a module of Node.js, which takes the start of a process longer than all of this.
    unlinkSync(path)
  }
}

/** Writes from the file's beginning. */
function writeAll(file: number, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length; ) at += writeSync(file, bytes, at, bytes.length - at, at)
}
