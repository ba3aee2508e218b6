// The V8 code cache of a program. A later process uses it, unless it is corrupt, belongs to another program,
// or is writable by other users.

import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, test as anyTest, beforeEach, expect } from 'vitest'
import { loadProgram, readCodeCache, saveCodeCache } from '../../../dist/base/system/code-cache.js'
import { isWindows } from '../../support/platform.js'

// There is no code cache on Windows, where the owner of its file cannot be checked.
const test = anyTest.skipIf(isWindows)

let folder: string
let file: string
const code = Buffer.from('what V8 has made')

beforeEach(() => {
  // Node.js reports the real path of a module, and the temporary folder of macOS is behind a symlink.
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'ringspun-test-')))
  file = join(folder, 'code-program')
})
afterEach(() => rmSync(folder, { recursive: true, force: true }))

test('a code cache is found by the program that it belongs to, and by no other', () => {
  expect(readCodeCache(file, 1)).toBeUndefined()
  saveCodeCache(file, 1, 1, () => code)
  expect(readCodeCache(file, 1)).toEqual({ code, runs: 1 })
  expect(readCodeCache(file, 2)).toBeUndefined()
})

test('a code cache is regenerated only when the number of runs has increased', () => {
  const made: number[] = []
  for (const lives of [1, 1, 2, 1, 3]) {
    saveCodeCache(file, 1, lives, () => {
      made.push(lives)
      return code
    })
  }
  expect(made).toEqual([1, 2, 3])
})

test.each([0, 4, 12, 27])('a code cache is not used when it is corrupt or truncated at byte %d', (at) => {
  saveCodeCache(file, 1, 1, () => code)
  const whole = readFileSync(file)
  const damaged = Buffer.from(whole)
  damaged[at] = (damaged[at] as number) ^ 1
  writeFileSync(file, damaged)
  expect(readCodeCache(file, 1)).toBeUndefined()
  writeFileSync(file, whole.subarray(0, at))
  expect(readCodeCache(file, 1)).toBeUndefined()
  saveCodeCache(file, 1, 1, () => code)
  expect(readCodeCache(file, 1)).toEqual({ code, runs: 1 })
})

test('a code cache is not used when other users can write the file', () => {
  saveCodeCache(file, 1, 1, () => code)
  chmodSync(file, 0o620)
  expect(readCodeCache(file, 1)).toBeUndefined()
})

test('a code cache is written by one thread at a time, and a stale temporary file does not block it', () => {
  saveCodeCache(file, 1, 1, () => {
    saveCodeCache(file, 1, 1, () => Buffer.from('another'))
    return code
  })
  expect(readCodeCache(file, 1)).toEqual({ code, runs: 1 })
  writeFileSync(`${file}.new`, 'half')
  saveCodeCache(file, 1, 2, () => code)
  expect(readCodeCache(file, 1)?.runs).toBe(1)
  utimesSync(`${file}.new`, 0, 0)
  saveCodeCache(file, 1, 2, () => code)
  expect(readCodeCache(file, 1)?.runs).toBe(2)
})

test('a program runs the same without a cache, with one, and with one that V8 rejects', {
  timeout: 20_000,
}, async () => {
  const path = join(folder, 'program.cjs')
  writeFileSync(
    path,
    `const { sep } = require('node:path')
exports.where = () => new Error('here').stack.split('\\n')[1]
exports.all = [sep, __filename, __dirname, module.exports === exports]`,
  )
  interface Program {
    readonly all: readonly unknown[]
    where(): string
  }
  const check = (program: Program) => {
    expect(program.all).toEqual(['/', path, folder, true])
    expect(program.where()).toContain(`${path}:2:`)
  }
  check(loadProgram(path, undefined) as Program)
  check(loadProgram(path, folder) as Program)
  await expect.poll(() => existsSync(file), { timeout: 15_000 }).toBe(true)
  const made = readFileSync(file)
  check(loadProgram(path, folder) as Program)
  // The owner and the checksum are valid, but the contents are not V8 code.
  const owner = made.readUInt32LE(0)
  rmSync(file)
  saveCodeCache(file, owner, 3, () => Buffer.from('nothing that V8 has made, and long enough to have a head'))
  check(loadProgram(path, folder) as Program)
})
