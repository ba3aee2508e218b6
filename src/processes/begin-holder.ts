// Begins the process that holds the nodes of a data directory: the program holder-program.ts, detached from this process. It writes one
// line to its standard output when its cluster is open, or cannot be opened; its log goes to a file.

import { spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { type ErrorCode, type ErrorDetails, isErrorCode, RingspunError } from '../base/errors.js'
import { renamePatiently } from '../base/system/rename.js'
import type { ClusterOptions } from '../client/api.js'
import { findProgram, holderProgram } from '../program.js'
import { resolverFlags } from '../runtime/threads/thread-flags.js'

/** What the program gets as JSON. */
export type HolderOptions = Omit<ClusterOptions, 'dir' | 'log' | 'routing'>

/** What it writes. */
export type Report =
  | { readonly state: 'open' }
  | {
      readonly state: 'failed'
      readonly code?: ErrorCode
      readonly reason: string
      readonly details: ErrorDetails
    }

const logBytesMax = 1024 * 1024
/** Of the log, in an error. */
const shownBytesMax = 400
/** How much of the end of the log is searched for the error of a crash. */
const crashBytesMax = 4_000

/**
 * Resolves when the holder has opened the directory. Fails with the holder's error. False: it has ended without a word, as when it is
 * killed.
 */
export async function beginHolder(folder: string, dir: string, options: HolderOptions): Promise<boolean> {
  const program = fileURLToPath(findProgram(holderProgram))
  const output = await start(logOf(folder), [...resolverFlags(), program, dir, JSON.stringify(options)])
  const line = await firstLine(output)
  output.destroy()
  const report = line === '' ? undefined : (JSON.parse(line) as Report)
  if (report?.state !== 'failed') return report !== undefined
  const { code, reason, details } = report
  if (code !== undefined && isErrorCode(code)) throw new RingspunError(code, reason, details)
  throw holderFailed(folder, reason)
}

/** `reason`: by default the last words in its log. */
export function holderFailed(folder: string, reason: string = lastWords(logOf(folder))): RingspunError {
  const text = `the holder process exited during startup: ${reason}`
  return new RingspunError('holder-failed', text, { log: logOf(folder) })
}

function logOf(folder: string): string {
  return join(folder, 'log')
}

function openLog(path: string): number {
  if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) > logBytesMax) renamePatiently(path, `${path}.1`)
  return openSync(path, 'a', 0o600)
}

/** The end of a crash is a stack trace, so the last line that names an error says more. */
function lastWords(log: string): string {
  const tail = readFileSync(log, 'utf8').trimEnd().slice(-crashBytesMax)
  const error = tail.match(/^\w*Error\b.*: .*$/gm)?.at(-1)
  return (
    error?.slice(0, shownBytesMax) ?? (tail === '' ? 'it produced no output' : tail.slice(-shownBytesMax))
  )
}

/** Returns the standard output of the new process. */
async function start(path: string, args: readonly string[]): Promise<Readable> {
  let log: number | undefined
  try {
    log = openLog(path)
    return await startOrphan(log, [process.execPath, ...args])
  } catch (error) {
    const reason = `the holder process could not be started: ${(error as Error).message}`
    throw new RingspunError('holder-failed', reason, { log: path }, error)
  } finally {
    if (log !== undefined) closeSync(log)
  }
}

/**
 * A shell begins the program and ends at once, so that the program is no child of this process: process managers such as PM2 end a worker
 * with all its children.
 */
async function startOrphan(log: number, command: readonly string[]): Promise<Readable> {
  if (process.platform !== 'win32') {
    try {
      return await launch('/bin/sh', ['-c', '"$@" &', 'sh', ...command], log)
    } catch (error) {
      // Some containers have no shell.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
  const [program, ...args] = command
  return launch(program as string, args, log)
}

function launch(program: string, args: readonly string[], log: number): Promise<Readable> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      // The folder of an application may be deleted while its nodes go on.
      cwd: '/',
      detached: true,
      env: environment(),
      stdio: ['ignore', 'pipe', log],
      windowsHide: true,
    })
    child.once('error', reject)
    child.once('spawn', () => resolve(child.stdout as Readable))
    child.unref()
  })
}

/** What is meant for this process alone would trouble the other one: an inspector's port, modules to load first. */
function environment(): NodeJS.ProcessEnv {
  const { NODE_OPTIONS: _options, ...others } = process.env
  // All stores share libuv's threads (docs/internals/durability.md). Electron runs a program as Node.js when it is told so.
  return { UV_THREADPOOL_SIZE: '16', ...others, ELECTRON_RUN_AS_NODE: '1' }
}

/** Empty when the stream ends before. */
function firstLine(stream: Readable): Promise<string> {
  return new Promise((resolve) => {
    let text = ''
    stream.setEncoding('utf8')
    stream.on('data', (data: string) => {
      text += data
      const end = text.indexOf('\n')
      if (end >= 0) resolve(text.slice(0, end))
    })
    stream.once('close', () => resolve(''))
    stream.once('error', () => resolve(''))
  })
}
