// The writer of an object buffer may die at any instruction, and its next incarnation adopts the memory. The
// test snapshots the memory before and after each atomic store. Plain stores in between may become visible in
// any order, so it also builds snapshots with random subsets of them, which covers more states than a real
// CPU produces. Each snapshot is adopted and checked against the puts acknowledged by then.

import assert from 'node:assert/strict'
import { afterEach, expect, test, vi } from 'vitest'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import { createObjectBuffer, headerWord } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer, type ObjectState } from '../../../dist/storage/buffer/object-buffer.js'
import { runs, seeds } from '../../support/runs.js'
import { hashOf, isWhole, keyOf, makeValue, versionOf } from './values.js'

afterEach(() => {
  vi.restoreAllMocks()
})

interface Known {
  readonly version: number
  readonly state: ObjectState
}

/** The allowed versions of each key at one instant; undefined means absent. */
type Promised = Map<number, readonly (Known | undefined)[]>

/** Calls `look` before and after each atomic change of `memory`. */
function atEachStore(memory: SharedArrayBuffer, look: (when: 'before' | 'after') => void): void {
  for (const name of ['store', 'add'] as const) {
    const real = Atomics[name] as (words: Int32Array, at: number, value: number) => number
    vi.spyOn(Atomics, name).mockImplementation(((words: Int32Array, at: number, value: number) => {
      if (words.buffer !== memory) return real(words, at, value)
      look('before')
      const result = real(words, at, value)
      look('after')
      return result
    }) as never)
  }
}

function copyOf(
  memory: SharedArrayBuffer,
  copy = new SharedArrayBuffer(memory.byteLength),
): SharedArrayBuffer {
  new Uint8Array(copy).set(new Uint8Array(memory))
  return copy
}

/** Returns a state between two others, in which each differing word has either its old or its new value. */
function mixed(before: SharedArrayBuffer, after: SharedArrayBuffer, random: Random): SharedArrayBuffer {
  const picture = copyOf(before)
  const words = new Int32Array(picture)
  const late = new Int32Array(after)
  const share = random()
  for (let i = 0; i < words.length; i++) {
    if (words[i] !== late[i] && random() < share) words[i] = late[i] as number
  }
  return picture
}

function checkAdopted(picture: SharedArrayBuffer, promised: Promised): ObjectBuffer {
  const buffer = new ObjectBuffer(picture)
  const { dropped, objects } = buffer.adopt(isWhole)
  expect(dropped).toBe(0)
  let found = 0
  const dirty = new Set<number>()
  buffer.handOutNext(1e6, 1e9, (key) => void dirty.add(Number(key.slice(2, 8))))
  for (const [number, allowed] of promised) {
    const value = buffer.get(keyOf(number), hashOf(number))
    if (value === undefined) {
      const mayBeGone = allowed.some((known) => known?.state !== 'unflushed')
      if (!mayBeGone) expect.fail(`lost ${number}: ${JSON.stringify(allowed)}`)
      // If a flushed object is missing, `hasAllRows` must be false.
      if (!allowed.some((known) => known?.state !== 'unflushed' && known?.state !== 'flushed')) {
        assert.equal(buffer.hasAllRows, false)
      }
      continue
    }
    found++
    const version = versionOf(number, value)
    const match = allowed.find((known) => known?.version === version)
    if (match === undefined) expect.fail(`${number} has version ${version}, not ${JSON.stringify(allowed)}`)
    if (allowed.every((known) => known?.state === 'unflushed')) assert(dirty.has(number))
  }
  expect(found).toBe(objects)
  return buffer
}

/** Checks that the next incarnation works, with more puts than memory holds and flushes in between. */
function workOn(buffer: ObjectBuffer, random: Random): void {
  for (let i = 0; i < 100; i++) {
    const number = randomBelow(random, keysUsual)
    const value = makeValue(number, 1_000_000 + i, randomBelow(random, 700))
    if (!buffer.put(keyOf(number), hashOf(number), value, 'unflushed')) flush(buffer)
    else if (versionOf(number, buffer.get(keyOf(number), hashOf(number)) as Uint8Array) !== 1_000_000 + i)
      expect.fail(`lost ${number}, put after the adoption`)
  }
}

function flush(buffer: ObjectBuffer): void {
  const taken: [number, number][] = []
  buffer.handOutNext(1e6, 1e9, (key, _hash, _value, token) => taken.push([Number(key.slice(2, 8)), token]))
  for (const [number, token] of taken) buffer.markFlushed(keyOf(number), hashOf(number), token)
}

const keysUsual = 120

/** Runs random steps on a buffer. At every instant, `promised` holds the versions that are allowed. */
class Writer {
  readonly memory: SharedArrayBuffer
  readonly buffer: ObjectBuffer
  readonly promised: Promised = new Map()
  keys = keysUsual
  /** Whether the bucket's memory budget is set and removed at random. */
  limits = false
  private readonly known = new Map<number, Known>()
  private readonly random: Random
  private version = 0

  constructor(random: Random, bytes = 64 * 1024) {
    this.memory = createObjectBuffer(bytes)
    this.buffer = new ObjectBuffer(this.memory)
    this.random = random
    this.buffer.hasAllRows = true
  }

  step(): void {
    const { random, buffer } = this
    const number = randomBelow(random, this.keys)
    const choice = random()
    if (this.limits && random() < 0.1) this.changeLimit()
    if (choice < 0.75) this.put(number)
    else if (choice < 0.85) {
      this.during(number, undefined)
      buffer.remove(keyOf(number), hashOf(number))
      this.settle(number, undefined)
    } else if (choice < 0.92) this.flushSome()
    else buffer.get(keyOf(number), hashOf(number))
  }

  private changeLimit(): void {
    const { random, buffer } = this
    buffer.limits.set(random() < 0.7 ? [['b', 20_000 + randomBelow(random, 20_000)]] : [])
    // Migrate only some of the entries, so that a crash can interrupt the migration.
    buffer.limits.settle(0, randomBelow(random, 1000))
  }

  private put(number: number): void {
    const { random, buffer } = this
    const old = this.known.get(number)
    const wanted: ObjectState = random() < 0.5 ? 'unflushed' : random() < 0.7 ? 'flushed' : 'volatile'
    const state = old?.state === 'unflushed' ? 'unflushed' : wanted
    const length = random() < 0.03 ? randomBelow(random, 9000) : randomBelow(random, 700)
    const next = { version: ++this.version, state }
    this.during(number, next)
    const done = buffer.put(keyOf(number), hashOf(number), makeValue(number, next.version, length), state)
    this.settle(number, done ? next : old)
  }

  /** Acts like a node that has evicted objects, and later finds that its memory is complete again. */
  forget(): void {
    for (const [number, known] of this.known) {
      if (known.state === 'unflushed' || this.buffer.has(keyOf(number), hashOf(number))) continue
      this.settle(number, undefined)
    }
    this.buffer.hasAllRows = true
  }

  private flushSome(): void {
    const taken: [number, number][] = []
    this.buffer.handOutNext(10, 1e9, (key, _hash, _value, token) =>
      taken.push([Number(key.slice(2, 8)), token]),
    )
    for (const [number, token] of taken) {
      const known = this.known.get(number) as Known
      const after = { ...known, state: 'flushed' } as const
      this.during(number, after)
      this.buffer.markFlushed(keyOf(number), hashOf(number), token)
      this.settle(number, after)
    }
  }

  /** While a step runs, the key may have either its old or its new version. */
  private during(number: number, next: Known | undefined): void {
    this.promised.set(number, [this.known.get(number), next])
  }

  private settle(number: number, known: Known | undefined): void {
    if (known === undefined) this.known.delete(number)
    else this.known.set(number, known)
    this.promised.set(number, [known])
  }
}

const deaths = seeds(1, 4).flatMap((seed) => [
  { seed, limits: false },
  { seed, limits: true },
])
test.each(deaths)(
  'a crash at any atomic store loses no acknowledged put: $seed, limits: $limits',
  ({ seed, limits }) => {
    const random = seededRandom(seed)
    const writer = new Writer(random)
    writer.limits = limits
    for (let i = 0; i < 600; i++) writer.step()
    let [last, now] = [copyOf(writer.memory), copyOf(writer.memory)]
    let pictures = 0
    let inMoves = 0
    let watching = true
    atEachStore(writer.memory, (when) => {
      if (!watching) return
      watching = false
      copyOf(writer.memory, now)
      for (const picture of when === 'before'
        ? [mixed(last, now, random), mixed(last, now, random), copyOf(now)]
        : [copyOf(now)]) {
        if (((new Int32Array(picture)[16] as number) & 1) === 1) inMoves++
        const buffer = checkAdopted(picture, writer.promised)
        if (++pictures % 16 === 0) workOn(buffer, random)
      }
      // Reuse the older snapshot, because allocating shared memory is slow.
      ;[last, now] = [now, last]
      watching = true
    })
    const steps = 50 + runs(200)
    for (let i = 0; i < steps; i++) {
      if (i % 5 === 0) writer.forget()
      writer.step()
    }
    expect(writer.buffer.evictions).toBeGreaterThan(10)
    expect(pictures).toBeGreaterThan(4 * steps)
    expect(inMoves).toBeGreaterThan(steps / 13)
  },
)

test.each([8, 7, 6].slice(0, runs(3)))(
  'a crash while the index grows loses no acknowledged put (%i)',
  (seed) => {
    const random = seededRandom(seed)
    const writer = new Writer(random, 256 * 1024)
    const words = new Int32Array(writer.memory)
    writer.keys = 200
    for (let i = 0; i < 1500; i++) writer.step()
    expect(words[headerWord.level]).toBe(1)
    let [last, now] = [copyOf(writer.memory), copyOf(writer.memory)]
    let whileGrowing = 0
    let watching = true
    atEachStore(writer.memory, () => {
      if (!watching) return
      watching = false
      copyOf(writer.memory, now)
      const isGrowing = words[headerWord.growing] !== 0
      for (const picture of isGrowing ? [1, 2, 3, 4].map(() => mixed(last, now, random)) : []) {
        whileGrowing++
        const buffer = checkAdopted(copyOf(picture), writer.promised)
        workOn(buffer, random)
        // The next growth of the index must find its area empty.
        const after = new ObjectBuffer(copyOf(picture))
        after.adopt(isWhole)
        const others = Array.from({ length: 300 }, (_, index) => 1000 + index)
        const stored = others.filter((number) =>
          after.put(keyOf(number), hashOf(number), makeValue(number, 1, 40), 'unflushed'),
        )
        expect(stored).toEqual(others)
        expect(others.filter((number) => after.has(keyOf(number), hashOf(number)))).toEqual(others)
      }
      // Reuse the older snapshot, because allocating shared memory is slow.
      ;[last, now] = [now, last]
      watching = true
    })
    writer.keys = 300
    while (words[headerWord.level] === 1) writer.step()
    expect(whileGrowing).toBeGreaterThan(15)
  },
)

test('a crash during adoption loses no acknowledged put', () => {
  const random = seededRandom(5)
  const writer = new Writer(random)
  for (let i = 0; i < 600; i++) writer.step()
  let watching = true
  let second = 0
  atEachStore(writer.memory, () => {
    const isMoving = ((new Int32Array(writer.memory)[16] as number) & 1) === 1
    if (!watching || !isMoving) return
    watching = false
    const picture = copyOf(writer.memory)
    const spied = [...vi.mocked(Atomics.store).mock.calls].length
    expect(spied).toBeGreaterThan(0)
    second += dieAdopting(picture, writer.promised)
    watching = true
  })
  for (let i = 0; i < 200; i++) writer.step()
  expect(second).toBeGreaterThan(100)
})

/** Adopts `memory`, takes a snapshot at each atomic store, and then adopts each snapshot. */
function dieAdopting(memory: SharedArrayBuffer, promised: Promised): number {
  const pictures: SharedArrayBuffer[] = []
  const spies = vi.mocked(Atomics.store)
  const outer = spies.getMockImplementation() as typeof Atomics.store
  spies.mockImplementation(((words: Int32Array, at: number, value: number) => {
    if (words.buffer === memory) pictures.push(copyOf(memory))
    return outer(words, at, value)
  }) as never)
  checkAdopted(memory, promised)
  spies.mockImplementation(outer as never)
  for (const picture of pictures) checkAdopted(picture, promised)
  return pictures.length
}

test('an entry that fails the check is dropped and counted, and memory is no longer complete', () => {
  const memory = createObjectBuffer(64 * 1024)
  const buffer = new ObjectBuffer(memory)
  buffer.hasAllRows = true
  for (let number = 0; number < 10; number++) {
    buffer.put(keyOf(number), hashOf(number), makeValue(number, 1, 200), 'flushed')
  }
  const damaged = buffer.get(keyOf(4), hashOf(4)) as Uint8Array
  damaged[100] = (damaged[100] as number) ^ 1
  const after = new ObjectBuffer(memory)
  expect(after.adopt(isWhole)).toEqual({ objects: 9, unflushed: 0, dropped: 1 })
  expect(after.has(keyOf(4), hashOf(4))).toBe(false)
  expect(after.has(keyOf(5), hashOf(5))).toBe(true)
  expect(after.hasAllRows).toBe(false)
})

test('used memory is readable before it is adopted, and writable afterwards', () => {
  const memory = createObjectBuffer(64 * 1024)
  new ObjectBuffer(memory).put(keyOf(1), hashOf(1), makeValue(1, 1, 50), 'unflushed')
  const after = new ObjectBuffer(memory)
  expect(after.has(keyOf(1), hashOf(1))).toBe(true)
  expect(() => after.put(keyOf(2), hashOf(2), makeValue(2, 1, 50), 'unflushed')).toThrow(
    'adopted before it is written',
  )
  after.adopt(isWhole)
  expect(after.put(keyOf(2), hashOf(2), makeValue(2, 1, 50), 'unflushed')).toBe(true)
  expect(after.unflushedObjects).toBe(2)
})
