// The small files of a data directory: one damaged byte, in a file or in its second copy, changes nothing. What an earlier version has
// written later counts.

import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { readJson, repairJson, writeJson } from '../../src/storage/json-files.js'
import { type Place, temporaryPlace } from './store-calls.js'

const value = { '*': { named: true }, carts: { n: 2, generation: 2 } }
let place: Place
let path: string
beforeEach(() => {
  place = temporaryPlace()
  path = join(place.path, 'buckets.json')
  writeJson(path, value, true)
})
afterEach(() => place.remove())

const copy = () => `${path}.new`
const bytesOf = (file: string) => (existsSync(file) ? readFileSync(file, 'latin1') : undefined)

/** As versions without copies write: beside the file, and then over it. */
function writeAsBefore(text: string): void {
  writeFileSync(copy(), text)
  renameSync(copy(), path)
}

describe('a damaged byte', () => {
  it.each(['buckets.json', 'buckets.json.new'])('anywhere in %s is found and mended', (file) => {
    const damaged = join(place.path, file)
    const both = [bytesOf(path), bytesOf(copy())]
    const whole = readFileSync(damaged)
    for (let at = 0; at < whole.length; at++) {
      for (const bit of [1, 4, 128]) {
        const bytes = Buffer.from(whole)
        bytes[at] = (bytes[at] as number) ^ bit
        writeFileSync(damaged, bytes)
        expect(readJson(path)).toEqual(value)
        expect(repairJson(path)).toBe(damaged === path)
        expect([bytesOf(path), bytesOf(copy())]).toEqual(both)
      }
    }
  })

  it('in both is refused', () => {
    writeFileSync(path, '{"carts": {"n": 2, "generation": 3}}')
    writeFileSync(copy(), (bytesOf(copy()) as string).replace('"generation": 2', '"generation": 4'))
    expect(() => readJson(path)).toThrow('neither the file nor its second copy matches the checksum')
  })
})

describe('a lost file', () => {
  it('comes back from its copy, and a lost copy from the file', () => {
    for (const lost of [path, copy()]) {
      rmSync(lost)
      expect(readJson(path)).toEqual(value)
      expect(repairJson(path)).toBe(lost === path)
      expect(readJson(path)).toEqual(value)
      expect(existsSync(lost)).toBe(true)
    }
  })

  it('without a copy is not there', () => {
    for (const file of [path, copy()]) rmSync(file)
    expect(readJson(path)).toBeUndefined()
    expect(repairJson(path)).toBe(false)
    expect(existsSync(path)).toBe(false)
  })
})

describe('a version without copies', () => {
  it('writes later, and its value counts', () => {
    writeAsBefore('{"carts": {"generation": 3}}')
    expect(readJson(path)).toEqual({ carts: { generation: 3 } })
    expect(repairJson(path)).toBe(false)
    writeFileSync(path, '{"carts": {"generation": 4}}')
    expect(readJson(path)).toEqual({ carts: { generation: 3 } })
  })

  it.each(['', '{\n  "carts": {\n', '{"carts": {}}'])(
    'dies while it writes %j: nothing has changed',
    (text) => {
      writeFileSync(copy(), text)
      expect(readJson(path)).toEqual(value)
      expect(repairJson(path)).toBe(false)
      expect(bytesOf(copy())).toContain(bytesOf(path))
    },
  )
})
