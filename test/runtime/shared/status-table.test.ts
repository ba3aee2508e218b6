// Tests the status table, through which threads share their state without messages.

import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { fenceBytes } from '../../../dist/base/system/fence-file.js'
import { threadsMax } from '../../../dist/core/protocol/address.js'
import { createCounters } from '../../../dist/runtime/shared/counters.js'
import {
  createStatusTable,
  StatusTable,
  type ThreadState,
} from '../../../dist/runtime/shared/status-table.js'

function table(): StatusTable {
  return new StatusTable(createStatusTable(), createCounters())
}

describe('incarnations', () => {
  test('no thread is alive initially', () => {
    const status = table()
    for (let thread = 0; thread < threadsMax; thread++) {
      expect(status.state(thread)).toBe('none')
      expect(status.startCount(thread)).toBe(0)
      expect(status.isAlive(thread, 0)).toBe(false)
    }
  })

  test('an incarnation is alive until it is fenced, and its successor is alive afterwards', () => {
    const status = table()
    const first = status.startIncarnation(3)
    expect(status.isAlive(3, first)).toBe(true)
    status.fence(3, first)
    expect(status.isAlive(3, first)).toBe(false)
    expect(status.startCount(3)).toBe(first)
    const second = status.startIncarnation(3)
    expect(second).toBe(first + 1)
    expect(status.isAlive(3, second)).toBe(true)
    expect(status.isAlive(3, first)).toBe(false)
  })

  test.each([0, 0x7fff_ffff])(
    'a fence file filled with %i marks every incarnation as dead, and changes the fence count',
    (word) => {
      const memory = createStatusTable()
      const status = new StatusTable(memory, createCounters())
      const life = status.startIncarnation(2)
      status.setState(2, 'up')
      status.setComplete(2, true)
      const fences = status.fences()
      new Int32Array(memory, memory.byteLength - fenceBytes, fenceBytes / 4).fill(word)
      expect([status.isAlive(2, life), status.isFenced(2, life), status.isComplete(2)]).toEqual([
        false,
        true,
        false,
      ])
      expect(status.state(2)).toBe('none')
      expect(status.fences()).not.toBe(fences)
      expect(status.runningNodes()).toEqual([])
    },
  )

  test('an unfenced incarnation is dead once the next one starts', () => {
    const status = table()
    const first = status.startIncarnation(1)
    status.startIncarnation(1)
    expect(status.isAlive(1, first)).toBe(false)
  })

  test('a late fence for an old incarnation neither affects the new one nor moves the fence back', () => {
    const status = table()
    const first = status.startIncarnation(1)
    const second = status.startIncarnation(1)
    status.fence(1, first)
    expect(status.isAlive(1, second)).toBe(true)
    status.fence(1, second)
    status.fence(1, first)
    expect(status.isAlive(1, second)).toBe(false)
  })

  test('after any sequence of starts and fences, only the last incarnation is alive, and only if unfenced', () => {
    const step = fc.oneof(fc.constant('begin' as const), fc.nat(8))
    fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
        const status = table()
        let last = 0
        let fenced = 0
        for (const next of steps) {
          if (next === 'begin') expect(status.startIncarnation(5)).toBe(++last)
          else {
            status.fence(5, next)
            fenced = Math.max(fenced, next)
          }
          for (let life = 0; life <= last + 1; life++) {
            expect(status.isAlive(5, life)).toBe(life === last && life > fenced)
          }
        }
      }),
    )
  })
})

describe('the state of a thread', () => {
  test.each<ThreadState>(['none', 'starting', 'up', 'slow', 'draining', 'dead', 'failed'])(
    'the state %s is visible through another view',
    (state) => {
      const memory = createStatusTable()
      const counters = createCounters()
      new StatusTable(memory, counters).setState(2, state)
      expect(new StatusTable(memory, counters).state(2)).toBe(state)
    },
  )

  test('a heartbeat has a time and a number', () => {
    const status = table()
    status.beat(4, 1_700_000_000_123)
    status.beat(4, 1_700_000_000_173)
    expect(status.lastBeat(4)).toBe(1_700_000_000_173)
    expect(status.counter(4, 'beats')).toBe(2)
  })

  test('completeness can be set and cleared', () => {
    const status = table()
    expect(status.isComplete(1)).toBe(false)
    status.setComplete(1, true)
    expect(status.isComplete(1)).toBe(true)
    status.setComplete(1, false)
    expect(status.isComplete(1)).toBe(false)
  })

  test('no field overlaps another field or the entry of another thread', () => {
    const names = [
      ...(['incarnation', 'ringEpoch', 'beat', 'beats', 'loopDelayMs', 'queued', 'turns'] as const),
      ...(['puts', 'gets', 'replications', 'commits', 'fsyncs', 'sequence'] as const),
      ...(['objects', 'bufferBytes', 'dirtyBytes', 'heapBytes'] as const),
    ]
    const status = table()
    for (let thread = 0; thread < threadsMax; thread++) {
      for (let life = 0; life <= thread; life++) status.startIncarnation(thread)
      status.fence(thread, thread)
      status.setState(thread, thread % 2 === 0 ? 'up' : 'slow')
      status.setComplete(thread, thread % 3 === 0)
      names.forEach((name, i) => {
        status.setCounter(thread, name, 2 ** 52 + thread * 100 + i)
      })
    }
    for (let thread = 0; thread < threadsMax; thread++) {
      expect(status.isAlive(thread, thread + 1)).toBe(true)
      expect(status.state(thread)).toBe(thread % 2 === 0 ? 'up' : 'slow')
      expect(status.isComplete(thread)).toBe(thread % 3 === 0)
      expect(names.map((name) => status.counter(thread, name))).toEqual(
        names.map((_, i) => 2 ** 52 + thread * 100 + i),
      )
    }
  })

  test('the reported sequence numbers are returned by thread', () => {
    const status = table()
    status.setCounter(2, 'sequence', 17)
    status.setCounter(limits.nodesMax, 'sequence', 2 ** 40)
    const sequences = status.sequences()
    expect(sequences[2]).toBe(17)
    expect(sequences[limits.nodesMax]).toBe(2 ** 40)
    expect(sequences.filter((sequence) => sequence !== undefined)).toHaveLength(2)
  })
})
