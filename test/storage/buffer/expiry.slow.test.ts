// Expired values and old tombstones make room in an object buffer before any live object is evicted.

import assert from 'node:assert/strict'
import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Key } from '../../../dist/base/units.js'
import { hintKey } from '../../../dist/core/protocol/hint.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer, type ObjectState } from '../../../dist/storage/buffer/object-buffer.js'

const KiB = 1024
const MiB = 1024 * KiB

const keyOf = (number: number) => `b\0${number}` as Key
const hashOf = (number: number) => Math.imul(number + 1, 0x9e3779b1) >>> 0

/**
 * A buffer whose values start with their expiry time: 0 means never, and a negative number is the deletion
 * time of a tombstone.
 */
class Cache {
  wall = 1_000
  buffer: ObjectBuffer

  constructor(budgetBytes: number) {
    this.buffer = new ObjectBuffer(createObjectBuffer(budgetBytes), {
      wall: () => this.wall,
      endOf: (bytes, start, _end, mourningMs) => {
        const end = Buffer.from(bytes.buffer, bytes.byteOffset).readDoubleLE(start)
        return end === 0 ? Number.POSITIVE_INFINITY : end > 0 ? end : mourningMs - end
      },
    })
    this.buffer.hasAllRows = true
  }

  put(number: number, end: number, length = 200, state: ObjectState = 'volatile'): boolean {
    return this.putKey(keyOf(number), number, end, length, state)
  }

  putKey(key: Key, number: number, end: number, length: number, state: ObjectState): boolean {
    const value = Buffer.alloc(length)
    value.writeDoubleLE(end)
    return this.buffer.put(key, hashOf(number), value, state)
  }

  /** Returns how many keys of this range are present. */
  count(from: number, to: number): number {
    let count = 0
    for (let number = from; number < to; number++) if (this.buffer.has(keyOf(number), hashOf(number))) count++
    return count
  }
}

test.each([100, 3_000, 90_000, 200_000])(
  'values of %i bytes that have expired make room for others',
  (length) => {
    const cache = new Cache(length < 50_000 ? MiB / 2 : 4 * MiB)
    const quarter = cache.buffer.capacityBytes / 4
    const living = Math.floor(quarter / 2 / length)
    for (let number = 0; number < living; number++) cache.put(number, 0, length)
    const written = Math.floor((40 * quarter) / length)
    for (let number = living; number < written; number++) {
      cache.wall++
      // At any time the live objects take a quarter of memory.
      assert(cache.put(number, cache.wall + quarter / length, length))
    }
    expect(cache.count(0, living)).toBe(living)
    expect(cache.buffer.evictions).toBe(0)
    expect(cache.buffer.drops).toBeGreaterThan(written / 2)
  },
)

test('with any mix of lifetimes, no live object is evicted while a third of memory has expired', () => {
  const cache = new Cache(2 * MiB)
  const random = seededRandom(5)
  const ends = new Map<number, number>()
  let bytes = 0
  for (let number = 0; number < 60_000; number++) {
    cache.wall++
    // Lifetimes range from milliseconds to forever.
    const end = random() < 0.01 && bytes < MiB / 2 ? 0 : cache.wall + Math.ceil(2 ** (random() * 12))
    if (end === 0) bytes += 250
    ends.set(number, end)
    assert(cache.put(number, end))
  }
  let lost = 0
  for (const [number, end] of ends)
    if ((end === 0 || end > cache.wall) && !cache.buffer.has(keyOf(number), hashOf(number))) lost++
  expect([lost, cache.buffer.evictions]).toEqual([0, 0])
})

test('expired keys also make room when they are so small that the index fills first', () => {
  const cache = new Cache(256 * KiB)
  for (let number = 0; number < 500; number++) cache.put(number, 0, 8)
  for (let number = 500; number < 50_000; number++) {
    cache.wall++
    cache.put(number, cache.wall + 300, 8)
  }
  expect([cache.count(0, 500), cache.buffer.evictions]).toEqual([500, 0])
})

test('an expired object stays while it is unflushed, and is dropped once it is in the store', () => {
  const cache = new Cache(256 * KiB)
  for (let number = 0; number < 300; number++) cache.put(number, cache.wall + 1, 200, 'unflushed')
  const fill = () => {
    for (let number = 1_000; number < 3_000; number++) {
      cache.wall++
      cache.put(number, cache.wall + 100)
    }
  }
  fill()
  expect([cache.buffer.unflushedObjects, cache.count(0, 300)]).toEqual([300, 300])
  const flushed: [Key, number, number][] = []
  cache.buffer.handOutNext(1e6, 1e9, (key, hash, _value, token) => flushed.push([key, hash, token]))
  for (const [key, hash, token] of flushed) cache.buffer.markFlushed(key, hash, token)
  cache.wall += 1_000
  fill()
  expect([cache.count(0, 300), cache.buffer.evictions]).toEqual([0, 0])
})

test('a tombstone is dropped first once it is a minute old, and never counts as evicted', () => {
  const cache = new Cache(256 * KiB)
  for (let number = 0; number < 300; number++) cache.put(number, -cache.wall, 100)
  for (let number = 300; number < 500; number++) cache.put(number, 0, 100)
  const fill = (from: number) => {
    for (let number = from; number < from + 2_000; number++) {
      cache.wall++
      cache.put(number, cache.wall + 100)
    }
  }
  fill(1_000)
  expect([cache.count(0, 300), cache.buffer.evictions]).toEqual([300, 0])
  cache.wall += 60_000
  fill(4_000)
  expect([cache.count(0, 300), cache.count(300, 500), cache.buffer.evictions]).toEqual([0, 200, 0])
  // Young tombstones are evicted when there is nothing else.
  cache.wall += 1_000
  for (let number = 10_000; number < 12_000; number++) cache.put(number, -cache.wall, 200)
  expect(cache.buffer.evictions).toBeLessThanOrEqual(200)
})

test('an expired hint is kept, because it shows that older versions have expired', () => {
  const cache = new Cache(256 * KiB)
  const keys = Array.from({ length: 100 }, (_, number) => hintKey(2, keyOf(number)))
  for (const [number, key] of keys.entries()) cache.putKey(key, number, cache.wall + 1, 100, 'volatile')
  for (let number = 1_000; number < 6_000; number++) {
    cache.wall++
    cache.put(number, cache.wall + 100)
  }
  expect(keys.every((key, number) => cache.buffer.has(key, hashOf(number)))).toBe(true)
})

test('adopted memory still drops expired objects first', () => {
  const cache = new Cache(MiB)
  for (let number = 0; number < 1_000; number++) cache.put(number, number % 2 === 0 ? 0 : cache.wall + 1_000)
  cache.wall += 2_000
  cache.buffer = new ObjectBuffer(cache.buffer.memory, cache.buffer.lifetimes)
  const { dropped } = cache.buffer.adopt(() => true)
  for (let number = 1_000; number < 9_000; number++) {
    cache.wall++
    cache.put(number, cache.wall + 500)
  }
  const left = Array.from({ length: 1_000 }, (_, number) => number).filter(
    (number) => cache.count(number, number + 1) === 1,
  )
  expect(left.filter((number) => number % 2 === 0).length).toBe(500)
  expect([dropped, cache.buffer.evictions]).toEqual([0, 0])
})

test('random mixed loads stay within their memory, and no put is refused', () => {
  for (let seed = 1; seed <= 8; seed++) {
    const cache = new Cache(128 * KiB)
    const random = seededRandom(seed)
    for (let i = 0; i < 5_000; i++) {
      cache.wall += randomBelow(random, 3)
      const state = (['volatile', 'flushed', 'volatile'] as const)[randomBelow(random, 3)] as ObjectState
      const end = [0, cache.wall + randomBelow(random, 2_000) + 1, -cache.wall][
        randomBelow(random, 3)
      ] as number
      assert(cache.put(randomBelow(random, 900), end, 8 + randomBelow(random, 3_000), state))
    }
    expect(cache.buffer.objects).toBeGreaterThan(10)
  }
})
