// Loads a program with the code that V8 has made of it in earlier processes, and keeps that code for later ones. So a process
// that begins while others wait for it has less to compile.
//
//     FOLDER/code-NAME:  what the code belongs to (4), checksum of the code (4), lives that have added to it (4), code
//
// Invariant: V8 gets only code that this user has written, whole, for the same program, version of V8 and flags. Without it, or when it
// cannot be kept, the program is compiled as ever.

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
import { setTimeout } from 'node:timers'
import { cachedDataVersionTag } from 'node:v8'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'

const headBytes = 12
/** A function is compiled at its first call. The first lives of a holder call different ones: in a new directory, and after a crash. */
const livesMax = 3
/** From the start of a program: its functions have been called, and V8 has not dropped any yet. */
const keepAfterMs = 1_500
/** Far more than it takes. */
const makingMsMax = 60_000

const head = '(function (exports, require, module, __filename, __dirname) { '

interface KeptCode {
  readonly code: Buffer
  readonly lives: number
}

/**
 * Returns what the program exports, a file in CommonJS. It cannot use `import()`, which fails in code that V8 has kept. `folder`: where
 * code is kept; undefined keeps none.
 */
export function loadProgram(path: string, folder: string | undefined): unknown {
  const load = createRequire(path)
  // Windows does not say whose file it is.
  if (folder === undefined || process.geteuid === undefined) return load(path)
  const source = `${head}${readFileSync(path, 'utf8')}\n})`
  const owner = crc32(`${process.version} ${process.arch} ${cachedDataVersionTag()}`, crc32(source))
  const file = join(folder, `code-${basename(path, '.cjs')}`)
  const kept = readCode(file, owner)
  const script = new Script(source, {
    filename: path,
    columnOffset: -head.length,
    ...(kept !== undefined && { cachedData: kept.code }),
  })
  const lives = kept === undefined || script.cachedDataRejected === true ? 0 : kept.lives
  if (lives < livesMax)
    setTimeout(() => keepCode(file, owner, lives + 1, () => script.createCachedData()), keepAfterMs).unref()
  const program = { exports: {} }
  script.runInThisContext()(program.exports, load, program, path, dirname(path))
  return program.exports
}

/** Undefined when there is none that can be trusted. */
export function readCode(file: string, owner: number): KeptCode | undefined {
  try {
    const descriptor = openSync(file, 'r')
    try {
      const { uid, mode } = fstatSync(descriptor)
      if (uid !== process.geteuid?.() || (mode & 0o022) !== 0) return undefined
      const bytes = readFileSync(descriptor)
      const code = bytes.subarray(headBytes)
      if (bytes.readUInt32LE(0) !== owner || bytes.readUInt32LE(4) !== crc32(code)) return undefined
      return { code, lives: bytes.readUInt32LE(8) }
    } finally {
      closeSync(descriptor)
    }
  } catch {
    return undefined
  }
}

/** Threads that run the same program want to keep its code at the same time: one of them makes it. */
export function keepCode(file: string, owner: number, lives: number, make: () => Buffer): void {
  if ((readCode(file, owner)?.lives ?? 0) >= lives) return
  const temporary = `${file}.new`
  try {
    // Left by a process that was killed.
    const begunAt = statSync(temporary, { throwIfNoEntry: false })?.mtimeMs ?? Date.now()
    if (Date.now() > begunAt + makingMsMax) unlinkSync(temporary)
    const descriptor = openSync(temporary, 'wx', 0o600)
    try {
      const code = make()
      const bytes = Buffer.alloc(headBytes)
      bytes.writeUInt32LE(owner, 0)
      bytes.writeUInt32LE(crc32(code), 4)
      bytes.writeUInt32LE(lives, 8)
      writeFileSync(descriptor, Buffer.concat([bytes, code]))
    } finally {
      closeSync(descriptor)
    }
    renameSync(temporary, file)
  } catch {
    // Another thread makes it, the disk is full, or the folder is gone. The next process compiles again.
  }
}
