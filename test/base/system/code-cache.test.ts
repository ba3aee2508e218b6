// Code that V8 has made of a program: a later process uses it, unless it is damaged, of another program or not of this user alone.

import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { loadProgram, readCodeCache, saveCodeCache } from '../../../src/base/system/code-cache.js'

let folder: string
let file: string
const code = Buffer.from('what V8 has made')

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
  file = join(folder, 'code-program')
})
afterEach(() => rmSync(folder, { recursive: true, force: true }))

test('is found by the program that it belongs to, and by no other', () => {
  expect(readCodeCache(file, 1)).toBeUndefined()
  saveCodeCache(file, 1, 1, () => code)
  expect(readCodeCache(file, 1)).toEqual({ code, lives: 1 })
  expect(readCodeCache(file, 2)).toBeUndefined()
})

test('is made once for each number of lives, and again after the first ones', () => {
  const made: number[] = []
  for (const lives of [1, 1, 2, 1, 3]) {
    saveCodeCache(file, 1, lives, () => {
      made.push(lives)
      return code
    })
  }
  expect(made).toEqual([1, 2, 3])
})

test.each([0, 4, 12, 27])('is not used when byte %d is damaged, or when its end is missing', (at) => {
  saveCodeCache(file, 1, 1, () => code)
  const whole = readFileSync(file)
  const damaged = Buffer.from(whole)
  damaged[at] = (damaged[at] as number) ^ 1
  writeFileSync(file, damaged)
  expect(readCodeCache(file, 1)).toBeUndefined()
  writeFileSync(file, whole.subarray(0, at))
  expect(readCodeCache(file, 1)).toBeUndefined()
  saveCodeCache(file, 1, 1, () => code)
  expect(readCodeCache(file, 1)).toEqual({ code, lives: 1 })
})

test('is not used when others can write the file', () => {
  saveCodeCache(file, 1, 1, () => code)
  chmodSync(file, 0o620)
  expect(readCodeCache(file, 1)).toBeUndefined()
})

test('is made by one thread at a time, also after a process was killed meanwhile', () => {
  saveCodeCache(file, 1, 1, () => {
    saveCodeCache(file, 1, 1, () => Buffer.from('another'))
    return code
  })
  expect(readCodeCache(file, 1)).toEqual({ code, lives: 1 })
  writeFileSync(`${file}.new`, 'half')
  saveCodeCache(file, 1, 2, () => code)
  expect(readCodeCache(file, 1)?.runs).toBe(1)
  utimesSync(`${file}.new`, 0, 0)
  saveCodeCache(file, 1, 2, () => code)
  expect(readCodeCache(file, 1)?.runs).toBe(2)
})

test('a program runs as ever: without code, with it, and with what V8 refuses', {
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
  // The right owner and checksum, but nothing that V8 has made.
  const owner = made.readUInt32LE(0)
  rmSync(file)
  saveCodeCache(file, owner, 3, () => Buffer.from('nothing that V8 has made, and long enough to have a head'))
  check(loadProgram(path, folder) as Program)
})
