// File locks, with which processes ensure that only one of them proceeds. They are taken with
// fs-native-extensions, or with koffi where that does not load (musl). On Linux, both take the same kernel
// lock, so they exclude each other.
//
// Invariant: the kernel releases a lock when its process exits, however that happens. No other process
// inherits it.

import { closeSync, constants, openSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { RingspunError } from '../base/errors.js'
import { libc } from '../base/system/libc.js'
import { packageLoader } from '../base/system/load-package.js'
import { runtime } from '../base/system/node-process.js'
import { lockBinary } from '../program.js'

/** Tries to lock an open file. Returns true on success. */
type TryLock = (file: number) => boolean

let tryLock: TryLock | undefined

/**
 * Creates the file and locks it. Returns the descriptor, which holds the lock until it is closed, or
 * undefined if the file is already locked.
 */
export function lockFile(path: string): number | undefined {
  tryLock ??= load()
  const file = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600)
  try {
    if (tryLock(file)) return file
  } catch (error) {
    closeSync(file)
    throw error
  }
  closeSync(file)
  return undefined
}

export function unlockFile(file: number): void {
  closeSync(file)
}

function load(): TryLock {
  const loadPackage = packageLoader()
  try {
    // On Deno, the package loads, but its first call crashes the process.
    if (runtime === 'deno') throw new Error('fs-native-extensions needs libuv, which Deno does not provide')
    return (loadPackage('fs-native-extensions') as { tryLock: TryLock }).tryLock
  } catch (error) {
    const byLibc = lockByLibc()
    if (byLibc !== undefined) return byLibc
    const reason = `neither koffi nor ${fileURLToPath(lockBinary())} loads, and one of them must lock the data directory: install koffi`
    throw new RingspunError('storage-unavailable', reason, {}, error)
  }
}

// F_OFD_SETLK and F_WRLCK from <fcntl.h>. The first field of `struct flock` is the lock type, and zeros in
// all other fields select the whole file.
const lockOpenFile = 37
const writeLock = 1
const flockBytes = 32

/** Returns undefined where the C library cannot be called, or has no such locks. */
function lockByLibc(): TryLock | undefined {
  const system = process.platform === 'linux' ? libc() : undefined
  if (system === undefined) return undefined
  const wanted = new Int16Array(flockBytes / 2)
  wanted[0] = writeLock
  return (file) => {
    if (system.fcntlPointer(file, lockOpenFile, wanted) === 0) return true
    const error = system.errorName()
    if (error === 'EAGAIN' || error === 'EACCES') return false
    throw new Error(`fcntl: ${error}`)
  }
}
