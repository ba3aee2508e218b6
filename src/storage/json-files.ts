// Reads and writes the small files in a data directory, each of which holds one JSON value. A file is written
// next to the old one (FILE.new), fsynced, and renamed over it, so a crash leaves either the old value or the
// new one.
//
// Afterwards, a second copy is written to FILE.new, prefixed with its checksum. Earlier versions keep no
// copies, but they also write to that path first, which destroys the copy of each file that they replace. An
// existing copy therefore always matches the last write by any version. It needs no fsync, because the
// checksum detects a torn copy.
//
//     FILE        {"generation": 2}
//     FILE.new    a5c9e4b3 {"generation": 2}
//
// Watchers such as nodemon restart an application whenever a *.json file changes. A file that changes at
// every start is therefore *unwatched*: FILE is deleted, and the value lives in the two checksummed copies
// FILE.new and FILE.spare. They are overwritten one at a time, which needs no free space, and FILE.new wins
// if both are intact.

import {
  closeSync,
  constants,
  existsSync,
  ftruncateSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { crc32 } from '../base/crc.js'
import { RingspunError } from '../base/errors.js'
import { attempt } from '../base/system/attempt.js'
import { renameWithRetry } from '../base/system/rename.js'
import { syncDirectoryAsync } from './directories.js'
import { type DiskSteps, runSteps, syncDirectorySteps } from './disk-steps.js'

/** Eight hexadecimal digits and a space. */
const sumLength = 9

interface Found {
  readonly bytes: Buffer
  /** True if the file is corrupt or missing, and `bytes` come from its copy. */
  readonly isCorrupt: boolean
  /** True if the file has an identical copy. */
  readonly isCopied: boolean
}

/** Returns undefined if there is no such file. */
function find(path: string): Found | undefined {
  const bytes = readIfThere(path)
  const copy = readIfThere(copyOf(path))
  const sum = copy && /^[0-9a-f]{8} /.exec(copy.toString('latin1', 0, sumLength))?.[0]
  if (copy === undefined || sum === undefined) return bytes && { bytes, isCorrupt: false, isCopied: false }
  const copied = copy.subarray(sum.length)
  const isWhole = sumOf(copied) === sum
  const isSame = bytes?.equals(copied) === true
  if (bytes !== undefined && (isSame || sumOf(bytes) === sum))
    return { bytes, isCorrupt: false, isCopied: isSame && isWhole }
  if (isWhole) return { bytes: copied, isCorrupt: true, isCopied: false }
  throw new Error(bothCorrupt)
}

const bothCorrupt = 'neither the file nor its second copy matches the checksum'

function readBytes(path: string): Buffer | undefined {
  return isUnwatched(path) ? readUnwatched(path) : find(path)?.bytes
}

const copyOf = (path: string) => `${path}.new`
const spareOf = (path: string) => `${path}.spare`
const withSum = (bytes: Buffer) => Buffer.concat([Buffer.from(sumOf(bytes)), bytes])
const sumOf = (bytes: Buffer) => `${(crc32(bytes) >>> 0).toString(16).padStart(8, '0')} `

function readIfThere(path: string): Buffer | undefined {
  return existsSync(path) ? readFileSync(path) : undefined
}

/** Returns undefined if the file is missing. Throws if it is corrupt and no copy can replace it. */
export function readJson(path: string): unknown {
  const bytes = readBytes(path)
  return bytes && (JSON.parse(bytes.toString('utf8')) as unknown)
}

/** Restores the file and its copy. Returns true if the file was corrupt or missing. */
export function repairJson(path: string): boolean {
  if (isUnwatched(path)) return repairUnwatched(path)
  if (existsSync(spareOf(path))) discard(spareOf(path))
  const found = find(path)
  if (found === undefined || found.isCopied) return false
  if (found.isCorrupt) runSteps(replace(path, found.bytes))
  writeCopy(path, found.bytes)
  return found.isCorrupt
}

/** Writes the file, which is on disk when this returns. */
export function writeJson(path: string, value: unknown, hasCopy: boolean): void {
  runSteps(writeJsonSteps(path, value, hasCopy))
}

export function* writeJsonSteps(path: string, value: unknown, hasCopy: boolean): DiskSteps {
  const bytes = Buffer.from(textOf(value))
  if (isUnwatched(path)) return yield* writeUnwatched(path, bytes)
  yield* replace(path, bytes)
  if (hasCopy) writeCopy(path, bytes)
}

/** Makes later writes of an existing file invisible to watchers. The value stays the same at every step. */
export function* unwatchJson(path: string): DiskSteps {
  if (isUnwatched(path)) return
  try {
    const bytes = readBytes(path)
    if (bytes === undefined) return
    yield* writeUnwatched(path, bytes)
    yield* syncDirectorySteps(dirname(path))
    rmSync(path, { force: true })
    yield* syncDirectorySteps(dirname(path))
  } catch {
    // A full disk has no room for the spare, but may still allow the write that follows.
  }
}

function isUnwatched(path: string): boolean {
  return !existsSync(path) && existsSync(spareOf(path))
}

/** Returns the contents of a copy, or undefined if it is missing or corrupt. */
function readCopy(path: string): Buffer | undefined {
  const copy = readIfThere(path)
  const bytes = copy?.subarray(sumLength)
  return bytes !== undefined && copy?.equals(withSum(bytes)) ? bytes : undefined
}

function readUnwatched(path: string): Buffer {
  const bytes = readCopy(copyOf(path)) ?? readCopy(spareOf(path))
  if (bytes === undefined) throw new Error(bothCorrupt)
  return bytes
}

/** A copy is overwritten only while the other one is intact. */
function* writeUnwatched(path: string, bytes: Buffer): DiskSteps {
  const copies = [spareOf(path), copyOf(path)]
  if (readCopy(copyOf(path)) === undefined) copies.reverse()
  for (const copy of copies) yield* overwrite(copy, withSum(bytes))
}

function* overwrite(path: string, bytes: Buffer): DiskSteps {
  try {
    const handle = openSync(path, constants.O_WRONLY | constants.O_CREAT, 0o600)
    try {
      writeFileSync(handle, bytes)
      ftruncateSync(handle, bytes.length)
      yield { file: handle, path }
    } finally {
      closeSync(handle)
    }
  } catch (error) {
    throw notWritten(path, error)
  }
}

function repairUnwatched(path: string): boolean {
  const bytes = readUnwatched(path)
  const outdated = [copyOf(path), spareOf(path)].find((copy) => !readCopy(copy)?.equals(bytes))
  try {
    if (outdated !== undefined) runSteps(overwrite(outdated, withSum(bytes)))
    return outdated === copyOf(path)
  } catch {
    // The cluster must open on a full disk too. The next write or open restores the copy.
    return false
  }
}

function* replace(path: string, bytes: Buffer): DiskSteps {
  const fresh = copyOf(path)
  try {
    const handle = openSync(fresh, 'w', 0o600)
    try {
      writeFileSync(handle, bytes)
      yield { file: handle, path: fresh }
    } finally {
      closeSync(handle)
    }
    renameWithRetry(fresh, path)
    yield* syncDirectorySteps(dirname(path))
  } catch (error) {
    discard(fresh)
    throw notWritten(path, error)
  }
}

function writeCopy(path: string, bytes: Buffer): void {
  try {
    writeFileSync(copyOf(path), withSum(bytes), { mode: 0o600 })
  } catch {
    // The disk is full. The copy is created the next time that the directory is opened.
    discard(copyOf(path))
  }
}

/** Cleans up after a failed write. A second failure must not hide the first one. */
function discard(path: string): void {
  // Readers ignore a file without a valid checksum.
  attempt(() => rmSync(path, { force: true }))
}

const textOf = (value: unknown) => `${JSON.stringify(value, null, 2)}\n`

/** The typed error for a file or directory that could not be written. */
export function notWritten(path: string, error: unknown): RingspunError {
  const reason = `${path} cannot be written: ${(error as Error).message}`
  return new RingspunError('storage-unavailable', reason, { path }, error)
}

/**
 * Replaces a file without blocking this thread, and keeps no copy. Used for a file that is written about once
 * per second. `isWanted` returns false if a later value is already on disk, or if another process may own the
 * directory.
 */
export async function replaceJson(path: string, value: unknown, isWanted: () => boolean): Promise<void> {
  const fresh = `${path}.next`
  try {
    const file = await open(fresh, 'w', 0o600)
    try {
      await file.writeFile(textOf(value))
      await file.sync()
    } finally {
      await file.close()
    }
    if (!isWanted()) return await rm(fresh, { force: true })
    // Rename synchronously after the check, so that no other write can come in between.
    renameWithRetry(fresh, path)
    await syncDirectoryAsync(dirname(path))
  } catch (error) {
    await rm(fresh, { force: true }).catch(() => {})
    throw notWritten(path, error)
  }
}
