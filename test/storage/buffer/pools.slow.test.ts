// Compares buckets that have their own memory budget with a Map. Across puts, flushes, removals and adoption
// after a crash, a bucket stays within its budget and takes no memory from another.

import assert from 'node:assert/strict'
import { expect, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Key } from '../../../dist/base/units.js'
import { hashKey } from '../../../dist/core/ring/hash.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'
import { createObjectBuffer, entryHeaderBytes, geometryOf } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer, type ObjectState } from '../../../dist/storage/buffer/object-buffer.js'
import { mayBeLimited, type PoolUse, poolUse } from '../../../dist/storage/buffer/pools.js'
import { ObjectReader } from '../../../dist/storage/buffer/reader.js'
import { seeds } from '../../support/runs.js'
import { makeValue, versionOf } from './values.js'

const KiB = 1024
const MiB = 1024 * KiB

const keyIn = (bucket: string, number: number) => `${bucket}\0${String(number).padStart(7, '0')}` as Key
const hashOf = (key: Key) => hashKey([7, 9], key)
const numberOf = (key: Key) => Number(key.slice(key.indexOf('\0') + 1))
const isWhole = (key: Key, hash: number, value: Uint8Array) =>
  hashOf(key) === hash && versionOf(numberOf(key), value) >= 0

/** A node's memory, whose thread may die. */
class Node {
  readonly memory: SharedArrayBuffer
  buffer: ObjectBuffer

  constructor(bytes: number, limits: readonly (readonly [string, number])[]) {
    this.memory = createObjectBuffer(bytes)
    this.buffer = new ObjectBuffer(this.memory)
    this.limit(limits)
  }

  limit(limits: readonly (readonly [string, number])[]): void {
    this.buffer.limits.set(limits)
    let cursor = this.buffer.limits.settle(0, 1000)
    while (cursor !== 0) cursor = this.buffer.limits.settle(cursor, 1000)
  }

  put(bucket: string, number: number, length = 200, state: ObjectState = 'volatile', version = 1): boolean {
    const key = keyIn(bucket, number)
    return this.buffer.put(key, hashOf(key), makeValue(number, version, length), state)
  }

  /** Returns the version of the value, or undefined. */
  get(bucket: string, number: number): number | undefined {
    const key = keyIn(bucket, number)
    const value = this.buffer.get(key, hashOf(key))
    return value && versionOf(number, value)
  }

  remove(bucket: string, number: number): void {
    const key = keyIn(bucket, number)
    this.buffer.remove(key, hashOf(key))
  }

  use(bucket: string): PoolUse {
    return poolUse(this.memory, bucket) as PoolUse
  }

  has(bucket: string, count: number): number {
    let found = 0
    for (let number = 0; number < count; number++) if (this.get(bucket, number) !== undefined) found++
    return found
  }

  die(): void {
    this.buffer = new ObjectBuffer(this.memory)
    expect(this.buffer.adopt(isWhole).dropped).toBe(0)
  }
}

test.each([64 * KiB, 300 * KiB, 1 * MiB, 3 * MiB])('a bucket fills its %i bytes, and no more', (limit) => {
  const node = new Node(16 * MiB, [['cache', limit]])
  const entry = Math.ceil((entryHeaderBytes + keyIn('cache', 0).length + 200) / 8) * 8
  for (let number = 0; number < 20_000; number++) {
    node.put('cache', number)
    if (number % 97 === 0) expect(node.use('cache').bytes).toBeLessThanOrEqual(limit)
  }
  expect(node.use('cache').bytes).toBeGreaterThan(limit - 2 * entry)
  const { objects, evictions } = node.use('cache')
  expect(objects + evictions).toBe(20_000)
  expect(node.has('cache', 20_000)).toBe(objects)
})

test('small values count as 132 bytes, so that they do not fill the index', () => {
  const node = new Node(4 * MiB, [['cache', MiB]])
  for (let number = 0; number < 5_000; number++) node.put('other', number, 16)
  for (let number = 0; number < 50_000; number++) node.put('cache', number, 16)
  expect(node.use('cache').objects).toBe(Math.floor(MiB / 132))
  expect(node.has('other', 5_000)).toBe(5_000)
})

test('a flooded bucket takes no memory from others, whether or not it has a budget', () => {
  const node = new Node(8 * MiB, [
    ['first', MiB],
    ['second', 2 * MiB],
  ])
  for (let number = 0; number < 3_000; number++) {
    node.put('first', number)
    node.put('rest', number)
  }
  for (let number = 0; number < 30_000; number++) node.put('second', number, number % 1500)
  expect([node.has('first', 3_000), node.has('rest', 3_000)]).toEqual([3_000, 3_000])
  for (let number = 3_000; number < 30_000; number++) node.put('rest', number, number % 1500)
  expect(node.has('first', 3_000)).toBe(3_000)
  expect(node.use('second').bytes).toBeGreaterThan(2 * MiB - 4 * KiB)
})

test('a bucket gets its budget even if other buckets have filled all memory', () => {
  const node = new Node(8 * MiB, [['cache', 2 * MiB]])
  for (let number = 0; number < 50_000; number++) node.put('rest', number)
  for (let number = 0; number < 7_000; number++) node.put('cache', number)
  expect(node.has('cache', 7_000)).toBe(7_000)
})

test('lowering, raising or removing a budget takes effect at once, even for stored values', () => {
  const node = new Node(8 * MiB, [])
  for (let number = 0; number < 10_000; number++) node.put('cache', number)
  for (let number = 0; number < 1_000; number++) node.put('rest', number)
  node.limit([['cache', MiB]])
  expect(node.use('cache').bytes).toBeLessThanOrEqual(MiB)
  expect(node.use('cache').bytes).toBeGreaterThan(0.95 * MiB)
  expect(node.has('cache', 10_000)).toBe(node.use('cache').objects)
  node.limit([['cache', 64 * KiB]])
  expect(node.use('cache').bytes).toBeLessThanOrEqual(64 * KiB)
  node.limit([['cache', 2 * MiB]])
  for (let number = 20_000; number < 27_000; number++) node.put('cache', number)
  expect(node.has('rest', 1_000)).toBe(1_000)
  expect(node.use('cache').objects).toBeGreaterThan(7_000)
  node.limit([])
  expect(node.use('cache')).toBeUndefined()
  for (let number = 20_000; number < 40_000; number++) node.put('cache', number)
  expect(node.has('cache', 40_000)).toBeGreaterThan(20_000)
})

test('a bucket that is emptied gives all its room back', () => {
  const node = new Node(4 * MiB, [['cache', 2 * MiB]])
  const { freeBytes } = node.buffer
  for (let number = 0; number < 5_000; number++) node.put('cache', number)
  expect(node.buffer.freeBytes).toBeLessThan(freeBytes - MiB)
  for (let number = 0; number < 5_000; number++) node.remove('cache', number)
  expect(node.use('cache')).toEqual({ objects: 0, bytes: 0, evictions: 0 })
  expect(node.buffer.freeBytes).toBe(freeBytes)
})

test('keys of a cleared bucket count toward its budget, and hints do not', () => {
  const node = new Node(4 * MiB, [['cache', MiB]])
  for (let number = 0; number < 100; number++) node.put('cache#12', number)
  for (let number = 0; number < 100; number++) node.put(`\0\u0007cache`, number)
  expect(node.use('cache').objects).toBe(100)
})

test('a scan does not evict entries in use', () => {
  const node = new Node(16 * MiB, [['cache', 256 * KiB]])
  const use = () => {
    for (let number = 0; number < 500; number++)
      if (node.get('cache', number) === undefined) node.put('cache', number)
  }
  for (let round = 0; round < 4; round++) use()
  for (let number = 10_000; number < 40_000; number++) {
    node.put('cache', number)
    if (number % 200 === 0) use()
  }
  expect(node.has('cache', 500)).toBeGreaterThan(475)
})

test('values larger than a segment are kept within the budget', () => {
  const node = new Node(16 * MiB, [['cache', 2 * MiB]])
  for (let number = 0; number < 20_000; number++) node.put('rest', number)
  for (let number = 0; number < 200; number++) {
    expect(node.put('cache', number, (number % 7) * 100 * KiB)).toBe(true)
    expect(node.get('cache', number)).toBe(1)
    expect(node.use('cache').bytes).toBeLessThanOrEqual(2 * MiB)
  }
  expect(node.has('rest', 20_000)).toBe(20_000)
  // The newest value stays, however large.
  expect(node.put('cache', 1_000, 3 * MiB)).toBe(true)
  expect(node.get('cache', 1_000)).toBe(1)
  node.put('cache', 1_001)
  expect(node.use('cache').objects).toBe(1)
})

test('unflushed values that exceed a budget are overdue, and are evicted once they are flushed', () => {
  const node = new Node(8 * MiB, [['cache', 64 * KiB]])
  const { limits } = node.buffer
  const flushOverdue = () => {
    const taken = [...limits.takeOverdue()].map(([key, hash]) => {
      const { token } = node.buffer.handOut(key, hash) as { token: number }
      return { key, hash, token }
    })
    return () => {
      for (const { key, hash, token } of taken) node.buffer.markFlushed(key, hash, token)
      return taken.length
    }
  }
  for (let number = 0; number < 1_000; number++) node.put('cache', number, 200, 'unflushed')
  expect(node.has('cache', 1_000)).toBe(1_000)
  let flushed = 0
  // A batch is in flight while 50 more values are written.
  for (let number = 1_000; number < 5_000; number += 50) {
    const written = flushOverdue()
    for (let i = 0; i < 50; i++) expect(node.put('cache', number + i, 200, 'unflushed')).toBe(true)
    flushed += written()
  }
  expect(node.use('cache').bytes).toBeLessThan(128 * KiB)
  expect(flushed).toBeGreaterThan(4_000)
  expect(node.buffer.evictions).toBeGreaterThan(4_000)
})

test('after an eviction for one budget, keys of other buckets can still be proven absent', () => {
  const node = new Node(4 * MiB, [['cache', 64 * KiB]])
  node.buffer.hasAllRows = true
  const reader = new ObjectReader(node.memory)
  const isAbsent = (bucket: string) => {
    const sought = new KeyWords(`${bucket}\0`)
    sought.pack('absent')
    sought.hash = hashOf(`${bucket}\0absent` as Key)
    return [reader.isAbsent(sought), node.buffer.hasRowsOf(`${bucket}\0absent` as Key)]
  }
  for (let number = 0; number < 10; number++) node.put('rest', number, 200, 'flushed')
  expect([isAbsent('cache'), isAbsent('rest')]).toEqual([
    [true, true],
    [true, true],
  ])
  for (let number = 0; number < 1_000; number++) node.put('cache', number, 200, 'flushed')
  expect(node.buffer.hasAllRows).toBe(false)
  const [known, unknown] = [
    [true, true],
    [undefined, false],
  ]
  expect(['cache', 'cache#3', 'rest', 'rest#1', 'cach'].map(isAbsent)).toEqual([
    unknown,
    unknown,
    known,
    known,
    known,
  ])
  node.die()
  expect(['cache', 'rest'].map(isAbsent)).toEqual([unknown, known])
  node.limit([])
  expect(['cache', 'rest'].map(isAbsent)).toEqual([unknown, unknown])
})

const buckets = ['small', 'large', 'rest'] as const

/** Runs random steps on a node, and tracks what must be in its memory. */
class Drawn {
  readonly node: Node
  readonly limits = new Map([
    ['small', 100 * KiB],
    ['large', 700 * KiB],
  ])
  private readonly random: Random
  private readonly known = new Map<string, { version: number; state: ObjectState }>()
  private version = 0

  constructor(random: Random) {
    this.random = random
    this.node = new Node(2 * MiB, [...this.limits])
  }

  step(): void {
    const { random, node } = this
    const bucket = buckets[randomBelow(random, 3)] as string
    const number = randomBelow(random, 3_000)
    const choice = random()
    if (choice < 0.8) this.put(bucket, number)
    else if (choice < 0.9) node.get(bucket, number)
    else if (choice < 0.97) {
      node.remove(bucket, number)
      this.known.delete(`${bucket} ${number}`)
    } else if (choice < 0.98) this.flush()
    else if (choice < 0.981) this.node.die()
    else if (choice < 0.982) this.changeLimits()
  }

  private put(bucket: string, number: number): void {
    const { random, node } = this
    const name = `${bucket} ${number}`
    const wasUnflushed = this.known.get(name)?.state === 'unflushed'
    const state = wasUnflushed || random() < 0.02 ? 'unflushed' : 'volatile'
    const length = random() < 0.01 ? randomBelow(random, 120 * KiB) : randomBelow(random, 900)
    const version = ++this.version
    assert(node.put(bucket, number, length, state, version))
    assert.equal(node.get(bucket, number), version)
    this.known.set(name, { version, state })
  }

  private flush(): void {
    const { buffer } = this.node
    const taken: [Key, number][] = []
    buffer.handOutNext(1e6, 1e9, (key, _hash, _value, token) => taken.push([key, token]))
    for (const [key, token] of taken) {
      buffer.markFlushed(key, hashOf(key), token)
      const known = this.known.get(key.replace('\0', ' ').replace(/ 0*(?=\d)/, ' '))
      if (known !== undefined) known.state = 'flushed'
    }
  }

  private changeLimits(): void {
    const { random, limits } = this
    const bucket = random() < 0.5 ? 'small' : 'large'
    if (random() < 0.3) limits.delete(bucket)
    else limits.set(bucket, 40 * KiB + randomBelow(random, 700 * KiB))
    this.node.limit([...limits])
  }

  check(): void {
    const { node, limits, known } = this
    // Objects that were flushed since the last put can be evicted now.
    node.limit([...limits])
    const sums = new Map(buckets.map((bucket) => [bucket as string, { objects: 0, unflushed: 0 }]))
    for (const [name, { version, state }] of known) {
      const [bucket, number] = name.split(' ') as [string, string]
      const found = node.get(bucket, Number(number))
      if (found === undefined) {
        assert.notEqual(state, 'unflushed', name)
        known.delete(name)
        continue
      }
      assert.equal(found, version)
      const sum = sums.get(bucket) as { objects: number; unflushed: number }
      sum.objects++
      if (state === 'unflushed') sum.unflushed += 1
    }
    for (const [bucket, limit] of limits) {
      const use = node.use(bucket)
      const { objects, unflushed } = sums.get(bucket) as { objects: number; unflushed: number }
      expect(use.objects).toBe(objects)
      // One value always fits, however large.
      if (unflushed === 0 && objects > 1) expect(use.bytes).toBeLessThanOrEqual(limit)
    }
    let seen = 0
    for (const { objects } of sums.values()) seen += objects
    expect(node.buffer.objects).toBe(seen)
  }
}

test.each(seeds(1, 60))(
  'under random puts, crashes and budgets, no unflushed object is lost and budgets hold (%i)',
  (seed) => {
    const drawn = new Drawn(seededRandom(seed))
    for (let i = 0; i < 8_000; i++) {
      drawn.step()
      if (i % 1000 === 0) drawn.check()
    }
    drawn.check()
    const use = drawn.node.use('large')
    drawn.node.die()
    expect(drawn.node.use('large')).toEqual(use)
  },
)

test('a reader recognizes a bucket with a budget by its prefix, in any generation', () => {
  const { memory } = new Node(MiB, [['limited', 64 * KiB]])
  const words = new Int32Array(memory, 0, memory.byteLength >>> 2)
  const isLimited = (prefix: string) =>
    mayBeLimited(words, Buffer.from(memory), geometryOf(memory).pools, prefix)
  for (const generation of [0, 1, 10, 35, 36, 100_000]) {
    expect(isLimited(bucketPrefix('limited', generation)), `${generation}`).toBe(true)
    expect(isLimited(bucketPrefix('other', generation)), `${generation}`).toBe(false)
  }
  expect(isLimited('')).toBe(true)
})
