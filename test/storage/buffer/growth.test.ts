// The index of an object buffer grows with the number of objects. No object is lost, not even for reads,
// walks and flushes in progress. adopt.slow.test.ts covers crashes during growth.

import { afterEach, expect, test, vi } from 'vitest'
import { HashList } from '../../../dist/base/hash-list.js'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { createObjectBuffer, headerWord } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { ObjectCopy } from '../../../dist/storage/buffer/object-copy.js'
import { homeOf } from '../../../dist/storage/buffer/object-index.js'
import { copied, ObjectReader } from '../../../dist/storage/buffer/reader.js'
import { runs } from '../../support/runs.js'
import { hashOf, keyOf, makeValue, soughtOf, versionOf } from './values.js'

afterEach(() => {
  vi.restoreAllMocks()
})

const MiB = 2 ** 20

function setUp(bytes: number) {
  const memory = createObjectBuffer(bytes)
  const words = new Int32Array(memory)
  const buffer = new ObjectBuffer(memory)
  const put = (number: number, version = 1) => {
    const isStored = buffer.put(keyOf(number), hashOf(number), makeValue(number, version, 20), 'unflushed')
    if (!isStored) expect.fail(`no room for ${number}`)
  }
  return { memory, buffer, put, level: () => words[headerWord.level] as number }
}

test.each(
  [
    { mebibytes: 16, count: 19_000, sizes: 8 },
    { mebibytes: 128, count: 150_000, sizes: 11 },
  ].slice(0, runs(2)),
)(
  'all objects are found at every size of the index in a buffer of $mebibytes MiB',
  ({ mebibytes, count, sizes }) => {
    const { buffer, put, level } = setUp(mebibytes * MiB)
    const levels = new Set<number>()
    for (let number = 0; number < count; number++) {
      put(number)
      const before = levels.size
      if (levels.add(level()).size === before || before === 0) continue
      for (let other = 0; other <= number; other++)
        if (!buffer.has(keyOf(other), hashOf(other))) expect.fail(`${other} is gone at ${number}`)
    }
    expect([...levels]).toEqual(Array.from({ length: sizes }, (_, size) => sizes - 1 - size))
    expect([buffer.objects, buffer.unflushedObjects, buffer.evictions]).toEqual([count, count, 0])
    for (let number = 0; number < count; number += 2) buffer.remove(keyOf(number), hashOf(number))
    for (let number = 0; number < count; number++)
      if (buffer.has(keyOf(number), hashOf(number)) !== (number % 2 === 1)) expect.fail(`${number}`)
  },
)

test('the index grows early for keys that were neighbors in a larger index', () => {
  const numbers = Array.from({ length: 30_000 }, (_, number) => number)
  const neighbors = numbers.filter((number) => homeOf(hashOf(number), 8 / 2 ** 32) === 2)
  const levelWith = (chosen) => {
    const { buffer, put, level } = setUp(128 * MiB)
    for (const number of chosen) put(number)
    expect(chosen.filter((number) => !buffer.has(keyOf(number), hashOf(number)))).toEqual([])
    return level()
  }
  const level = levelWith(neighbors)
  expect(level).toBeLessThanOrEqual(levelWith(numbers.slice(0, neighbors.length)) - 2)
  expect(level).toBeGreaterThan(1)
})

test('a read during index growth finds its object, and never an outdated version', () => {
  const random = seededRandom(3)
  const real = Atomics.load as (words: Int32Array, at: number) => number
  const copy = new ObjectCopy()
  const counts = { found: 0, grown: 0 }
  const rounds = runs(40)
  for (let round = 0; round < rounds; round++) {
    const { memory, buffer, put, level } = setUp(MiB)
    buffer.hasAllRows = true
    const versions: number[] = []
    for (let number = 0; number < 195; number++) {
      versions[number] = 1
      put(number)
    }
    const reader = new ObjectReader(memory)
    let reading = false
    vi.spyOn(Atomics, 'load').mockImplementation(((words: Int32Array, at: number) => {
      if (reading && words.buffer === memory && random() < 0.3) {
        reading = false
        const before = level()
        for (let some = randomBelow(random, 12); some > 0; some--) {
          const number = randomBelow(random, 4) === 0 ? randomBelow(random, versions.length) : versions.length
          versions[number] = (versions[number] ?? 0) + 1
          put(number, versions[number])
        }
        if (level() !== before) counts.grown++
        reading = true
      }
      return real(words, at)
    }) as never)
    while (level() > 0) {
      const number = randomBelow(random, versions.length)
      const before = versions[number] as number
      reading = true
      const result = reader.copyInto(soughtOf(number), copy)
      reading = false
      expect(result).toBe(copied)
      expect(versionOf(number, copy.value)).toBeGreaterThanOrEqual(before)
      expect(reader.isAbsent(soughtOf(number))).toBe(false)
      counts.found++
    }
    vi.restoreAllMocks()
  }
  expect(counts.grown).toBeGreaterThan(2 * rounds)
  expect(counts.found).toBeGreaterThan(50 * rounds)
})

test.each([0, 1, 70, 150])(
  'a flush that has handed out %i objects continues after the index has grown',
  (first) => {
    const { buffer, level } = setUp(MiB)
    // Each object has its own hash: objects that share one are handed out together.
    const put = (number: number) => {
      const hash = Math.imul(number, 0x9e37_79b1) >>> 0
      expect(buffer.put(keyOf(number), hash, Buffer.alloc(9), 'unflushed')).toBe(true)
    }
    for (let number = 0; number < 180; number++) put(number)
    const handedOut: number[] = []
    const take = (key: string) => void handedOut.push(Number(key.slice(2, 8)))
    expect(buffer.beginFlush()).toBe(180)
    if (first > 0) buffer.handOutNext(first, 1e9, take)
    const before = level()
    for (let number = 180; number < 900; number++) put(number)
    expect(level()).toBeLessThan(before)
    while (buffer.flushLeft > 0) buffer.handOutNext(50, 1e9, take)
    // The flush covers all objects that existed when it started, and no later ones.
    expect(handedOut.sort((a, b) => a - b)).toEqual(Array.from({ length: 180 }, (_, number) => number))
    buffer.handOutNext(1e6, 1e9, take)
    expect(handedOut.length).toBe(900)
  },
)

test('a walk during which the index grows visits every object that stays', () => {
  const { buffer, put } = setUp(MiB)
  for (let number = 0; number < 200; number++) put(number)
  const seen = new Set<string>()
  let next = 200
  let cursor = 0
  do {
    cursor = buffer.walk(cursor, 30, (key) => void seen.add(key))
    for (let some = 0; some < 20 && next < 900; some++) put(next++)
  } while (cursor !== 0)
  for (let number = 0; number < 200; number++) expect(seen.has(keyOf(number))).toBe(true)
})

test('the hashes of all keys with a prefix are found despite concurrent puts and removals', () => {
  const { buffer, put } = setUp(16 * MiB)
  const random = seededRandom(5, 3)
  for (let number = 0; number < 4_000; number++) put(number)
  const found = new HashList()
  let next = 4_000
  for (let cursor = 0; ;) {
    cursor = buffer.findKeys(cursor, Buffer.from('b\x00000'), found)
    if (cursor === 0) break
    for (let i = 0; i < 300 && next < 12_000; i++) put(next++)
    // Among the keys with the prefix, only those from 100 to 999 may be removed.
    for (let i = 0; i < 50; i++) {
      const number = 100 + randomBelow(random, 3_900)
      buffer.remove(keyOf(number), hashOf(number))
    }
  }
  const hashes = new Set(found.all)
  for (let number = 0; number < 100; number++) expect(hashes.has(hashOf(number) | 0)).toBe(true)
  const possible = new Set(Array.from({ length: 1_000 }, (_, number) => hashOf(number) | 0))
  for (const hash of hashes) expect(possible.has(hash)).toBe(true)
})
