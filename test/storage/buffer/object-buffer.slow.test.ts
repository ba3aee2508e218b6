// The object buffer as a node uses it.

import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Key } from '../../../dist/base/units.js'
import {
  createObjectBuffer,
  entryHeaderBytes,
  objectBufferBytes,
} from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { runs } from '../../support/runs.js'
import { hashOf, isWhole, keyOf, makeValue, versionOf } from './values.js'

const KiB = 1024
const MiB = 1024 * KiB

function fresh(budgetBytes: number): ObjectBuffer {
  const buffer = new ObjectBuffer(createObjectBuffer(budgetBytes))
  buffer.hasAllRows = true
  return buffer
}

function put(
  buffer: ObjectBuffer,
  number: number,
  version: number,
  length: number,
  state: 'flushed' | 'unflushed',
) {
  return buffer.put(keyOf(number), hashOf(number), makeValue(number, version, length), state)
}

function get(buffer: ObjectBuffer, number: number): number | undefined {
  const value = buffer.get(keyOf(number), hashOf(number))
  return value && versionOf(number, value)
}

/** Flushes objects, and returns their numbers in the order in which they were handed out. */
function flush(buffer: ObjectBuffer, countMax = 1e6): number[] {
  const taken: [number, number][] = []
  buffer.handOutNext(countMax, 1e9, (key, _hash, _value, token) =>
    taken.push([Number(key.slice(2, 8)), token]),
  )
  for (const [number, token] of taken) buffer.markFlushed(keyOf(number), hashOf(number), token)
  return taken.map(([number]) => number)
}

test.each([64 * KiB, 100_000, MiB, 10 * MiB, 64 * MiB, 512 * MiB])(
  'a budget of %i bytes is nearly used up, but never exceeded',
  (budget) => {
    const bytes = objectBufferBytes(budget)
    expect(bytes).toBeLessThanOrEqual(budget)
    expect(bytes).toBeGreaterThan(budget * 0.9)
  },
)

test('a budget that no Buffer can span is refused', () => {
  expect(() => objectBufferBytes(5 * 1024 * MiB)).toThrow(expect.objectContaining({ code: 'option-invalid' }))
  expect(() => objectBufferBytes(Number.NaN)).toThrow(expect.objectContaining({ code: 'option-invalid' }))
})

test('a key may contain any bytes, and have any length from 0 to 64 KiB', () => {
  const buffer = fresh(MiB)
  const keys = [
    '',
    '\0',
    'ÿ',
    'b\0',
    'b\0\0',
    'a'.repeat(95),
    'a'.repeat(96),
    'a'.repeat(97),
    'ÿ'.repeat(64 * KiB),
  ]
  for (const [i, key] of keys.entries())
    expect(buffer.put(key as Key, 1, Buffer.from([i]), 'flushed')).toBe(true)
  for (const [i, key] of keys.entries()) expect(buffer.get(key as Key, 1)).toEqual(Buffer.from([i]))
  expect(buffer.has('a' as Key, 1)).toBe(false)
  expect(buffer.has('' as Key, 2)).toBe(false)
})

test('an object that is overwritten while it is being flushed is flushed once more', () => {
  const buffer = fresh(MiB)
  for (const number of [1, 2, 3]) put(buffer, number, 1, 100, 'unflushed')
  put(buffer, 2, 2, 100, 'unflushed')
  const taken: [number, number][] = []
  buffer.handOutNext(3, 1e9, (key, _hash, _value, token) => taken.push([Number(key.slice(2, 8)), token]))
  put(buffer, 1, 2, 100, 'unflushed')
  for (const [number, token] of taken) buffer.markFlushed(keyOf(number), hashOf(number), token)
  expect(buffer.unflushedObjects).toBe(1)
  expect(flush(buffer)).toEqual([1])
  expect([buffer.unflushedObjects, buffer.unflushedBytes]).toEqual([0, 0])
})

test('keys with the same hash are all flushed, even if one of them is deferred', () => {
  const buffer = fresh(MiB)
  const all = ['a', 'b', 'c'] as Key[]
  for (const key of all) buffer.put(key, 7, Buffer.from(key), 'unflushed')
  const { puts } = buffer
  buffer.put('a' as Key, 7, Buffer.from('A'), 'unflushed')
  const taken: string[] = []
  expect(buffer.beginFlush()).toBe(3)
  expect(buffer.handOutNext(10, 1e9, (key) => taken.push(key), puts)).toBe(3)
  expect(taken.sort()).toEqual(['b', 'c'])
  expect(buffer.handOutNext(10, 1e9, (key) => taken.push(key))).toBe(1)
  expect(taken).toEqual(['b', 'c', 'a'])
})

test('objects that are overwritten at random occupy less than 3.5 times their own size', () => {
  const memory = createObjectBuffer(16 * MiB)
  const buffer = new ObjectBuffer(memory)
  const random = seededRandom(3)
  const [objects, length] = [4_000, 200]
  for (let i = 0; i < (10 + runs(20)) * objects; i++)
    put(buffer, i < objects ? i : randomBelow(random, objects), 1, length, 'unflushed')
  const words = new Int32Array(memory)
  let last = words.length - 1
  while (words[last] === 0) last--
  const indexBytes = memory.byteLength - buffer.capacityBytes
  expect(last * 4 - indexBytes).toBeLessThan(3.5 * buffer.liveBytes)
})

test('a flush proceeds in hash order, and hands out the objects present at its start before later ones', () => {
  const buffer = fresh(4 * MiB)
  for (let number = 0; number < 1000; number++) put(buffer, number, 1, 100, 'unflushed')
  buffer.beginFlush()
  const flushed = flush(buffer, 300)
  const lists = flushed.map((number) => hashOf(number) >>> 24)
  expect(lists).toEqual([...lists].sort((a, b) => a - b))
  // New objects lie before, at and behind the position of the flush.
  for (let number = 1000; number < 2000; number++) put(buffer, number, 1, 100, 'unflushed')
  for (let count = 0; count < 7; count++) flushed.push(...flush(buffer, 100))
  const old = flushed.filter((number) => number < 1000)
  expect(old.sort((a, b) => a - b)).toEqual(Array.from({ length: 1000 }, (_, number) => number))
  // Objects with equal hashes are handed out together.
  expect(flushed.length - old.length).toBeLessThan(200)
})

test('handOutNext stops at its count or byte limit, but hands out at least one object', () => {
  const buffer = fresh(MiB)
  for (const number of [1, 2, 3]) put(buffer, number, 1, 1000, 'unflushed')
  expect(buffer.handOutNext(10, 1, () => {})).toBe(1)
  expect(buffer.handOutNext(1, 1e9, () => {})).toBe(1)
  expect(buffer.handOutNext(0, 1e9, () => {})).toBe(0)
  expect(buffer.handOutNext(10, 1e9, () => {})).toBe(1)
  expect(buffer.handOutNext(10, 1e9, () => {})).toBe(0)
})

test('an object from the store never replaces an unflushed one', () => {
  const buffer = fresh(MiB)
  put(buffer, 1, 2, 100, 'unflushed')
  expect(() => put(buffer, 1, 1, 100, 'flushed')).toThrow('invariant broken')
  expect(get(buffer, 1)).toBe(2)
})

test('a memory full of unflushed objects refuses more, loses none, and takes more after a flush', () => {
  const buffer = fresh(256 * KiB)
  let count = 0
  while (put(buffer, count, 1, 150, 'unflushed')) count++
  expect(buffer.unflushedBytes).toBeGreaterThan(buffer.capacityBytes * 0.8)
  for (let number = 0; number < count; number++) expect(get(buffer, number)).toBe(1)
  expect(put(buffer, 0, 2, 150, 'unflushed')).toBe(false)
  expect(get(buffer, 0)).toBe(1)
  flush(buffer)
  expect(buffer.hasAllRows).toBe(true)
  expect(put(buffer, 0, 2, 150, 'unflushed')).toBe(true)
  expect(buffer.hasAllRows).toBe(false)
})

test('memory stays complete while it has room, even after many overwrites', () => {
  const buffer = fresh(MiB)
  for (let round = 0; round < Math.max(10, runs(40)); round++) {
    for (let number = 0; number < 2500; number++) put(buffer, number, round, 200, 'unflushed')
    flush(buffer)
  }
  expect([buffer.hasAllRows, buffer.evictions, buffer.objects]).toEqual([true, 0, 2500])
})

test('the eviction of volatile objects leaves memory complete', () => {
  const buffer = fresh(64 * KiB)
  for (let number = 0; number < 1000; number++) {
    buffer.put(keyOf(number), hashOf(number), makeValue(number, 1, 200), 'volatile')
  }
  expect(buffer.evictions).toBeGreaterThan(500)
  expect(buffer.hasAllRows).toBe(true)
  expect(buffer.handOutNext(10, 1e9, () => {})).toBe(0)
})

test('evicting a volatile object that has a stale row reports the row', () => {
  const buffer = fresh(64 * KiB)
  const row = { high: 1, low: 2, replicaCount: 3 }
  buffer.put(keyOf(1), hashOf(1), makeValue(1, 1, 200), 'flushed')
  buffer.put(keyOf(1), hashOf(1), makeValue(1, 2, 200), 'volatile', row)
  expect(buffer.staleRow(keyOf(1), hashOf(1))).toEqual(row)
  for (let number = 2; number < 5000 && buffer.has(keyOf(1), hashOf(1)); number++) {
    buffer.put(keyOf(number), hashOf(number), makeValue(number, 1, 200), 'volatile')
  }
  expect(buffer.has(keyOf(1), hashOf(1))).toBe(false)
  expect([buffer.takeOrphanedRows(), buffer.takeOrphanedRows()]).toEqual([[hashOf(1)], []])
})

test('a scan does not evict objects in use', () => {
  const buffer = fresh(256 * KiB)
  const inUse = 250
  const use = () => {
    for (let number = 0; number < inUse; number++) {
      if (get(buffer, number) === undefined) put(buffer, number, 1, 200, 'flushed')
    }
  }
  for (let round = 0; round < 4; round++) use()
  // Twenty times what memory holds, each object fetched and read once.
  for (let number = 10_000; number < 30_000; number++) {
    put(buffer, number, 1, 200, 'flushed')
    get(buffer, number)
    if (number % 500 === 0) use()
  }
  let left = 0
  for (let number = 0; number < inUse; number++) if (buffer.has(keyOf(number), hashOf(number))) left++
  expect(left).toBeGreaterThan(inUse * 0.95)
})

test('an object may take a quarter of memory, and evicts no unflushed object to make room', () => {
  const buffer = fresh(4 * MiB)
  const largest = buffer.capacityBytes / 4 - entryHeaderBytes - keyOf(1).length
  for (let number = 100; number < 12_000; number++) put(buffer, number, 1, 300, 'flushed')
  for (let number = 0; number < 100; number++) put(buffer, number * 100 + 101, 2, 300, 'unflushed')
  expect(put(buffer, 1, 1, largest + 1, 'unflushed')).toBe(false)
  expect(put(buffer, 1, 1, largest, 'unflushed')).toBe(true)
  // Key 17 has the same length as key 1.
  expect(put(buffer, 17, 1, largest, 'unflushed')).toBe(true)
  expect([get(buffer, 1), get(buffer, 17)]).toEqual([1, 1])
  for (let number = 0; number < 100; number++) expect(get(buffer, number * 100 + 101)).toBe(2)
  expect(flush(buffer).length).toBe(102)
})

test('a value of 64 MiB fits into 300 MiB', () => {
  const buffer = fresh(300 * MiB)
  const value = Buffer.alloc(64 * MiB, 5)
  expect(buffer.put('b\0large' as Key, 77, value, 'unflushed')).toBe(true)
  expect(buffer.put('b\0large' as Key, 77, value, 'unflushed')).toBe(true)
  expect(Buffer.compare(buffer.get('b\0large' as Key, 77) as Uint8Array, value)).toBe(0)
})

test('a value that is a view into the buffer is stored intact, even if its source is evicted for it', () => {
  const buffer = fresh(64 * KiB)
  let oldest = 0
  for (let number = 0; number < 3000; number++) {
    while (oldest < number && !buffer.has(keyOf(oldest), hashOf(oldest))) oldest++
    // Puts the value of the next one to be evicted under a new key.
    const view = buffer.peek(keyOf(oldest), hashOf(oldest))
    const source = view === undefined ? number : Buffer.from(view).readUInt32LE(0)
    buffer.put(keyOf(number), hashOf(number), view ?? makeValue(number, 1, 300), 'flushed')
    expect(versionOf(source, buffer.peek(keyOf(number), hashOf(number)) as Uint8Array)).toBe(1)
  }
  expect(buffer.evictions).toBeGreaterThan(1000)
})

test('overwrites of objects that cannot be evicted never run out of room', () => {
  const buffer = fresh(MiB)
  const random = seededRandom(3)
  const lengths = new Int32Array(700)
  const value = Buffer.alloc(1400)
  let refused = 0
  for (let i = 0; i < runs(1_000_000); i++) {
    const number = Math.floor(random() * 700)
    const length = Math.floor(random() * 1400)
    if (!buffer.put(cachedKeys[number] as Key, number * 2654435761, value.subarray(0, length), 'unflushed'))
      refused++
    lengths[number] = length
  }
  const expected = lengths.reduce((sum, length, i) => {
    return sum + Math.ceil((entryHeaderBytes + (cachedKeys[i] as Key).length + length) / 8) * 8
  }, 0)
  expect([refused, buffer.objects, buffer.unflushedObjects]).toEqual([0, 700, 700])
  expect([buffer.liveBytes, buffer.unflushedBytes]).toEqual([expected, expected])
  // Half of all memory is unflushed all the time.
  expect(expected).toBeGreaterThan(buffer.capacityBytes * 0.5)
})

const cachedKeys = Array.from({ length: 700 }, (_, number) => keyOf(number))

test.each(['unflushed', 'flushed'] as const)(
  'tiny objects fill the index before they fill the memory: %s',
  (state) => {
    const buffer = fresh(256 * KiB)
    let refused = 0
    for (let i = 0; i < 6000; i++) {
      if (!buffer.put(`b\0${i}` as Key, Math.imul(i, 0x9e3779b1) >>> 0, Buffer.alloc(0), state)) refused++
    }
    expect(buffer.liveBytes).toBeLessThan(buffer.capacityBytes / 2)
    expect(buffer.objects).toBeGreaterThan(1000)
    if (state === 'unflushed') expect(buffer.unflushedObjects + refused).toBe(6000)
    else expect([buffer.objects + buffer.evictions, refused]).toEqual([6000, 0])
  },
)

test('a walk visits every object that stays, while others are added and removed', () => {
  const buffer = fresh(256 * KiB)
  for (let number = 0; number < 800; number++) put(buffer, number, 1, 20, 'unflushed')
  const seen = new Set<number>()
  let cursor = 0
  let step = 0
  do {
    cursor = buffer.walk(cursor, 50, (key, hash, value) => {
      expect(isWhole(key, hash, value)).toBe(true)
      seen.add(Number(key.slice(2, 8)))
    })
    // Every second object is removed or written again while the walk goes on.
    for (let i = 0; i < 20; i++) buffer.remove(keyOf(step * 40 + i * 2), hashOf(step * 40 + i * 2))
    for (let i = 0; i < 20; i++) put(buffer, 10_000 + step * 20 + i, 1, 20, 'unflushed')
    step++
  } while (cursor !== 0)
  for (let number = 1; number < 800; number += 2) expect(seen.has(number)).toBe(true)
})
