// Creates and removes directories durably. A file's name survives a power failure only once its directory has
// been fsynced.

import { closeSync, existsSync, mkdirSync, openSync, rmSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { runSteps, syncDirectorySteps } from './disk-steps.js'
import { type FileIo, poolIo, syncFile } from './file-io.js'
import { guarded } from './native-guard.js'

/**
 * Creates the missing directories of `path` (mode 0700), and fsyncs their parents. It creates them one at a
 * time, because Node's recursive mkdir loops forever where no names can be created, such as under /proc.
 */
export function makeDirectory(path: string): void {
  for (const parent of makeMissing(path)) syncDirectory(parent)
}

export async function makeDirectoryAsync(path: string): Promise<void> {
  for (const parent of makeMissing(path)) await syncDirectoryAsync(parent)
}

/** Yields the parent of each directory that it has created. */
function* makeMissing(path: string): Generator<string> {
  const missing: string[] = []
  // On Windows even the root may be missing, and it is its own parent.
  for (let at = resolve(path); !existsSync(at) && dirname(at) !== at; at = dirname(at)) missing.push(at)
  // For a missing root, mkdir supplies the error.
  if (missing.length === 0 && !existsSync(path)) makeOne(path)
  for (const directory of missing.reverse()) {
    makeOne(directory)
    yield dirname(directory)
  }
}

/** Creates one directory, tolerating another process that creates it at the same time. */
function makeOne(path: string): void {
  try {
    // A thread that is about to be terminated must not bring back a directory that was removed.
    guarded(() => mkdirSync(path, { mode: 0o700 }))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
}

export function syncDirectory(path: string): void {
  runSteps(syncDirectorySteps(path))
}

export async function syncDirectoryAsync(path: string, io: FileIo = poolIo): Promise<void> {
  if (process.platform === 'win32') return
  const file = openSync(path, 'r')
  await syncFile(io, file, 'fsync').finally(() => closeSync(file))
}

/** Removes the directory with its contents, if it exists. */
export function removeDirectory(path: string): void {
  rmSync(path, { recursive: true, force: true })
  if (existsSync(dirname(resolve(path)))) syncDirectory(dirname(resolve(path)))
}
