// Tests when a flush starts, which objects it writes and at what pace, and which part of the log becomes
// obsolete. A record is obsolete only once its objects have rows.

import { beforeEach, describe, expect, it } from 'vitest'
import type { Key } from '../../../dist/base/units.js'
import { Flush } from '../../../dist/runtime/commit/flush.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'

let memory: ObjectBuffer

function dirty(name: string, bytes = 10): void {
  expect(memory.put(name as Key, name.length, new Uint8Array(bytes), 'unflushed')).toBe(true)
}

/** Writes all rows of this flush, and returns their keys. */
function write(flush: Flush): string[] {
  const written: string[] = []
  while (flush.left > 0) written.push(...writePortion(flush, flush.left))
  return written
}

function writePortion(flush: Flush, count: number): string[] {
  const tokens: [Key, number, number][] = []
  const take = (key: Key, hash: number, _value: Uint8Array, token: number) =>
    void tokens.push([key, hash, token])
  memory.handOutNext(count, 1 << 20, take, flush.since)
  for (const [key, hash, token] of tokens) memory.markFlushed(key, hash, token)
  return tokens.map(([key]) => key)
}

/** Runs a whole flush, and returns the keys that it wrote. */
function flushAt(flush: Flush, now: number, sequence: number): string[] {
  flush.begin(now, sequence)
  const written = write(flush)
  expect(flush.isLastBatch).toBe(true)
  flush.end(now)
  return written
}

beforeEach(() => {
  memory = new ObjectBuffer(createObjectBuffer(1024 * 1024))
})

describe('a flush starts', () => {
  it('when the oldest unflushed object is due, after which nothing is due', () => {
    const flush = new Flush(memory, 1_000)
    expect(flush.nextDue()).toBe(Number.POSITIVE_INFINITY)
    dirty('a')
    const due = flush.nextDue()
    flush.begin(due - 1, 5)
    expect(flush.left).toBe(0)
    // This object was written since the last flush: the log has it, and it may soon be overwritten.
    expect(flushAt(flush, due, 5)).toEqual([])
    expect(flush.flushedTo).toBe(1_000)
    expect(flush.isLastBatch).toBe(false)
    expect(flushAt(flush, flush.nextDue(), 6)).toEqual(['a'])
    expect(flush.nextDue()).toBe(Number.POSITIVE_INFINITY)
  })

  it('when a quarter of memory is unflushed', () => {
    const flush = new Flush(memory, 1_000)
    for (let i = 0; i < 11; i++) dirty('x'.repeat(i + 1), 20_000)
    expect(memory.unflushedBytes).toBeLessThan(memory.capacityBytes / 4)
    flush.begin(1_001, 5)
    expect(flush.left).toBe(0)
    for (let i = 11; i < 14; i++) dirty('x'.repeat(i + 1), 20_000)
    flush.begin(1_001, 5)
    expect(flush.left).toBe(14)
  })

  it('when the log is large, even if it covers only one object', () => {
    const flush = new Flush(memory, 1_000)
    dirty('a')
    flush.noteLogged(64 * 1024 * 1024 - 1)
    flush.begin(1_001, 5)
    expect(flush.left).toBe(0)
    flush.noteLogged(1)
    flush.begin(1_001, 5)
    expect(flush.left).toBe(1)
    write(flush)
    flush.end(1_002)
    dirty('a')
    flush.begin(1_003, 6)
    expect(flush.left).toBe(0)
  })

  it.each([
    [256, 64],
    [400, 100],
    [2_048, 128],
  ])(
    'when the log reaches a quarter of memory or 128 MiB: with %d MiB of memory, at %d MiB',
    (capacity, logged) => {
      const MiB = 1024 * 1024
      const larger = Object.create(memory, { capacityBytes: { value: capacity * MiB } }) as ObjectBuffer
      const flush = new Flush(larger, 1_000)
      dirty('a')
      flush.noteLogged(logged * MiB - 1)
      flush.begin(1_001, 5)
      expect(flush.left).toBe(0)
      flush.noteLogged(1)
      flush.begin(1_001, 5)
      expect(flush.left).toBe(1)
    },
  )

  it('soon for objects of an earlier incarnation, and immediately if a caller waits for them', () => {
    dirty('a')
    const flush = new Flush(memory, 1_000)
    expect(flush.flushedTo).toBe(0)
    expect(flush.nextDue()).toBe(2_000)
    flush.begin(1_999, 5)
    expect(flush.left).toBe(0)
    flush.begin(2_000, 5)
    expect(flush.left).toBe(1)
    const awaited = new Flush(memory, 3_000)
    awaited.barrier(3_000, () => {}, false)
    awaited.begin(3_000, 5)
    expect(awaited.left).toBe(1)
  })

  it('and finishes twice within the same instant', () => {
    const flush = new Flush(memory, 1_000)
    for (const name of ['a', 'bb']) {
      dirty(name)
      flush.runAtFullSpeed()
      flush.begin(1_000, 5)
      write(flush)
      expect(flush.isLastBatch).toBe(true)
      flush.end(1_000)
    }
    expect(memory.unflushedObjects).toBe(0)
  })

  it('only after the previous flush has finished', () => {
    const flush = new Flush(memory, 1_000)
    dirty('a')
    flush.runAtFullSpeed()
    flush.begin(1_000, 5)
    memory.handOutNext(1, 1 << 20, () => {})
    // The last row of the flush is still being written.
    dirty('bb')
    expect(flush.begin(2_000, 6)).toBe(false)
    expect(flush.takeObsolete(undefined)).toEqual({ from: 0, to: 5 })
  })
})

describe('a flush writes the rows', () => {
  it('of objects unchanged since the last flush, and of hot objects only for a barrier', () => {
    const flush = new Flush(memory, 1_000)
    dirty('cold')
    dirty('hottest')
    expect(flushAt(flush, 20_000, 5)).toEqual([])
    dirty('hottest')
    expect(flushAt(flush, 40_000, 9)).toEqual(['cold'])
    dirty('hottest')
    expect(flushAt(flush, 60_000, 12)).toEqual([])
    expect(memory.unflushedObjects).toBe(1)
    flush.barrier(60_001, () => {}, true)
    expect(flushAt(flush, 60_002, 13)).toEqual(['hottest'])
  })

  it('of all objects when unflushed objects fill memory during an earlier flush', () => {
    const flush = new Flush(memory, 1_000)
    dirty('a')
    flush.begin(20_000, 5)
    for (let i = 0; i < 14; i++) dirty('x'.repeat(i + 2), 20_000)
    expect(write(flush)).toEqual(['a'])
    flush.end(20_001)
    expect(flushAt(flush, 20_002, 6)).toHaveLength(14)
  })

  it('of objects that became volatile, even hot ones, because they are not logged', () => {
    const flush = new Flush(memory, 1_000)
    dirty('a')
    flushAt(flush, 20_000, 5)
    expect(memory.put('a' as Key, 1, new Uint8Array(10), 'volatile')).toBe(true)
    expect(flushAt(flush, 40_000, 9)).toEqual(['a'])
  })

  it('in portions spread over several seconds, or immediately if a caller waits', () => {
    const flush = new Flush(memory, 1_000)
    // By the second flush, these objects are old enough to need a row.
    for (let i = 0; i < 2_000; i++)
      expect(memory.put(`${i}` as Key, i, new Uint8Array(9), 'unflushed')).toBe(true)
    flushAt(flush, 20_000, 5)
    expect(flush.begin(40_000, 9)).toBe(false)
    expect(flush.wantsBatch(40_000)).toBe(false)
    const due = flush.nextDue()
    expect(due).toBeGreaterThan(40_000)
    expect(flush.wantsBatch(due)).toBe(true)
    expect(flush.portion(due)).toBeLessThan(200)
    writePortion(flush, flush.portion(due))
    expect(flush.wantsBatch(due)).toBe(false)
    // A batch for other writes includes the rows that are due.
    expect(flush.portion(due + 100)).toBe(40)
    // The log grows quickly in the meantime, so the flush speeds up.
    flush.noteLogged(16 * 1024 * 1024)
    expect(flush.portion(due)).toBe(512)
    flush.barrier(40_001, () => {}, true)
    expect(flush.nextDue()).toBe(0)
    expect(flush.wantsBatch(due)).toBe(true)
  })
})

describe('the obsolete part of the log', () => {
  it('consists of the batches from before the previous flush started, each reported once', () => {
    const flush = new Flush(memory, 1_000)
    dirty('a')
    flushAt(flush, 20_000, 5)
    expect(flush.takeObsolete(undefined)).toBeUndefined()
    dirty('a')
    flushAt(flush, 40_000, 9)
    expect(flush.takeObsolete(undefined)).toEqual({ from: 0, to: 5 })
    expect(flush.takeObsolete(undefined)).toBeUndefined()
    dirty('a')
    flushAt(flush, 60_000, 12)
    expect(flush.takeObsolete(undefined)).toEqual({ from: 6, to: 9 })
  })

  it('is the whole log when nothing is unflushed, and its boundary never moves backwards', () => {
    const flush = new Flush(memory, 1_000)
    dirty('a')
    flushAt(flush, 20_000, 5)
    flushAt(flush, 40_000, 5)
    expect(flush.takeObsolete(8)).toEqual({ from: 0, to: 8 })
    expect(flush.takeObsolete(undefined)).toBeUndefined()
    expect(flush.takeObsolete(9)).toEqual({ from: 9, to: 9 })
  })
})

describe('a barrier', () => {
  it('waits for the row of a hot key, which a listing of rows would otherwise miss', () => {
    const flush = new Flush(memory, 1_000)
    dirty('a')
    for (let now = 20_000; now < 100_000; now += 20_000) {
      expect(flushAt(flush, now, now)).toEqual([])
      dirty('a')
    }
    let isPassed = false
    const passed = () => {
      isPassed = true
    }
    flush.barrier(1_001, passed, true)
    expect(isPassed).toBe(false)
    expect(flushAt(flush, 100_000, 100_000)).toEqual(['a'])
    expect(isPassed).toBe(true)
  })

  it('that is not urgent still flushes all objects within seconds', () => {
    const flush = new Flush(memory, 1_000)
    for (let i = 0; i < 2_000; i++)
      expect(memory.put(`${i}` as Key, i, new Uint8Array(9), 'unflushed')).toBe(true)
    let isPassed = false
    const passed = () => {
      isPassed = true
    }
    flush.barrier(1_500, passed, false)
    expect(flush.begin(2_000, 5)).toBe(false)
    expect(flush.wantsBatch(2_000)).toBe(false)
    let portions = 0
    for (; flush.left > 0; portions++) {
      const due = flush.nextDue()
      expect(due).toBeLessThanOrEqual(4_000)
      writePortion(flush, flush.portion(due))
    }
    expect(portions).toBeGreaterThan(10)
    flush.end(4_000)
    expect(isPassed).toBe(true)
  })

  it('that is urgent calls back as soon as all earlier objects have rows', () => {
    const flush = new Flush(memory, 1_000)
    const told: string[] = []
    flush.barrier(999, () => told.push('before'), true)
    expect(told).toEqual(['before'])
    dirty('a')
    flush.barrier(1_500, () => told.push('during'), true)
    flush.barrier(3_000, () => told.push('later'), true)
    expect(flush.nextDue()).toBe(0)
    flush.begin(2_000, 5)
    write(flush)
    flush.end(2_001)
    expect(told).toEqual(['before', 'during'])
    dirty('bb')
    expect(flush.nextDue()).toBe(0)
    flush.begin(3_000, 5)
    write(flush)
    flush.end(3_001)
    expect(told).toEqual(['before', 'during', 'later'])
  })
})
