// Checks whether an open file is still at its path. It is not if the file or a parent folder was deleted,
// renamed or replaced, or if its disk was removed. A process that kept writing would acknowledge writes that
// no later open can find.

import { fstatSync, type Stats, stat, statSync } from 'node:fs'
import { attempt } from '../base/system/attempt.js'

/** On Windows 11 24H2, `stat` and `fstat` of libuv 1.49 and 1.50 report different devices for one file. */
const isSame = (file: Stats, named: Stats) =>
  file.ino === named.ino && (process.platform === 'win32' || file.dev === named.dev)

export function hasName(file: number, path: string): boolean {
  return attempt(() => isSame(fstatSync(file), statSync(path))) ?? false
}

/** Returns an asynchronous `hasName`, for polling a disk that may not respond. */
export function nameCheck(file: number, path: string): () => Promise<boolean> {
  const own = fstatSync(file)
  return () =>
    new Promise((resolve) => stat(path, (error, named) => resolve(error === null && isSame(own, named))))
}
