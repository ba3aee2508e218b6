// Loads a program using V8's code cache from earlier processes, and saves that cache for later ones. A
// holder, which starts while other processes are waiting for it, then has less to compile.
//
//     FOLDER/code-NAME:  fingerprint (4), checksum of the code (4), runs that have added to it (4), code
//
// Invariant: V8 is given only intact code that this user wrote for the same program, V8 version and flags. If
// there is no such cache, or it cannot be saved, the program is compiled as usual.

import {
  closeSync,
  fstatSync,
  openSync,
  readFileSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { cachedDataVersionTag } from 'node:v8'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'
import { attempt } from './attempt.js'
import { setTimeout, systemNow } from './real-time.js'

const headBytes = 12
/**
 * How many runs add to the cache. V8 compiles a function on its first call, and a holder process's first runs
 * call different functions, for example in a new directory and after a crash.
 */
const runsMax = 3
/**
 * The delay from the program's start to saving the cache. By then its functions have been called, and V8 has
 * not discarded any yet.
 */
const saveAfterMs = 1_500
/** The age at which a temporary file counts as abandoned. Writing the cache takes far less time. */
const abandonedAfterMs = 60_000

const head = '(function (exports, require, module, __filename, __dirname) { '

interface CodeCache {
  readonly code: Buffer
  readonly runs: number
}

/** The caches to which this thread has yet to add. */
const unsaved = new Set<() => void>()

let isFirstRun = false

/** Saves the cache now if there is none. A worker thread calls this, because it may be terminated early. */
export function saveFirstCodeCache(): void {
  if (isFirstRun) saveCodeCaches()
}

function saveCodeCaches(): void {
  for (const save of unsaved) save()
  unsaved.clear()
}

/**
 * Loads a CommonJS program and returns its exports. The program cannot use `import()`, which fails in cached
 * code. `folder` is where the cache is kept, or undefined to disable caching.
 */
export function loadProgram(path: string, folder: string | undefined): unknown {
  const load = createRequire(path)
  // Windows does not report a file's owner.
  if (folder === undefined || process.geteuid === undefined) return load(path)
  const program = { exports: {} }
  compile(path, folder).runInThisContext()(program.exports, load, program, path, dirname(path))
  return program.exports
}

function compile(path: string, folder: string): Script {
  const bytes = readFileSync(path)
  // The build escapes all other characters than ASCII.
  const source = `${head}${bytes.toString('latin1')}\n})`
  const origin = { filename: path, columnOffset: -head.length }
  const fingerprint = crc32(`${process.version} ${process.arch} ${cachedDataVersionTag()}`, crc32(bytes))
  const file = join(folder, `code-${basename(path, '.cjs')}`)
  const kept = readCodeCache(file, fingerprint)
  const script = new Script(source, { ...origin, ...(kept !== undefined && { cachedData: kept.code }) })
  const runs = kept === undefined || script.cachedDataRejected === true ? 0 : kept.runs
  if (runs >= runsMax) return script
  unsaved.add(() => saveCodeCache(file, fingerprint, runs + 1, () => script.createCachedData()))
  if (runs === 0) isFirstRun = true
  setTimeout(saveCodeCaches, saveAfterMs).unref()
  return script
}

/** Reads the cache file. Returns undefined if there is none that can be trusted. */
export function readCodeCache(file: string, fingerprint: number): CodeCache | undefined {
  return attempt(() => {
    const descriptor = openSync(file, 'r')
    try {
      const { uid, mode } = fstatSync(descriptor)
      if (uid !== process.geteuid?.() || (mode & 0o022) !== 0) return undefined
      const bytes = readFileSync(descriptor)
      const code = bytes.subarray(headBytes)
      if (bytes.readUInt32LE(0) !== fingerprint || bytes.readUInt32LE(4) !== crc32(code)) return undefined
      return { code, runs: bytes.readUInt32LE(8) }
    } finally {
      closeSync(descriptor)
    }
  })
}

/** Saves the cache. Threads running the same program try to do so at the same time, and only one proceeds. */
export function saveCodeCache(file: string, fingerprint: number, runs: number, make: () => Buffer): void {
  if ((readCodeCache(file, fingerprint)?.runs ?? 0) >= runs) return
  const temporary = `${file}.new`
  try {
    // Remove a temporary file left by a killed process.
    const begunAt = statSync(temporary, { throwIfNoEntry: false })?.mtimeMs ?? systemNow()
    if (systemNow() > begunAt + abandonedAfterMs) unlinkSync(temporary)
    const descriptor = openSync(temporary, 'wx', 0o600)
    try {
      const code = make()
      const bytes = Buffer.alloc(headBytes)
      bytes.writeUInt32LE(fingerprint, 0)
      bytes.writeUInt32LE(crc32(code), 4)
      bytes.writeUInt32LE(runs, 8)
      writeFileSync(descriptor, Buffer.concat([bytes, code]))
    } finally {
      closeSync(descriptor)
    }
    renameSync(temporary, file)
  } catch {
    // Another thread is writing the cache, the disk is full, or the folder is gone. The next process simply
    // compiles again.
  }
}
