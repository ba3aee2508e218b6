// Stages a restore in a temporary directory, and publishes the result as the data directory.
//
// A new directory is staged as DIR.part and renamed. An existing empty directory may be a mount point, which
// cannot be replaced, so it is staged in DIR/restore.part and the files are moved up.
//
// Invariant: DIR cannot be opened as a cluster until all data is in it and on disk. The identity file is what
// makes a directory a cluster, so it moves last; before that, `Cluster.open` refuses the non-empty directory.

import { existsSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { RingspunError } from '../../base/errors.js'
import { renameWithRetry } from '../../base/system/rename.js'
import { incidentalFiles } from '../../storage/data-directory.js'
import { makeDirectory, removeDirectory, syncDirectory } from '../../storage/directories.js'

const stageName = 'restore.part'
/** The identity file and its second copy. Either one is enough to open the directory. */
const isIdentity = (name: string): boolean => name.startsWith('ringspun.json')

export interface StagingDirectory {
  readonly path: string
  publish(): void
  discard(): void
}

function invalid(dir: string, reason: string, cause?: unknown): RingspunError {
  return new RingspunError('data-dir-invalid', `${dir} ${reason}`, { dir }, cause)
}

function withTypedError<T>(dir: string, action: () => T): T {
  try {
    return action()
  } catch (error) {
    throw error instanceof RingspunError
      ? error
      : invalid(dir, `cannot be used: ${(error as Error).message}`, error)
  }
}

/** Throws unless the directory is missing or empty. `ownEntry` is ignored. */
export function checkDestination(dir: string, ownEntry?: string): void {
  withTypedError(dir, () => {
    if (!existsSync(dir)) return
    if (!statSync(dir).isDirectory()) throw invalid(dir, 'exists and is not a directory')
    const names = readdirSync(dir).filter((name) => !incidentalFiles.includes(name) && name !== ownEntry)
    if (names.includes(stageName) && !names.some(isIdentity))
      throw invalid(dir, 'holds a restore that is running or was interrupted: empty it if none is running')
    if (names.length > 0) throw invalid(dir, 'is not empty: restore into a new directory or an empty one')
  })
}

/** `dir` is an absolute path. Creating the stage is atomic, so it excludes a concurrent restore. */
export function createStagingDirectory(dir: string): StagingDirectory {
  const isInside = existsSync(dir)
  const path = isInside ? join(dir, stageName) : `${dir}.part`
  withTypedError(dir, () => {
    makeDirectory(dirname(path))
    if (existsSync(path))
      throw invalid(
        path,
        'exists: another restore is running or was interrupted. Delete it if none is running',
      )
    mkdirSync(path, { mode: 0o700 })
    syncDirectory(dirname(path))
  })
  const publish = () => {
    checkDestination(dir, isInside ? stageName : undefined)
    if (isInside) return moveUp(path, dir)
    renameWithRetry(path, dir)
    syncDirectory(dirname(dir))
  }
  return { path, publish: () => withTypedError(dir, publish), discard: () => removeDirectory(path) }
}

function moveUp(stage: string, dir: string): void {
  const names = readdirSync(stage)
  for (const group of [names.filter((name) => !isIdentity(name)), names.filter(isIdentity).sort()]) {
    for (const name of group) renameWithRetry(join(stage, name), join(dir, name))
    syncDirectory(dir)
  }
  removeDirectory(stage)
}
