// Creates and removes directories so that a power cut does not undo it: the name of a file is on disk only when its directory was
// fsynced. Synchronous, because it happens only at an opening, or once for each new file of a log.

import {
  closeSync,
  existsSync,
  fstat,
  fstatSync,
  fsyncSync,
  mkdirSync,
  openSync,
  rmSync,
  type Stats,
  stat,
  statSync,
} from 'node:fs'
import { open, statfs, unlink } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'

/**
 * Creates the missing directories of `path` (mode 0700) and fsyncs their parents. One at a time: the
 * recursive mkdir of Node never ends where no names can be created, as below /proc.
 */
export function makeDirectory(path: string): void {
  const missing: string[] = []
  // On Windows even the root may be missing, and it is its own parent.
  for (let at = resolve(path); !existsSync(at) && dirname(at) !== at; at = dirname(at)) missing.push(at)
  // For a missing root, mkdir supplies the error.
  if (missing.length === 0 && !existsSync(path)) makeOne(path)
  for (const directory of missing.reverse()) {
    makeOne(directory)
    syncDirectory(dirname(directory))
  }
}

/** Another process may create it at the same moment. */
function makeOne(path: string): void {
  try {
    mkdirSync(path, { mode: 0o700 })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
}

export function syncDirectory(path: string): void {
  // Windows cannot fsync a directory. Its journal keeps names in order.
  if (process.platform === 'win32') return
  const file = openSync(path, 'r')
  try {
    fsyncSync(file)
  } finally {
    closeSync(file)
  }
}

/** Removes the directory with its contents, if it exists. */
export function removeDirectory(path: string): void {
  rmSync(path, { recursive: true, force: true })
  if (existsSync(dirname(resolve(path)))) syncDirectory(dirname(resolve(path)))
}

// Whether a disk that was full has space again. A quota may refuse space that the file system reports as free, so a file is written as a
// test. It is unlinked first, so nothing remains if the process dies.

const partBytes = 1024 * 1024

/** Whether `bytes` can be written to this directory. */
export async function hasDiskSpace(dir: string, bytes: number): Promise<boolean> {
  try {
    const { bavail, bsize } = await statfs(dir)
    if (bavail * bsize < bytes) return false
    const path = join(dir, 'room')
    const file = await open(path, 'w', 0o600)
    try {
      await unlink(path)
      const part = Buffer.alloc(Math.min(partBytes, bytes))
      for (let written = 0; written < bytes; ) written += (await file.write(part)).bytesWritten
      await file.datasync()
    } finally {
      await file.close()
    }
    return true
  } catch {
    return false
  }
}

// Tells whether an open file still has its name. It loses it when the file, or a folder above it, is deleted, renamed or replaced, and when
// its disk is taken away. A process that went on writing would acknowledge what no later opening finds.

/** On Windows 11 24H2, `stat` and `fstat` of libuv 1.49 and 1.50 report different devices for one file. */
const isSame = (file: Stats, named: Stats) =>
  file.ino === named.ino && (process.platform === 'win32' || file.dev === named.dev)

export function hasName(file: number, path: string): boolean {
  try {
    return isSame(fstatSync(file), statSync(path))
  } catch {
    return false
  }
}

/** The same without blocking this thread, for a disk that may not answer. */
export function stillHasName(file: number, path: string): Promise<boolean> {
  return Promise.all([promisify(fstat)(file), promisify(stat)(path)]).then(
    ([own, named]) => isSame(own, named),
    () => false,
  )
}
