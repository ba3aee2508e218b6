// Tests the JSON files of a data directory. One corrupt byte in a file or in its second copy does no harm. A
// later write by an older version of ringspun takes precedence.

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { runSteps } from '../../dist/storage/disk-steps.js'
import { readJson, repairJson, unwatchJson, writeJson } from '../../dist/storage/json-files.js'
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

/** Writes like older versions, which keep no second copy: to a temporary file that is then renamed. */
function writeAsBefore(text: string): void {
  writeFileSync(copy(), text)
  renameSync(copy(), path)
}

describe('a corrupt byte', () => {
  it.each(['buckets.json', 'buckets.json.new'])('anywhere in %s is detected and repaired', (file) => {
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

  it('in both copies causes an error', () => {
    writeFileSync(path, '{"carts": {"n": 2, "generation": 3}}')
    writeFileSync(copy(), (bytesOf(copy()) as string).replace('"generation": 2', '"generation": 4'))
    expect(() => readJson(path)).toThrow('neither the file nor its second copy matches the checksum')
  })
})

describe('a lost file', () => {
  it('is restored from its copy, and a lost copy from the file', () => {
    for (const lost of [path, copy()]) {
      rmSync(lost)
      expect(readJson(path)).toEqual(value)
      expect(repairJson(path)).toBe(lost === path)
      expect(readJson(path)).toEqual(value)
      expect(existsSync(lost)).toBe(true)
    }
  })

  it('is reported as absent if its copy is lost too', () => {
    for (const file of [path, copy()]) rmSync(file)
    expect(readJson(path)).toBeUndefined()
    expect(repairJson(path)).toBe(false)
    expect(existsSync(path)).toBe(false)
  })
})

describe('an older version that keeps no second copy', () => {
  it('can overwrite the file, and its value wins', () => {
    writeAsBefore('{"carts": {"generation": 3}}')
    expect(readJson(path)).toEqual({ carts: { generation: 3 } })
    expect(repairJson(path)).toBe(false)
    writeFileSync(path, '{"carts": {"generation": 4}}')
    expect(readJson(path)).toEqual({ carts: { generation: 3 } })
  })

  it.each(['', '{\n  "carts": {\n', '{"carts": {}}'])(
    'changes nothing if it dies after writing %j',
    (text) => {
      writeFileSync(copy(), text)
      expect(readJson(path)).toEqual(value)
      expect(repairJson(path)).toBe(false)
      expect(bytesOf(copy())).toContain(bytesOf(path))
    },
  )
})

describe('an unwatched file', () => {
  const spare = () => `${path}.spare`
  const later = { carts: { generation: 3 } }
  beforeEach(() => {
    runSteps(unwatchJson(path))
    writeJson(path, later, true)
  })

  it('is read and written without a *.json file', () => {
    expect([repairJson(path), readJson(path), existsSync(path)]).toEqual([false, later, false])
  })

  it.each([copy, spare])('survives a write that is torn at any byte of copy %#', (file) => {
    const before = readFileSync(copy())
    writeJson(path, value, true)
    const after = readFileSync(copy())
    for (let at = 0; at <= after.length; at++) {
      writeFileSync(copy(), before)
      writeFileSync(spare(), after)
      writeFileSync(file(), Buffer.concat([after.subarray(0, at), before.subarray(at)]))
      const wanted = readFileSync(copy()).equals(before) ? later : value
      expect(readJson(path)).toEqual(wanted)
      repairJson(path)
      expect([readJson(path), bytesOf(spare())]).toEqual([wanted, bytesOf(copy())])
    }
  })

  it('keeps its value if the spare cannot be written', () => {
    rmSync(spare())
    mkdirSync(spare())
    expect(() => writeJson(path, value, true)).toThrow('cannot be written')
    expect(readJson(path)).toEqual(later)
  })

  it('is refused if both copies are corrupt', () => {
    for (const file of [copy(), spare()]) writeFileSync(file, '{}')
    expect(() => readJson(path)).toThrow('checksum')
  })

  it('can be restored without the spare, as version 0.1.0 does', () => {
    rmSync(spare())
    expect([repairJson(path), JSON.parse(readFileSync(path, 'utf8'))]).toEqual([true, later])
  })

  it('yields to a later write by an earlier version', () => {
    writeAsBefore(JSON.stringify(value))
    expect([readJson(path), repairJson(path), existsSync(spare())]).toEqual([value, false, false])
  })
})
