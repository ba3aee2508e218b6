// After a restart, memory is warmed from the store while there is room. Warming must never load an outdated
// version, whatever happens between the request for a page and its response.

import { crc32 } from 'node:zlib'
import { beforeEach, describe, expect, it } from 'vitest'
import type { Key, NodeId } from '../../../dist/base/units.js'
import { hintKey } from '../../../dist/core/protocol/hint.js'
import { Admission } from '../../../dist/runtime/background/admission.js'
import { Warming } from '../../../dist/runtime/background/warming.js'
import { Journal } from '../../../dist/runtime/commit/journal.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import type { Row, Store } from '../../../dist/storage/store.js'
import { type HandDriven, handDriven, journalHooks } from '../hand-driven.js'

const hashOf = (key: Key) => (Number(key.slice(1)) * 2_654_435_761) >>> 0
const nameOf = (index: number) => `k${String(index).padStart(5, '0')}` as Key
const rowOf = (index: number) => objectRow(0, nameOf(index))
const partition = 0

let driven: HandDriven
let journal: Journal
let warming: Warming
/** Pending page requests. Each captures the rows at the time of the request, and responds when called. */
let pages: (() => void)[]

function begin(options: Parameters<typeof handDriven>[0] = {}): void {
  driven = handDriven({ complete: false, ...options })
  const { ports, storage, store } = driven
  pages = []
  const walk: Store['walk'] = (after, before, limit, done) => {
    const found: Row[] = [...store.rows]
      .filter(([row]) => row > after && row < before)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .slice(0, limit)
      .map(([row, value]) => ({ row, value }))
    pages.push(() => done(undefined, found))
  }
  store.walk = walk
  journal = new Journal(ports, storage, { ...journalHooks, partitionOf: () => partition })
  warming = new Warming(ports, storage, journal, hashOf, new Admission(ports.now, undefined), {
    objects: 0,
    isListing: () => false,
    listedRows: () => 0,
    isAwaited: () => false,
    isWatched: () => false,
    onLoaded: () => {},
  })
}

function pump(queued = 0): void {
  driven.clock.now += 100
  warming.pump(driven.clock.now, queued)
}

/** Requests the next page and delivers it. */
function page(): void {
  pump()
  pages.shift()?.()
}

function text(index: number): string | undefined {
  return driven.memory
    .peek(nameOf(index), hashOf(nameOf(index)))
    ?.subarray(0, -4)
    .toString()
    .trim()
}

/** Returns the value with a trailing checksum, like a stored object. */
function whole(index: number, value: string): Buffer {
  const bytes = Buffer.from(`${value.padEnd(4)}    `)
  bytes.writeUInt32LE(crc32(bytes.subarray(0, -4), hashOf(nameOf(index))), bytes.length - 4)
  return bytes
}

function store(index: number, value: string): void {
  driven.store.rows.set(rowOf(index), whole(index, value))
}

beforeEach(() => begin())

describe('warming', () => {
  it('loads all objects into memory, page by page, and finishes', () => {
    for (let index = 0; index < 1_000; index++) store(index, `v${index}`)
    for (let tries = 0; tries < 20 && !warming.isOver; tries++) page()
    expect(warming.isOver).toBe(true)
    expect(driven.memory.objects).toBe(1_000)
    expect(text(777)).toBe('v777')
    expect(driven.memory.hasAllRows).toBe(true)
    expect(driven.memory.unflushedObjects).toBe(0)
    expect(warming.nextDue()).toBeUndefined()
  })

  it('does nothing when memory is complete', () => {
    begin({ complete: true })
    store(1, 'v')
    page()
    expect(pages).toHaveLength(0)
    expect(warming.isOver).toBe(true)
  })

  it('pauses while requests are queued', () => {
    store(1, 'v')
    pump(1_000)
    expect(pages).toHaveLength(0)
    pump(0)
    expect(pages).toHaveLength(1)
  })

  it('does not load corrupt rows', () => {
    store(1, 'whole')
    driven.store.rows.set(rowOf(2), Buffer.from('no checksum'))
    page()
    page()
    expect(text(1)).toBe('whole')
    expect(driven.memory.objects).toBe(1)
    // Memory is therefore incomplete, and cannot prove that a key is absent.
    expect(warming.isOver).toBe(true)
    expect(driven.memory.hasAllRows).toBe(false)
  })

  it('also loads hints, without which memory is not complete', () => {
    const hint = hintKey(2 as NodeId, nameOf(1))
    store(1, 'own')
    driven.store.rows.set(objectRow(partition, hint), whole(1, 'kept'))
    page()
    expect(driven.memory.hasAllRows).toBe(false)
    page()
    expect(driven.memory.hasAllRows).toBe(true)
    expect(driven.memory.has(hint, hashOf(nameOf(1)))).toBe(true)
    expect(text(1)).toBe('own')
  })

  it.each([
    ['is live', Number.POSITIVE_INFINITY, 1],
    ['has expired', 0, 0],
  ])('leaves memory incomplete after the eviction of an object that %s', (_what, end, evictions) => {
    const lifetimes = { wall: () => 1, endOf: () => end }
    begin({ memoryBytes: 1024 * 1024, lifetimes })
    const { memory } = driven
    store(1, 'v')
    page()
    // The last page request is in flight.
    pump()
    const large = Buffer.alloc(60_000)
    for (let index = 100; memory.drops === 0; index++) {
      memory.put(nameOf(index), hashOf(nameOf(index)), large, 'flushed')
    }
    expect(Math.min(memory.evictions, 1)).toBe(evictions)
    pages.shift()?.()
    pump()
    expect(warming.isOver).toBe(true)
    expect(memory.hasAllRows).toBe(false)
  })

  it('leaves memory complete until an object is evicted, even an expired one', () => {
    const lifetimes = { wall: () => 1, endOf: () => 0 }
    begin({ memoryBytes: 1024 * 1024, lifetimes })
    const { memory } = driven
    store(1, 'v')
    page()
    page()
    expect(memory.hasAllRows).toBe(true)
    const large = Buffer.alloc(60_000)
    for (let index = 100; memory.drops === 0; index++) {
      expect(memory.hasAllRows).toBe(true)
      memory.put(nameOf(index), hashOf(nameOf(index)), large, 'flushed')
    }
    expect(memory.hasAllRows).toBe(false)
  })

  it('does not replace objects that were written after the page was requested', () => {
    store(1, 'old')
    pump()
    driven.memory.put(nameOf(1), hashOf(nameOf(1)), whole(1, 'new'), 'unflushed')
    pages.shift()?.()
    expect(text(1)).toBe('new')
  })

  it('does not resurrect objects that were deleted after the page was requested', () => {
    store(1, 'dead')
    store(2, 'alive')
    pump()
    journal.delete(partition, nameOf(1))
    driven.memory.remove(nameOf(1), hashOf(nameOf(1)))
    pages.shift()?.()
    expect(text(1)).toBeUndefined()
    // No page is requested while a deleted row may still exist. Warming resumes afterwards.
    pump()
    expect(pages).toHaveLength(0)
    driven.store.rows.delete(rowOf(1))
    driven.memory.hasUncommittedDeletes = false
    page()
    expect(text(1)).toBeUndefined()
    expect(text(2)).toBe('alive')
  })

  describe('with a bucket that has its own memory budget', () => {
    const limited = (index: number) => `c\0${index}` as Key
    const wholeLimited = (value: string) => {
      const bytes = Buffer.from(`${value.padEnd(1_000)}    `)
      bytes.writeUInt32LE(crc32(bytes.subarray(0, -4), hashOf(limited(0))), bytes.length - 4)
      return bytes
    }
    const write = (index: number, value: string, state: 'flushed' | 'volatile') =>
      driven.memory.put(limited(index), hashOf(limited(0)), wholeLimited(value), state)

    it('continues while that bucket evicts, and resurrects none of its old values', () => {
      driven.memory.limits.set([['c', 20_000]])
      for (let index = 0; index < 40; index++) store(index, `v${index}`)
      for (let index = 0; index < 5; index++)
        driven.store.rows.set(objectRow(partition, limited(index)), wholeLimited('old'))
      pump()
      // Newer values are written, flushed and evicted before the page arrives.
      for (let index = 0; index < 100; index++) write(index, 'new', 'flushed')
      expect(driven.memory.has(limited(0), hashOf(limited(0)))).toBe(false)
      pages.shift()?.()
      for (let tries = 0; tries < 10 && !warming.isOver; tries++) {
        for (let index = 0; index < 40; index++) write(100 + index, 'other', 'volatile')
        page()
      }
      expect(text(39)).toBe('v39')
      const { memory } = driven
      expect(memory.has(limited(0), hashOf(limited(0)))).toBe(false)
      expect([memory.hasAllRows, memory.hasRowsOf(limited(0)), memory.hasRowsOf(nameOf(0))]).toEqual([
        false,
        false,
        true,
      ])
    })

    it('does not evict objects to load rows of that bucket', () => {
      driven.memory.limits.set([['c', 20_000]])
      for (let index = 0; index < 100; index++)
        driven.store.rows.set(objectRow(partition, limited(index)), wholeLimited('v'))
      store(1, 'v')
      for (let tries = 0; tries < 20 && !warming.isOver; tries++) page()
      expect(text(1)).toBe('v')
      const { memory } = driven
      expect([memory.objects, memory.evictions]).toEqual([20, 0])
      expect([memory.hasRowsOf(limited(0)), memory.hasRowsOf(nameOf(0))]).toEqual([false, true])
    })
  })

  it('stops when memory evicts an object, and discards the page in flight', () => {
    begin({ memoryBytes: 1024 * 1024 })
    store(1, 'old')
    pump()
    const { memory } = driven
    const large = Buffer.alloc(60_000)
    for (let index = 100; memory.evictions === 0; index++) {
      memory.put(nameOf(index), hashOf(nameOf(index)), large, 'flushed')
    }
    pages.shift()?.()
    expect(text(1)).toBeUndefined()
    pump()
    expect(warming.isOver).toBe(true)
    expect(pages).toHaveLength(0)
  })

  it('stops when an eighth of memory is left, and evicts nothing', () => {
    begin({ memoryBytes: 1024 * 1024 })
    for (let index = 0; index < 3_000; index++) store(index, 'x'.repeat(2_000))
    for (let tries = 0; tries < 50 && !warming.isOver; tries++) page()
    const { memory } = driven
    expect(warming.isOver).toBe(true)
    expect(memory.evictions).toBe(0)
    expect(memory.objects).toBeGreaterThan(200)
    expect(memory.objects).toBeLessThan(600)
  })
})
