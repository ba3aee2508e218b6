// A paced flush keeps its rows out of the way of durable writes, but never for longer than it can afford.

import { describe, expect, it } from 'vitest'
import { entryOf } from '../../../dist/storage/redo-log/entry-format.js'
import { key } from '../hand-driven.js'
import { bench, logOf, rowsOf } from './journal-bench.js'

/** Returns a journal whose next flush is due, and will write the rows of `count` objects. */
function dueFlush(count: number) {
  const probes: (() => void)[] = []
  const pool = { isOccupied: false }
  const paced = bench({ pacesFlushes: true, probePool: (done) => void probes.push(done) })
  const { journal, clock, settle } = paced
  /** Runs a turn every 5 ms, and returns the number of rows in each batch that had any. */
  const run = (ms: number, eachTurn = () => {}) => {
    const batches: number[] = []
    for (const until = clock.now + ms; clock.now < until; clock.now += 5) {
      if (!pool.isOccupied) probes.shift()?.()
      eachTurn()
      journal.pump()
      batches.push(...settle().map((commit) => rowsOf(commit).length))
      expect(journal.nextDue() ?? Number.POSITIVE_INFINITY).toBeGreaterThan(clock.now)
    }
    return batches.filter((rows) => rows > 0)
  }
  for (let at = 0; at < count; at++) {
    const object = [key(`k${at}`), Math.imul(at + 1, 0x9e3779b1) >>> 0, Buffer.from('value')] as const
    paced.memory.put(...object, 'unflushed')
    journal.write(...object, 'memory')
  }
  // The first flush skips objects that are newer than the journal.
  expect(run(16_000)).toEqual([])
  clock.now += 10_000
  return { ...paced, probes, pool, run, putDurably: () => paced.write('hot', 'disk') }
}

describe('a paced flush', () => {
  it('leaves the rows alone while the pool is occupied, and durable writes are acknowledged meanwhile', () => {
    const { run, pool, probes, putDurably, released, store } = dueFlush(10)
    pool.isOccupied = true
    expect(run(11_000, putDurably)).toEqual([])
    expect(released).toHaveLength(2_200)
    expect(probes).toHaveLength(1)
    pool.isOccupied = false
    expect(run(5), 'a late probe only starts another one').toEqual([])
    expect(run(5)).toEqual([10])
    run(11_000)
    expect(logOf(store.rows)).toEqual([])
  })

  it('waits for the end of a stream of durable writes, and does not catch up in a burst', () => {
    const { run, putDurably } = dueFlush(1_000)
    expect(run(1_000)).toHaveLength(1)
    expect(run(4_000, putDurably)).toEqual([])
    const batches = run(5_000)
    expect(batches).toHaveLength(7)
    expect(Math.max(...batches)).toBeLessThan(140)
  })

  it('runs after one shift if the stream of durable writes never ends', () => {
    const { run, putDurably } = dueFlush(10)
    expect(run(4_900, putDurably)).toEqual([])
    expect(run(200, putDurably)).toEqual([10])
  })

  it('does not wait for the pool if a caller needs the rows', () => {
    const { run, pool, journal } = dueFlush(10)
    pool.isOccupied = true
    expect(run(100)).toEqual([])
    journal.flushAll(() => {})
    expect(journal.nextDue()).toBe(0)
    expect(run(5)).toEqual([10])
  })

  it('does not wait for the pool once the log has grown by 8 MiB', () => {
    const { run, pool, write } = dueFlush(10)
    pool.isOccupied = true
    const putLarge = () => write('hot', 'disk', 'x'.repeat(10_000))
    expect(run(800 * 5, putLarge)).toEqual([])
    expect(run(50 * 5, putLarge)).toEqual([10])
  })

  it('sends no probe while there is nothing to flush', () => {
    const { run, pool, probes } = dueFlush(10)
    run(11_000)
    pool.isOccupied = true
    run(21_000)
    expect(probes).toEqual([])
  })
})

it('the first durable write to a new store needs no rows, and therefore no pool', () => {
  const { journal, write, settle } = bench({ probePool() {} })
  journal.pump()
  settle()
  write('a', 'disk')
  journal.pump()
  expect(settle().map(({ writes }) => entryOf(writes, 'r') !== undefined)).toEqual([true])
})

it('no two of eight nodes start their flushes within 100 ms of each other', () => {
  const starts = Array.from({ length: 8 }, (_, at) => {
    const { journal, write, settle } = bench({ thread: at + 1 })
    write('a', 'disk')
    journal.pump()
    settle()
    return journal.nextDue() as number
  }).sort((a, b) => a - b)
  for (let at = 1; at < starts.length; at++) expect(starts[at] - starts[at - 1]).toBeGreaterThan(100)
})
