// Manages the folder DIR/processes, through which processes find the holder of a data directory.
//
//     socket    the holder's socket; on Windows, a file that contains the name of its pipe
//     pid       the holder's process ID
//     options   the options for the next holder (options-record.ts)
//     exits     whether the last holder is still running, and how many have crashed (exit-record.ts)
//     begin     locked by the process that is spawning a holder
//     client-*  the protocol and options of each attached thread (client-marks.ts)
//     changes-* the changes that a thread without shared memory has missed (storage/change-file.ts)
//     log       the log of all holders, including the last output of one that crashed
//     alone/    socket and pid of an application that uses the directory exclusively, while it is open
//     code-*    V8's code cache, so that the next holder starts faster (src/base/system/code-cache.ts)
//
// Invariant: only processes of the user who owns the folder, and root, use it. Another user replaces it only
// while holding the lock of the data directory.

import {
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmdirSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { RingspunError, withRemedy } from '../base/errors.js'
import { attempt } from '../base/system/attempt.js'
import { blockThread } from '../base/system/block-thread.js'
import { randomBytes } from '../base/system/entropy.js'
import { fenceLastHolder } from '../base/system/fence-file.js'
import { renameWithRetry } from '../base/system/rename.js'
import type { Millis } from '../base/units.js'
import { version } from '../base/version.js'
import type { ClusterOptions } from '../client/api/api.js'
import { type ClusterSettings, checkClusterOptions } from '../client/arguments/options.js'
import { checkDataDirectory, lockFileName, processesDirectory } from '../storage/data-directory.js'
import { makeDirectory } from '../storage/directories.js'
import { lockFile, unlockFile } from '../storage/file-lock.js'

/** The longest path that fits in a socket address. */
const socketPathBytesMax = 103

/** Creates the folder if it is missing, and returns its path. */
export function openHolderFolder(dir: string): string {
  const folder = processesDirectory(dir)
  checkOwner(dir)
  try {
    makeDirectory(folder)
  } catch (error) {
    const reason = `${folder} cannot be created: ${(error as Error).message}`
    throw new RingspunError('storage-unavailable', reason, { path: folder }, error)
  }
  checkOwner(dir)
  return folder
}

/** Returns 0 if the holder has not written its `pid` file. */
export function holderPid(folder: string): number {
  return attempt(() => Number(readFileSync(join(folder, 'pid'), 'latin1'))) ?? 0
}

const aloneFolder = 'alone'

/**
 * Returns the folder in which an application with exclusive use of the directory listens. It is separate so
 * that no process mistakes the application for a holder.
 */
export function aloneFolderOf(dir: string): string {
  return join(processesDirectory(dir), aloneFolder)
}

/** The caller has the directory open. */
export function openAloneFolder(dir: string): string {
  const folder = aloneFolderOf(dir)
  if (otherOwnerOf(dir) !== undefined) attempt(() => removeHolderFolder(dir))
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  checkOwner(dir)
  return folder
}

/** Removes the folder, because a tool that copies the closed directory may not be able to handle a socket. */
export function removeAloneFolder(dir: string): void {
  const folder = aloneFolderOf(dir)
  try {
    rmSync(folder, { recursive: true, force: true })
    rmdirSync(dirname(folder))
  } catch {
    // The parent folder still contains files from earlier holders.
  }
}

/** Returns the data directory of a holder's folder or of an `alone` folder. */
export function directoryOf(folder: string): string {
  return dirname(basename(folder) === aloneFolder ? dirname(folder) : folder)
}

/** Another process of this user may hold the directory's lock for a moment, while it removes the folder. */
const lockTriesMax = 25
const lockPauseMs: Millis = 20

/**
 * Refuses a directory that another user has open, because this process could not access the holder's memory.
 * If the directory is closed and writable, it removes the folder that the other user has left.
 */
export function checkOwner(dir: string): void {
  for (let tries = 1; ; tries++) {
    const owner = otherOwnerOf(dir)
    if (owner === undefined) return
    try {
      if (removeUnusedFolder(dir)) return
    } catch (error) {
      throw wrongUser(dir, owner, error)
    }
    if (tries === lockTriesMax) throw wrongUser(dir, owner)
    blockThread(lockPauseMs)
  }
}

function otherOwnerOf(dir: string): number | undefined {
  // The path may not exist, or may lead through a file.
  const uid = attempt(() => lstatSync(processesDirectory(dir)).uid)
  const own = process.getuid?.()
  return uid === own || own === undefined || own === 0 ? undefined : uid
}

/** Removes another user's folder. Returns false if the directory is locked. */
function removeUnusedFolder(dir: string): boolean {
  const lock = lockFile(join(dir, lockFileName))
  if (lock === undefined) return false
  try {
    if (otherOwnerOf(dir) !== undefined) removeHolderFolder(dir)
    return true
  } finally {
    unlockFile(lock)
  }
}

/** The caller holds the directory's lock. Clients of a crashed holder may still be reading its memory. */
function removeHolderFolder(dir: string): void {
  const folder = processesDirectory(dir)
  fenceLastHolder(folder)
  rmSync(folder, { recursive: true, force: true })
}

function wrongUser(dir: string, owner: number, cause?: unknown): RingspunError {
  const reason = `the cluster in ${dir} belongs to user ${owner}, and this process is user ${process.getuid?.()}: only processes of one user can share it`
  return withRemedy(
    new RingspunError('data-dir-invalid', reason, { dir, owner }, cause),
    `run as user ${owner}, or stop that user's processes and make all files writable for this user, with chown -R or fsGroup`,
  )
}

// Windows has named pipes instead of sockets, in one namespace for all users. Each listener takes a random
// name and writes it into the file `socket`. So no other program can take the name beforehand, and every
// spelling of the directory's path leads to the same pipe.

const pipePrefix = '\\\\.\\pipe\\ringspun-'

export function newPipe(): string {
  return pipePrefix + randomBytes(16).toString('hex')
}

/** Publishes the name of a pipe. Call this once the pipe is listening. */
export function publishPipe(folder: string, pipe: string): void {
  const fresh = join(folder, `socket-${process.pid}`)
  writeFileSync(fresh, pipe.slice(pipePrefix.length))
  renameWithRetry(fresh, join(folder, 'socket'))
}

/** Returns the pipe of the last process that listened for this folder, or undefined if there was none. */
export function publishedPipe(folder: string): string | undefined {
  // The file may be missing, or be replaced at this moment.
  const name = attempt(() => readFileSync(join(folder, 'socket'), 'latin1')) ?? ''
  return /^[0-9a-f]{32}$/.test(name) ? pipePrefix + name : undefined
}

/** Calls `use` with the named socket's path, via a temporary symlink if needed to fit a socket address. */
export async function withSocketPath<T>(
  folder: string,
  name: string,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const path = join(folder, name)
  if (Buffer.byteLength(path) <= socketPathBytesMax) return use(path)
  const link = shortLinkTo(folder, name)
  try {
    return await use(join(link, name))
  } finally {
    unlinkSync(link)
    rmdirSync(dirname(link))
  }
}

/** Creates a symlink to the folder in a new temporary folder. TMPDIR may be missing, or too long itself. */
function shortLinkTo(folder: string, name: string): string {
  let cause: unknown
  for (const parent of [tmpdir(), '/tmp']) {
    if (Buffer.byteLength(join(parent, 'ringspun-XXXXXX', 'd', name)) > socketPathBytesMax) continue
    let temporary: string | undefined
    try {
      temporary = mkdtempSync(join(parent, 'ringspun-'))
      symlinkSync(resolve(folder), join(temporary, 'd'))
      return join(temporary, 'd')
    } catch (error) {
      if (temporary !== undefined) rmdirSync(temporary)
      cause = error
    }
  }
  const reason = `${folder} is too long for a socket address, and no temporary link to it can be created: ${(cause as Error).message}`
  throw withRemedy(
    new RingspunError('data-dir-invalid', reason, { path: folder }, cause),
    'use a data directory with a shorter path, or set TMPDIR to a writable folder with a short path',
  )
}

/**
 * Refuses invalid options, and settings that differ from those the directory was created with, before any
 * holder is contacted. Creates the directory if it is missing.
 */
export function checkOpening(
  options: ClusterOptions & Required<Pick<ClusterOptions, 'dir'>>,
): ClusterSettings {
  const settings = checkClusterOptions(options)
  const { partitions, hash, store } = settings
  checkOwner(options.dir)
  checkDataDirectory(options.dir, { nodes: options.nodes, partitions, hash, store }, version)
  return settings
}
