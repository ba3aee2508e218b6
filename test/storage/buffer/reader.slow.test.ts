// Tests reads of another thread's memory with controlled interleaving. At each atomic load of the reader, the
// writer may act, and may even overwrite the object being read.
// test/runtime/threads/object-buffer.long.test.ts does the same with real threads.

import { afterEach, expect, test, vi } from 'vitest'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { ObjectCopy } from '../../../dist/storage/buffer/object-copy.js'
import { absent, copied, ObjectReader } from '../../../dist/storage/buffer/reader.js'
import { hashOf, keyOf, makeValue, soughtOf, versionOf } from './values.js'

afterEach(() => {
  vi.restoreAllMocks()
})

const keys = 60

function setUp(): { memory: SharedArrayBuffer; buffer: ObjectBuffer; reader: ObjectReader } {
  const memory = createObjectBuffer(64 * 1024)
  return { memory, buffer: new ObjectBuffer(memory), reader: new ObjectReader(memory) }
}

function put(buffer: ObjectBuffer, number: number, version: number, length: number): void {
  const isStored = buffer.put(keyOf(number), hashOf(number), makeValue(number, version, length), 'volatile')
  if (!isStored) expect.fail(`no room for ${number}`)
}

test('a reader finds exactly the objects that the writer has stored', () => {
  const { buffer, reader } = setUp()
  const copy = new ObjectCopy()
  for (let number = 0; number < keys; number++) put(buffer, number, number + 1, number * 11)
  for (let number = 0; number < keys; number++) {
    expect(reader.copyInto(soughtOf(number), copy)).toBe(copied)
    expect(versionOf(number, copy.value)).toBe(number + 1)
    expect(copy.value.buffer).not.toBeInstanceOf(SharedArrayBuffer)
  }
  buffer.remove(keyOf(3), hashOf(3))
  expect(reader.copyInto(soughtOf(3), copy)).toBeUndefined()
  expect(reader.copyInto(soughtOf(keys), copy)).toBeUndefined()
})

test('reads from other threads count as uses, and protect an object from eviction', () => {
  const { buffer, reader } = setUp()
  const copy = new ObjectCopy()
  put(buffer, 0, 1, 200)
  for (let number = 1; number < 2000; number++) {
    put(buffer, number, 1, 200)
    if (number % 10 === 0) expect(reader.copyInto(soughtOf(0), copy)).toBe(copied)
  }
  expect(buffer.evictions).toBeGreaterThan(1000)
})

/** Makes the writer act at atomic loads of the reader, with some probability. */
function overtake(memory: SharedArrayBuffer, random: Random, share: number, act: () => void): () => void {
  let reading = false
  const real = Atomics.load as (words: Int32Array, at: number) => number
  vi.spyOn(Atomics, 'load').mockImplementation(((words: Int32Array, at: number) => {
    if (reading && words.buffer === memory && random() < share) {
      reading = false
      act()
      reading = true
    }
    return real(words, at)
  }) as never)
  return () => {
    reading = !reading
  }
}

/** A copy buffer that lets the writer act before each word is written. */
class SlowCopy extends ObjectCopy {
  private readonly between: () => void

  constructor(between: () => void) {
    super()
    this.between = between
  }

  override reserve(length: number): void {
    super.reserve(length)
    const words = new Int32Array(this.bytes.buffer)
    const { between } = this
    this.words = new Proxy(words, {
      set(_, at, value) {
        between()
        words[Number(at)] = value
        return true
      },
      get(_, at) {
        if (at !== 'set') return words[Number(at)]
        return (source: Int32Array, to: number) => {
          const half = source.length >>> 1
          words.set(source.subarray(0, half), to)
          between()
          words.set(source.subarray(half), to + half)
        }
      },
    })
  }
}

test.each([0.1, 0.3, 0.9])(
  'at any rate of interleaving, no read is torn or returns an older version than before (%d)',
  (share) => {
    const { memory, buffer, reader } = setUp()
    const random = seededRandom(Math.round(share * 10))
    /** The version of each key in memory, as the writer knows it; 0 after its removal. */
    const newest = new Int32Array(keys)
    let version = 0
    const act = () => {
      for (let steps = randomBelow(random, random() < 0.2 ? 150 : 4); steps >= 0; steps--) {
        const number = randomBelow(random, keys)
        if (random() < 0.15) {
          buffer.remove(keyOf(number), hashOf(number))
          newest[number] = 0
        } else {
          put(buffer, number, ++version, randomBelow(random, random() < 0.1 ? 6000 : 900))
          newest[number] = version
        }
      }
    }
    const toggle = overtake(memory, random, share, act)
    const copy = new SlowCopy(() => {
      if (random() >= share / 20) return
      toggle()
      act()
      toggle()
    })
    let found = 0
    for (let i = 0; i < 800; i++) {
      act()
      const number = randomBelow(random, keys)
      const before = newest[number] as number
      toggle()
      const result = reader.copyInto(soughtOf(number), copy)
      toggle()
      if (result !== copied) continue
      found++
      const read = versionOf(number, copy.value)
      expect(read).toBeGreaterThan(0)
      // The newest version at the beginning of the read, or one written during it.
      if (before === 0) expect(read).toBeGreaterThan(0)
      else expect(read).toBeGreaterThanOrEqual(before)
    }
    expect(found).toBeGreaterThan(100)
    expect(buffer.evictions).toBeGreaterThan(100)
  },
)

test('a copy is complete, and another replica can be compared with it in place', () => {
  const { buffer, reader } = setUp()
  const other = setUp()
  const copy = new ObjectCopy()
  for (let number = 0; number < keys; number++) {
    const length = 16 + number * 13
    for (const each of [buffer, other.buffer]) put(each, number, number + 1, length)
    expect(reader.copyInto(soughtOf(number), copy)).toBe(copied)
    expect([copy.value.length, versionOf(number, copy.value)]).toEqual([length, number + 1])
    expect(other.reader.matches(soughtOf(number), copy)).toBe(true)
    put(other.buffer, number, number + 2, length)
    expect(other.reader.matches(soughtOf(number), copy)).toBe(false)
    put(other.buffer, number, number + 1, length + 1)
    expect(other.reader.matches(soughtOf(number), copy)).toBe(false)
    other.buffer.remove(keyOf(number), hashOf(number))
    expect(other.reader.matches(soughtOf(number), copy)).toBeUndefined()
  }
})

test('a copy with any flipped bit fails the integrity check', () => {
  const { buffer, reader } = setUp()
  const copy = new ObjectCopy()
  for (const [number, length] of [8, 30, 101, 102, 103, 700].entries()) {
    put(buffer, number, 1, length)
    expect(reader.copyInto(soughtOf(number), copy)).toBe(copied)
    expect(copy.isWhole).toBe(true)
    for (let bit = 0; bit < copy.value.length * 8; bit++) {
      const at = copy.valueStart + (bit >>> 3)
      copy.bytes[at] = (copy.bytes[at] as number) ^ (1 << (bit & 7))
      if (copy.isWhole) expect.fail(`bit ${bit} of ${length} bytes`)
      copy.bytes[at] = (copy.bytes[at] as number) ^ (1 << (bit & 7))
    }
    // A different length must fail too.
    for (const more of [-2, -1, 1, 2, 64]) {
      copy.valueEnd += more
      expect(copy.isWhole).toBe(false)
      copy.valueEnd -= more
    }
  }
})

test('a key that is split into head and tail matches only that key', () => {
  const { buffer, reader } = setUp()
  const copy = new ObjectCopy()
  for (let number = 0; number < keys; number++) put(buffer, number, number + 1, 40)
  for (let number = 0; number < keys; number++) {
    const key = keyOf(number)
    for (const cut of [0, 1, 3, 4, key.length >>> 1, key.length - 1, key.length]) {
      const sought = soughtOf(number, cut)
      expect(reader.copyInto(sought, copy)).toBe(copied)
      expect(versionOf(number, copy.value)).toBe(number + 1)
      expect(reader.matches(sought, copy)).toBe(true)
      expect(reader.isAbsent(sought)).toBe(false)
      // Keys with the same hash that are one byte longer, one byte shorter, or differ in one byte.
      const at = (number * 7) % key.length
      const others = [`${key}x`, key.slice(0, -1), `${key.slice(0, at)}\xff${key.slice(at + 1)}`]
      for (const other of others) {
        sought.pack(other.slice(cut))
        if (sought.head + other.slice(cut) !== key) expect(reader.copyInto(sought, copy)).not.toBe(copied)
      }
    }
  }
})

test('a copied value does not change when others are copied after it', () => {
  const { buffer, reader } = setUp()
  const copy = new ObjectCopy()
  const kept: [number, Buffer][] = []
  for (let i = 0; i < 300; i++) {
    const number = i % keys
    put(buffer, number, i + 1, (i * 37) % 3000)
    if (reader.copyInto(soughtOf(number), copy) === copied) kept.push([i, copy.value])
  }
  expect(kept.length).toBe(300)
  for (const [i, value] of kept)
    if (!value.equals(makeValue(i % keys, i + 1, (i * 37) % 3000))) expect.fail(`value ${i} has changed`)
})

test('a key counts as absent only while memory is complete', () => {
  const { buffer, reader } = setUp()
  const copy = new ObjectCopy()
  put(buffer, 1, 1, 50)
  buffer.hasAllRows = true
  expect(reader.copyInto(soughtOf(2), copy)).toBe(absent)
  expect([reader.isAbsent(soughtOf(2)), reader.isAbsent(soughtOf(1))]).toEqual([true, false])
  buffer.hasAllRows = false
  expect(reader.copyInto(soughtOf(2), copy)).toBeUndefined()
  expect(reader.isAbsent(soughtOf(2))).toBeUndefined()
})

test.each([0.05, 0.3, 0.8])(
  'under any interleaving, the result of a comparison or absence check was true at some instant (%d)',
  (share) => {
    const { memory, buffer, reader } = setUp()
    const random = seededRandom(Math.round(share * 100) + 7)
    buffer.hasAllRows = true
    const newest = new Int32Array(keys)
    let version = 0
    /** All states of the watched key since the watch began. */
    let watched = -1
    const been = new Set<number>()
    const act = () => {
      for (let steps = randomBelow(random, random() < 0.1 ? 100 : 4); steps >= 0; steps--) {
        const number = randomBelow(random, keys)
        if (random() < 0.25) {
          buffer.remove(keyOf(number), hashOf(number))
          newest[number] = 0
        } else {
          put(buffer, number, ++version, 20 + randomBelow(random, 300))
          newest[number] = version
        }
        if (number === watched) been.add(newest[number] as number)
      }
    }
    const toggle = overtake(memory, random, share, act)
    const copy = new ObjectCopy()
    const watch = (number: number) => {
      watched = number
      been.clear()
      been.add(newest[number] as number)
    }
    const counts = { copied: 0, same: 0, other: 0, absent: 0 }
    for (let i = 0; i < 1500; i++) {
      act()
      const number = randomBelow(random, keys)
      watch(number)
      toggle()
      const result = reader.copyInto(soughtOf(number), copy)
      toggle()
      if (result === absent) {
        counts.absent++
        expect(been.has(0) || buffer.evictions > 0).toBe(true)
      }
      if (result !== copied) continue
      counts.copied++
      const read = versionOf(number, copy.value)
      expect(been.has(read), `read ${read}, was ${[...been]}`).toBe(true)
      if (random() < 0.5) act()
      watch(number)
      toggle()
      const same = reader.matches(soughtOf(number), copy)
      toggle()
      if (same === true) counts.same++
      if (same === true) expect(been.has(read)).toBe(true)
      if (same === false) counts.other++
      if (same === false) expect([...been].some((each) => each !== read)).toBe(true)
    }
    for (const count of Object.values(counts)) expect(count).toBeGreaterThan(20)
  },
)
