// Corrupts one file at a time in the data directory of a real cluster. The directory must open or be refused
// with a `data-dir-*` code, and never fail with another error. No file may pollute a prototype. test/storage
// covers the contents of valid files, and test/scenarios/corruption covers corrupt stores.

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { checkClusterOptions } from '../../dist/client/arguments/options.js'
import { Buckets } from '../../dist/client/catalog/buckets.js'
import { CatalogFiles } from '../../dist/client/catalog/buckets-file.js'
import { Cluster } from '../../dist/index.js'
import { readRing } from '../../dist/owner/operator/membership.js'
import { type DataDirectory, openDataDirectory } from '../../dist/storage/data-directory.js'
import { openHighWater } from '../../dist/storage/high-water.js'
import { replaceFile } from '../storage/replace-file.js'
import { mutated } from './mutations.js'

const version = '0.0.0'
const anything = { nodes: undefined, partitions: undefined, hash: undefined }
let dir: string

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'ringspun-fuzz-'))
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    dir,
    nodes: 3,
    partitions: 8,
    memory: 32 * 1024 * 1024,
    log: () => {},
  })
  const bucket = cluster.bucket('sessions', { n: 2 })
  for (let i = 0; i < 20; i++) await bucket.put(`key-${i}`, i)
  await cluster.close()
})
afterAll(() => rmSync(dir, { recursive: true, force: true }))

function open(): DataDirectory {
  return openDataDirectory(dir, anything, version)
}

/** The code of the refusal, or 'opened'; any other error fails the test. */
function answerOf(act: (directory: DataDirectory) => void): string {
  let directory: DataDirectory | undefined
  try {
    directory = open()
    act(directory)
    return 'opened'
  } catch (error) {
    if (error instanceof RingspunError) return error.code
    throw error
  } finally {
    directory?.close()
  }
}

/** Runs `check` with each mutated version of the file, and then restores the file. */
function withSpoiled(file: string, runs: number, check: (bytes: Buffer) => void): void {
  const path = join(dir, file)
  const whole = readFileSync(path)
  try {
    fc.assert(
      fc.property(mutated([whole]), (bytes) => {
        replaceFile(path, bytes)
        check(bytes)
      }),
      { numRuns: runs },
    )
  } finally {
    replaceFile(path, whole)
  }
}

const ofTheDirectory = ['opened', 'data-dir-invalid', 'data-dir-format', 'data-dir-layout']

describe('a corrupt file in a real data directory', () => {
  it('ringspun.json is read or refused', () => {
    const answers = new Set<string>()
    withSpoiled('ringspun.json', 250, () => answers.add(answerOf(() => {})))
    expect([...answers].filter((code) => !ofTheDirectory.includes(code))).toEqual([])
    expect(answers.has('data-dir-invalid')).toBe(true)
    expect(answerOf(() => {})).toBe('opened')
  })

  it('ring.json is read or refused', () => {
    const answers = new Set<string>()
    withSpoiled('ring.json', 250, () => answers.add(answerOf(readRing)))
    expect([...answers].filter((code) => !ofTheDirectory.includes(code))).toEqual([])
    expect(answers.has('data-dir-invalid')).toBe(true)
    expect(answerOf(readRing)).toBe('opened')
  })

  it('buckets.json is refused, or read as valid buckets', () => {
    const settings = checkClusterOptions({ dir, nodes: 3, log: () => {} })
    const answers = new Set<string>()
    const read = (directory: DataDirectory) => {
      for (const { properties } of new Buckets(settings, new CatalogFiles(directory, settings)).list()) {
        const { n, r, w, dw } = properties
        expect([n >= 1 && n <= 3, r <= n, w <= n, dw <= w]).toEqual([true, true, true, true])
        expect(Object.getPrototypeOf(properties)).toBe(Object.prototype)
      }
    }
    withSpoiled('buckets.json', 400, () => answers.add(answerOf(read)))
    expect([...answers].filter((code) => !ofTheDirectory.includes(code))).toEqual([])
    expect(answers.has('data-dir-invalid')).toBe(true)
    const whole = readFileSync(join(dir, 'buckets.json'))
    try {
      // These are valid bucket names.
      replaceFile(join(dir, 'buckets.json'), '{"__proto__": {"n": 2}, "constructor": {"n": 1}}')
      expect(answerOf(read)).toBe('opened')
      replaceFile(join(dir, 'buckets.json'), '{"sessions": {"__proto__": {"n": 2}}}')
      expect(answerOf(read)).toBe('data-dir-invalid')
    } finally {
      replaceFile(join(dir, 'buckets.json'), whole)
    }
    expect(({} as { n?: unknown }).n).toBeUndefined()
    expect(answerOf(read)).toBe('opened')
  })

  it('ring.json with arbitrary JSON is refused', () => {
    const whole = readFileSync(join(dir, 'ring.json'))
    try {
      fc.assert(
        fc.property(fc.json({ maxDepth: 4 }), (json) => {
          replaceFile(join(dir, 'ring.json'), json)
          expect(answerOf(readRing)).toBe('data-dir-invalid')
        }),
        { numRuns: 100 },
      )
    } finally {
      replaceFile(join(dir, 'ring.json'), whole)
    }
  })

  it('the high-water file gives one of its real notes, or none', () => {
    const path = join(dir, 'fuzzed-high-water')
    const first = openHighWater(path)
    for (const sequence of [7, 8]) first.note(5, sequence)
    first.close()
    withSpoiled('fuzzed-high-water', 400, () => {
      const file = openHighWater(path)
      file.close()
      expect([undefined, 7, 8]).toContain(file.last?.sequence)
      expect([undefined, 5]).toContain(file.last?.incarnation)
    })
    rmSync(path)
  })

  it.each(['ringspun.json', 'ring.json'])('%s with keys such as __proto__ pollutes no prototype', (file) => {
    const path = join(dir, file)
    const whole = readFileSync(path)
    const poison = '{"__proto__": {"polluted": 1}, "constructor": {"prototype": {"polluted": 1}},'
    replaceFile(path, whole.toString().replace('{', poison))
    const answer = answerOf(readRing)
    replaceFile(path, whole)
    expect(ofTheDirectory).toContain(answer)
    expect(({} as { polluted?: unknown }).polluted).toBeUndefined()
  })
})

describe('a corrupt buckets.json is refused by name, and left unchanged', () => {
  const cases: readonly (readonly [string, string])[] = [
    ['truncated JSON', '{"sessions": {"n"'],
    ['an array', '[]'],
    ['a bucket that is not an object', '{"sessions": 2}'],
    ['an invalid bucket name', '{"a b": {}}'],
    ['a quorum that is a string', '{"sessions": {"n": "2"}}'],
    ['a quorum that is out of range', '{"sessions": {"n": 1e308}}'],
    ['an unknown property', '{"sessions": {"copies": 2}}'],
  ]

  it.each(cases)('%s', async (_name, json) => {
    const path = join(dir, 'buckets.json')
    const whole = readFileSync(path)
    replaceFile(path, json)
    try {
      const error: unknown = await Cluster.open({ conflicts: 'siblings', dir, log: () => {} }).then(
        async (cluster) => {
          await cluster.close()
          return undefined
        },
        (reason: unknown) => reason,
      )
      expect(error).toMatchObject({ name: 'RingspunError', outcome: 'refused', code: 'data-dir-invalid' })
      expect((error as Error).message).toContain('buckets.json')
      expect(readFileSync(path, 'utf8')).toBe(json)
    } finally {
      replaceFile(path, whole)
    }
  })
})
