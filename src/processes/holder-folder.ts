// The folder DIR/processes of a data directory, by which processes find the holder: the process that has the directory open.
//
//     socket    the holder listens here; on Windows, a file with the name of its pipe
//     pid       its number
//     begin     locked by the process that begins a holder
//     log       what holders have logged, with the last words of one that has crashed
//     alone/    socket and pid of an application that has the directory for itself. It is there while that has it open
//     code-*    what V8 has compiled for the nodes, so that the next holder begins sooner (src/base/system/kept-code.ts)
//
// Invariant: only the user who owns the folder can enter it.

import { randomBytes } from 'node:crypto'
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
import { basename, dirname, join } from 'node:path'
import { RingspunError } from '../base/errors.js'
import { renamePatiently } from '../base/system/rename.js'
import type { ClusterOptions } from '../client/api.js'
import { type ClusterSettings, checkClusterOptions } from '../client/options.js'
import { checkDataDirectory, processesDirectory } from '../storage/data-directory.js'
import { makeDirectory } from '../storage/directories.js'
import { version } from '../version.js'

/** The address of a socket has no room for more. */
const socketPathBytesMax = 103

/** Makes the folder when it is missing, and returns its path. */
export function openHolderFolder(dir: string): string {
  const folder = processesDirectory(dir)
  try {
    makeDirectory(folder)
  } catch (error) {
    const reason = `${folder} cannot be created: ${(error as Error).message}`
    throw new RingspunError('storage-unavailable', reason, { path: folder }, error)
  }
  checkOwner(dir)
  return folder
}

const aloneFolder = 'alone'

/** Where an application listens that has the directory for itself. No process takes it for a holder. */
export function aloneFolderOf(dir: string): string {
  return join(processesDirectory(dir), aloneFolder)
}

export function openAloneFolder(dir: string): string {
  const folder = aloneFolderOf(dir)
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  checkOwner(dir)
  return folder
}

/** A tool that copies the closed directory may not know what to do with a socket. */
export function removeAloneFolder(dir: string): void {
  const folder = aloneFolderOf(dir)
  try {
    rmSync(folder, { recursive: true, force: true })
    rmdirSync(dirname(folder))
  } catch {
    // Holders have left files there.
  }
}

/** The data directory of either folder. */
export function directoryOf(folder: string): string {
  return dirname(basename(folder) === aloneFolder ? dirname(folder) : folder)
}

/** Undefined when there is none, also because `path` leads through a file. */
function ownerOf(path: string): number | undefined {
  try {
    return lstatSync(path).uid
  } catch {
    return undefined
  }
}

/** Refuses processes of another user, who could enter neither the folder nor the memory of the holder. */
export function checkOwner(dir: string): void {
  const uid = ownerOf(processesDirectory(dir))
  const own = process.getuid?.()
  if (uid === undefined || uid === own || own === undefined || own === 0) return
  const reason = `the cluster in ${dir} belongs to user ${uid}, and this process is user ${own}: only processes of one user can share it`
  throw new RingspunError('data-dir-invalid', reason, { dir, owner: uid })
}

// Windows has named pipes instead of sockets, in one namespace for all users. Each listener takes a random name
// and writes it into the file `socket`. So no other program can take the name beforehand, and every spelling of
// the directory's path leads to the same pipe.

const pipePrefix = '\\\\.\\pipe\\ringspun-'

export function newPipe(): string {
  return pipePrefix + randomBytes(16).toString('hex')
}

/** Call it when the pipe is listening. */
export function publishPipe(folder: string, pipe: string): void {
  const fresh = join(folder, `socket-${process.pid}`)
  writeFileSync(fresh, pipe.slice(pipePrefix.length))
  renamePatiently(fresh, join(folder, 'socket'))
}

/** The pipe of the last process that listened for this folder. Undefined if there was none. */
export function publishedPipe(folder: string): string | undefined {
  try {
    const name = readFileSync(join(folder, 'socket'), 'latin1')
    return /^[0-9a-f]{32}$/.test(name) ? pipePrefix + name : undefined
  } catch {
    // The file is missing, or is being replaced at this moment.
    return undefined
  }
}

/** Calls `use` with a path of a socket in the folder that is short enough. */
export async function withSocketPath<T>(
  folder: string,
  name: string,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const path = join(folder, name)
  if (Buffer.byteLength(path) <= socketPathBytesMax) return use(path)
  const link = mkdtempSync(join(tmpdir(), 'ringspun-'))
  const short = join(link, 'd')
  symlinkSync(folder, short)
  try {
    return await use(join(short, name))
  } finally {
    unlinkSync(short)
    rmdirSync(link)
  }
}

/** Refuses wrong options, and settings with which the directory was not made, before a holder is asked. Makes a missing directory. */
export function checkOpening(
  options: ClusterOptions & Required<Pick<ClusterOptions, 'dir'>>,
): ClusterSettings {
  const settings = checkClusterOptions(options)
  const { partitions, hash } = settings
  checkOwner(options.dir)
  checkDataDirectory(options.dir, { nodes: options.nodes, partitions, hash }, version)
  return settings
}
