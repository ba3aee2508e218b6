// Checks that an output file can be written, before the work that produces its contents.
//
// Invariant: an existing file is not changed, and no empty file is left behind.

import { closeSync, existsSync, openSync, realpathSync, rmSync } from 'node:fs'

/** Throws the file system's error if `path` cannot be opened for writing. */
export function probeWritable(path: string): void {
  const isNew = !existsSync(path)
  closeSync(openSync(path, 'a'))
  // If `path` is a symbolic link, the new file is its target.
  if (isNew) rmSync(realpathSync(path))
}
