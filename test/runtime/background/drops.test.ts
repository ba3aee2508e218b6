// After a clear, a node drops the old keys: at full speed when it is idle, and a few at a time while it
// serves requests.

import { describe, expect, it } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import type { Key, Millis } from '../../../dist/base/units.js'
import { hashKey } from '../../../dist/core/ring/hash.js'
import { Admission } from '../../../dist/runtime/background/admission.js'
import { Drops } from '../../../dist/runtime/background/drops.js'
import type { Journal } from '../../../dist/runtime/commit/journal.js'
import type { KeyStats } from '../../../dist/runtime/key-stats/key-stats.js'
import { createGenerations, Generations } from '../../../dist/runtime/shared/generations.js'
import type { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { handDriven } from '../hand-driven.js'

/** Creates a node that holds the keys of a bucket that has just been cleared. */
function begin(memoryBytes = 4 * 1024 * 1024, keys = 5_000) {
  const { ports, storage, store, memory, clock } = handDriven({ memoryBytes })
  const hashOf = (key: Key) => hashKey([1, 2], key.slice(-5))
  const put = (generation: number, index: number) => {
    const key = `${bucketPrefix('carts', generation)}${String(index).padStart(5, '0')}` as Key
    memory.put(key, hashOf(key), Buffer.alloc(40), 'flushed')
  }
  for (let index = 0; index < keys; index++) put(0, index)
  const generations = new Generations(createGenerations())
  generations.set('carts', 1)
  for (let index = 0; index < 100; index++) put(1, index)
  const lateness = { lateUntil: 0, declareLate: () => {} }
  const admission = new Admission(ports.now, lateness)
  const drops = new Drops(ports, storage, {
    journal: { isEnding: false, hasDeletionBacklog: false } as Journal,
    objects: { delete: (_partition, key, hash) => memory.remove(key, hash) },
    admission,
    keyStats: { prefixes: () => undefined } as unknown as KeyStats,
    hashOf,
    generations,
  })
  /** Runs one turn per millisecond, each with `requests` requests. Returns the number of old keys left. */
  const run = (ms: Millis, requests: number) => {
    for (const end = clock.now + ms; clock.now < end; clock.now++) {
      admission.noteRequests(requests, 0)
      drops.pump(clock.now)
      admission.pump(clock.now)
    }
    return memory.objects - 100
  }
  return { run, drops, put, memory, store, storage }
}

/** The longest run of occupied index slots, which bounds the length of a probe. */
function longestRun(memory: ObjectBuffer): number {
  const { index } = memory
  let longest = 0
  for (let slot = 0, run = 0; slot < index.slots; slot++) {
    run = index.unit(slot) === 0 ? 0 : run + 1
    longest = Math.max(longest, run)
  }
  return longest
}

describe('dropping the keys of a cleared bucket', () => {
  it('removes all old keys, keeps the new ones, and finishes', () => {
    const { run, drops } = begin()
    expect(run(500, 0)).toBe(0)
    expect(drops.nextDue()).toBeUndefined()
  })

  it('retries a failed store read after a minute, and then finishes', () => {
    const { run, drops, memory, store, storage } = begin(undefined, 0)
    memory.hasAllRows = false
    storage.trees.isEmpty = (partition) => partition !== 3
    run(500, 0)
    expect(store.walks).toHaveLength(1)
    store.walks.pop()?.end(new Error('unreadable'))
    run(59_000, 0)
    expect(store.walks).toHaveLength(0)
    run(2_000, 0)
    expect(store.walks).toHaveLength(1)
    store.walks.pop()?.end()
    run(500, 0)
    expect(drops.nextDue()).toBeUndefined()
  })

  it('keeps probe sequences short while new keys arrive', () => {
    const { run, put, memory } = begin(8 * 1024 * 1024, 7_700)
    // New keys arrive as fast as old keys are dropped, so the index does not grow.
    let longest = 0
    for (let index = 100; index < 7_700; index++) {
      put(1, index)
      if (index % 64 !== 0) continue
      run(1, 0)
      longest = Math.max(longest, longestRun(memory))
    }
    expect(longest).toBeLessThan(1_000)
  })

  it('leaves most of the time to requests, even if they are never late', () => {
    const { run } = begin()
    const before = run(200, 1)
    const after = run(1_000, 1)
    expect(before - after).toBeGreaterThan(1_000)
    expect(before - after).toBeLessThan(4_000)
  })

  it('speeds up despite requests when memory is scarce', () => {
    const ample = begin().run(200, 1)
    const scarce = begin(768 * 1024).run(200, 1)
    expect(scarce).toBeLessThan(ample - 1_000)
  })
})
