// A flush writes the row of each object once, and then deletes older log records. A barrier waits for the
// rows. Only the last batch of a graceful shutdown is marked clean, and it leaves no log behind.

import { describe, expect, it } from 'vitest'
import { type Meta, metaRow } from '../../../dist/storage/meta.js'
import type { PendingCommit } from '../hand-driven.js'
import { bench, logOf, metaOf, rowOf, rowsOf } from './journal-bench.js'

describe('a flush', () => {
  it('starts when the journal is due, and writes one row for a key that was written twice', () => {
    const { journal, store, memory, buffer, write, settle, goOn } = bench()
    write('a', 'os')
    buffer('bb')
    journal.pump()
    settle()
    write('a', 'os', 'newer')
    journal.pump()
    settle()
    expect(memory.unflushedObjects).toBe(2)
    expect(logOf(store.rows)).toHaveLength(2)
    const rows: string[] = []
    while (memory.unflushedObjects > 0) {
      goOn()
      for (const commit of settle()) rows.push(...rowsOf(commit))
    }
    expect(rows.sort()).toEqual([rowOf('a'), rowOf('bb')].sort())
    expect(Buffer.from(store.rows.get(rowOf('a')) as Uint8Array).toString()).toBe('newer')
    // Every logged write now has a row.
    expect(logOf(store.rows)).toEqual([])
  })

  it('leaves an object unflushed, with its log, when it is overwritten while its row is written', () => {
    const { journal, store, memory, write, settle, goOn } = bench()
    write('a', 'os')
    journal.pump()
    settle()
    while (store.commits.every((commit) => rowsOf(commit).length === 0)) {
      settle()
      goOn()
    }
    write('a', 'os', 'newer')
    settle()
    expect(memory.unflushedObjects).toBe(1)
    expect(Buffer.from(store.rows.get(rowOf('a')) as Uint8Array).toString()).toBe('a')
    expect(logOf(store.rows)).toHaveLength(1)
    while (memory.unflushedObjects > 0) {
      goOn()
      settle()
    }
    expect(Buffer.from(store.rows.get(rowOf('a')) as Uint8Array).toString()).toBe('newer')
    expect(logOf(store.rows)).toEqual([])
  })

  it('is fatal to the incarnation, and keeps the log, if the old log cannot be deleted', () => {
    const { journal, store, memory, fatal, write, goOn } = bench()
    write('a', 'os')
    journal.pump()
    while (memory.unflushedObjects > 0) {
      store.commits.shift()?.end()
      goOn()
    }
    store.deletions[0]?.end(new Error('EIO'))
    expect(fatal.map(({ message }) => message)).toEqual(['EIO'])
    expect(logOf(store.rows)).not.toEqual([])
  })

  it('is accompanied by an fsync of unsynced log records, even without further writes', () => {
    const { journal, write, clock, settle, memory } = bench()
    write('a', 'os')
    journal.pump()
    settle()
    const levels: string[] = []
    for (let i = 0; i < 20; i++) {
      const due = journal.nextDue()
      if (due === undefined) break
      clock.now = Math.max(clock.now, due)
      journal.pump()
      for (const commit of settle()) levels.push(commit.level)
    }
    expect(levels).toContain('disk')
    expect(memory.unflushedObjects).toBe(0)
    // Afterwards nothing is due: an idle node does not write.
    expect(journal.nextDue()).toBeUndefined()
    expect(levels.length).toBeLessThan(5)
  })
})

describe('a barrier', () => {
  it('calls back when all earlier writes have their rows', () => {
    const { journal, store, buffer, clock } = bench()
    const order: string[] = []
    clock.now += 10
    buffer('a')
    journal.barrier(clock.now, () => order.push('barrier'), true)
    expect(order).toEqual([])
    journal.pump()
    const commit = store.nextCommit()
    expect(rowsOf(commit)).toEqual([rowOf('a')])
    expect(order).toEqual([])
    commit.end()
    expect(order).toEqual(['barrier'])
  })

  it('calls back at once if all rows exist, and waits for the next flush if one is in progress', () => {
    const { journal, store, buffer, clock } = bench()
    const order: string[] = []
    journal.barrier(clock.now - 1, () => order.push('old'), true)
    expect(order).toEqual(['old'])
    clock.now += 10
    buffer('a')
    journal.barrier(clock.now, () => order.push('first'), true)
    journal.pump()
    clock.now += 10
    buffer('bb')
    journal.barrier(clock.now, () => order.push('second'), true)
    store.nextCommit().end()
    expect(order).toEqual(['old', 'first'])
    journal.pump()
    const next = store.nextCommit()
    expect(rowsOf(next)).toEqual([rowOf('bb')])
    next.end()
    expect(order).toEqual(['old', 'first', 'second'])
  })

  it('for all objects calls back only after they are fsynced', () => {
    const { journal, store, buffer, clock } = bench()
    const order: string[] = []
    clock.now += 10
    buffer('a')
    journal.flushAll(() => order.push('all'))
    journal.pump()
    const rows = store.nextCommit()
    expect([rowsOf(rows), rows.level]).toEqual([[rowOf('a')], 'os'])
    rows.end()
    expect(order).toEqual([])
    const sync = store.nextCommit()
    expect(sync.level).toBe('disk')
    sync.end()
    expect(order).toEqual(['all'])
    // Nothing was written since the last barrier.
    journal.flushAll(() => order.push('again'))
    journal.pump()
    expect(order).toEqual(['all', 'again'])
  })

  it('does not call back during a batch that logs an older write', () => {
    const { journal, store, write, clock, settle } = bench()
    let passed = false
    write('a', 'os')
    journal.pump()
    clock.now += 10
    const pass = () => {
      passed = true
    }
    journal.barrier(clock.now, pass, true)
    journal.pump()
    store.nextCommit().end()
    expect(passed).toBe(false)
    settle()
    expect(passed).toBe(true)
  })
})

describe('a drain', () => {
  it('flushes all objects, deletes the log, and marks only the final fsynced batch as clean', () => {
    const { journal, store, memory, released, write, buffer, marks } = bench()
    buffer('buffered')
    write('a', 'os')
    let ended: Error | undefined | 'no' = 'no'
    journal.drain((error) => {
      ended = error
    })
    const seen: Meta[] = []
    let last: PendingCommit | undefined
    while (store.commits.length > 0) {
      expect(ended).toBe('no')
      // Complete the calls in the order they were made: the log is deleted before the last batch.
      store.deletions.shift()?.end()
      last = store.nextCommit()
      if (metaOf(last).clean) expect(logOf(store.rows)).toEqual([])
      seen.push(metaOf(last))
      last.end()
    }
    expect(ended).toBeUndefined()
    expect(memory.unflushedObjects).toBe(0)
    expect(store.rows.has(rowOf('buffered'))).toBe(true)
    expect(released).toEqual(['a'])
    expect(last?.level).toBe('disk')
    expect(last === undefined ? [] : rowsOf(last)).toEqual([])
    expect(seen.at(-1)?.clean).toBe(true)
    expect(logOf(store.rows)).toEqual([])
    expect(marks.at(-1)).toBe(seen.at(-1)?.sequence)
  })

  it('during a flush does not wait until the next flush is due', () => {
    const { journal, store, memory, write, buffer, clock, settle, goOn } = bench()
    buffer('a')
    while (!store.commits.some((commit) => rowsOf(commit).length > 0)) {
      settle()
      goOn()
    }
    clock.now += 1
    expect(rowsOf(store.commits[0] as PendingCommit)).toEqual([rowOf('a')])
    write('bb', 'os')
    let ended = false
    journal.drain(() => {
      ended = true
    })
    settle()
    expect(ended).toBe(true)
    expect(memory.unflushedObjects).toBe(0)
    expect(store.rows.has(rowOf('bb'))).toBe(true)
    expect(logOf(store.rows)).toEqual([])
  })

  it('during a flush that skips its objects continues by itself', () => {
    const { journal, memory, buffer, clock, settle, goOn } = bench()
    for (let i = 0; i < 600; i++) buffer(`k${i}`)
    journal.pump()
    settle()
    // Every object was written since the last flush, and there are more than fit into one batch.
    clock.now += 10_000
    journal.pump()
    expect(memory.unflushedObjects).toBe(600)
    let isEnded = false
    journal.drain(() => {
      isEnded = true
    })
    for (let i = 0; i < 20 && !isEnded; i++) {
      settle()
      goOn()
    }
    expect(isEnded).toBe(true)
    expect(memory.unflushedObjects).toBe(0)
  })

  it('waits for the batch in flight', () => {
    const { journal, store, write, settle } = bench()
    write('a', 'os')
    journal.pump()
    let ended = false
    journal.drain(() => {
      ended = true
    })
    const first = store.nextCommit()
    expect(metaOf(first).clean).toBe(false)
    first.end()
    expect(ended).toBe(false)
    settle()
    expect(ended).toBe(true)
  })

  it('that fails reports the error, and does not mark the store as clean', () => {
    const { journal, store, buffer, fatal } = bench()
    buffer('a')
    let ended: Error | undefined
    journal.drain((error) => {
      ended = error
    })
    store.nextCommit().end(new Error('ENOSPC'))
    expect(ended?.message).toBe('ENOSPC')
    expect(store.commits).toHaveLength(0)
    expect(store.rows.has(metaRow)).toBe(false)
    expect(fatal).toEqual([])
    journal.drain((error) => {
      ended = error === undefined ? undefined : new Error('again')
    })
    expect(ended?.message).toBe('again')
  })

  it('fails if the log cannot be deleted', () => {
    const { journal, store, write } = bench()
    write('a', 'os')
    const heard: (Error | undefined)[] = []
    journal.drain((error) => void heard.push(error))
    while (store.deletions.length === 0) store.nextCommit().end()
    store.deletions.shift()?.end(new Error('EIO'))
    while (store.commits.length > 0) store.nextCommit().end()
    expect(heard.map((error) => error?.message)).toEqual(['EIO'])
  })
})
