// Writes a backup or an export under a temporary name, and renames it once it is on disk.
//
// Invariant: a file with the requested name is complete, even after a power failure. A killed process leaves
// FILE.part behind, which the next write replaces.

import { closeSync, fsync, openSync, rmSync, statSync, write } from 'node:fs'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { RingspunError } from '../base/errors.js'
import { renameWithRetry } from '../base/system/rename.js'
import { syncDirectoryAsync } from './directories.js'
import { hasName } from './name-check.js'

const writeTo = promisify(write)
const sync = promisify(fsync)

/** Replaces the file once the last chunk is on disk. Only the owner can read the new file. */
export async function writeAtomically(
  path: string,
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<void> {
  const part = `${path}.part`
  let file: number
  try {
    // As root, a rename would replace /dev/null.
    if (statSync(path, { throwIfNoEntry: false })?.isFile() === false)
      throw new Error(
        'it is not a regular file. To write to a pipe, use - as the file name of a command, or pass a stream',
      )
    rmSync(part, { force: true })
    file = openSync(part, 'wx', 0o600)
  } catch (error) {
    throw cannotWrite(path, error)
  }
  try {
    for await (const piece of pieces) await writeAll(file, piece, path)
    await publish(file, part, path)
  } catch (error) {
    if (hasName(file, part)) rmSync(part, { force: true })
    throw error
  } finally {
    closeSync(file)
  }
}

async function publish(file: number, part: string, path: string): Promise<void> {
  try {
    await sync(file)
    // A later backup to the same path may have replaced the temporary file with its own.
    if (!hasName(file, part)) throw new Error(`${part} was replaced by another process`)
    renameWithRetry(part, path)
    await syncDirectoryAsync(dirname(path))
  } catch (error) {
    throw cannotWrite(path, error)
  }
}

async function writeAll(file: number, piece: Uint8Array, path: string): Promise<void> {
  for (let at = 0; at < piece.length;) {
    const { bytesWritten } = await writeTo(file, piece, at, piece.length - at, null).catch(
      (error: unknown) => {
        throw cannotWrite(path, error)
      },
    )
    at += bytesWritten
  }
}

export function cannotWrite(path: string, error: unknown): RingspunError {
  const reason = `cannot write ${path}: ${(error as Error).message}`
  return new RingspunError('storage-unavailable', reason, { file: path }, error)
}
