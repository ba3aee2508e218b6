// Tests "durable before acknowledged" and group commit, on a manually driven store. A response is released by
// the batch that logs its write, and by no earlier batch. A failed batch releases the failure response
// instead. journal-flush.test.ts covers flushes, barriers and shutdown.

import { describe, expect, it } from 'vitest'
import { key, type PendingCommit } from '../hand-driven.js'
import { bench, envelopeOf, loggedIn, metaOf, rowOf, rowsOf } from './journal-bench.js'

describe('a response that waits for its write', () => {
  it.each(['os', 'disk'] as const)(
    'is released by the commit of the batch that logs it at level %s, not before',
    (level) => {
      const { journal, store, released, write, marks } = bench()
      write('a', level)
      expect(released).toEqual([])
      journal.pump()
      expect(released).toEqual([])
      expect(store.commits).toHaveLength(1)
      const commit = store.nextCommit()
      expect(commit.level).toBe(level)
      expect(loggedIn(commit)).toEqual(['a=a'])
      expect(rowsOf(commit)).toEqual([])
      expect(metaOf(commit)).toMatchObject({ sequence: 11, clean: false, incarnation: 77, peers: [0, 3, 4] })
      expect(marks).toEqual([])
      commit.end()
      expect(marks).toEqual([11])
      expect(released).toEqual(['a'])
      expect(journal.syncedSequence).toBe(level === 'disk' ? 11 : 10)
    },
  )

  it('is replaced by a failure when the batch fails, as are all later responses', () => {
    const { journal, store, released, write, fatal, marks } = bench()
    write('a', 'disk')
    journal.pump()
    write('bb', 'os')
    store.nextCommit().end(new Error('EIO'))
    expect(released).toEqual(['a failed', 'bb failed'])
    expect(fatal.map(({ message }) => message)).toEqual(['EIO'])
    expect(marks).toEqual([])
    expect(journal.failed?.message).toBe('EIO')
    // From now on no write is acknowledged.
    write('ccc', 'os')
    journal.pump()
    expect(released.at(-1)).toBe('ccc failed')
    expect(store.commits).toHaveLength(0)
  })

  it('waits for the batch after the one in flight if it confirms an existing replica', () => {
    const { journal, store, released, write, buffer } = bench()
    buffer('a')
    write('bb', 'os')
    journal.pump()
    journal.persist('disk')
    journal.gate('disk', { ...envelopeOf() }, envelopeOf())
    store.nextCommit().end()
    expect(released).toEqual(['bb'])
    const next = store.nextCommit()
    expect(next.level).toBe('disk')
    next.end()
    expect(released).toEqual(['bb', '?'])
  })

  it('is needed for a commit: with no response waiting and nothing to log, nothing is due', () => {
    const { journal } = bench()
    journal.persist('os')
    expect(journal.nextDue()).toBeUndefined()
  })
})

describe('group commit', () => {
  it('keeps one batch in flight, and commits later writes together at the highest level that any needs', () => {
    const { journal, store, released, write } = bench()
    write('a', 'os')
    journal.pump()
    write('bb', 'os')
    write('ccc', 'disk')
    write('dddd', 'os')
    journal.pump()
    expect(store.commits).toHaveLength(1)
    const first = store.nextCommit()
    expect(loggedIn(first)).toEqual(['a=a'])
    first.end()
    expect(released).toEqual(['a'])
    const second = store.nextCommit()
    expect(second.level).toBe('disk')
    expect(loggedIn(second)).toEqual(['bb=bb', 'ccc=ccc', 'dddd=dddd'])
    expect(metaOf(second).sequence).toBe(metaOf(first).sequence + 1)
    second.end()
    expect(released).toEqual(['a', 'bb', 'ccc', 'dddd'])
    expect(journal.counters.commits).toBe(2)
    expect(journal.counters.syncs).toBe(1)
    expect(journal.idle).toBe(true)
  })

  /** Returns a journal that has just committed a batch, so that further writes are worth waiting for. */
  function afterBatch() {
    const driven = bench()
    driven.write('earlier', 'os')
    driven.journal.pump()
    driven.store.nextCommit().end()
    return driven
  }

  it('logs writes at level memory with the next batch', () => {
    const { journal, store, write, buffer } = afterBatch()
    buffer('a')
    journal.pump()
    expect(store.commits).toHaveLength(0)
    write('bb', 'os')
    journal.pump()
    expect(loggedIn(store.nextCommit())).toEqual(['a=a', 'bb=bb'])
  })

  it('logs a write that no client waits for at the next due time of the journal', () => {
    const { journal, store, clock, memory } = afterBatch()
    memory.put(key('a'), 1, Buffer.from('a'), 'unflushed')
    journal.write(key('a'), 1, Buffer.from('a'), 'os')
    journal.pump()
    expect(store.commits).toHaveLength(0)
    clock.now = journal.nextDue() as number
    journal.pump()
    expect(loggedIn(store.nextCommit())).toEqual(['a=a'])
  })

  it('logs an isolated write at once, instead of waking up for it later', () => {
    const { journal, store, clock, buffer } = afterBatch()
    clock.now += 11
    buffer('a')
    journal.pump()
    expect(loggedIn(store.nextCommit())).toEqual(['a=a'])
  })

  it('writes a large object to its row with a marker in the log, and logs it again once it is small', () => {
    const { journal, store, write, settle } = bench()
    const large = 'x'.repeat(20_000)
    write('a', 'os', 'small')
    write('a', 'os', large)
    journal.pump()
    const [first] = settle()
    expect(rowsOf(first as PendingCommit)).toEqual([rowOf('a')])
    expect(loggedIn(first as PendingCommit).slice(0, 2)).toEqual(['a=small', 'a'])
    expect(Buffer.from(store.rows.get(rowOf('a')) as Uint8Array).toString()).toBe(large)
    write('a', 'os', 'small again')
    journal.pump()
    const [second] = settle()
    expect(rowsOf(second as PendingCommit)).toEqual([])
    expect(loggedIn(second as PendingCommit)).toEqual(['a=small again'])
  })

  it('logs a deletion and deletes the row in the same batch', () => {
    const { journal, write, remove, settle } = bench()
    write('a', 'os')
    journal.pump()
    settle()
    remove('a')
    write('bb', 'os')
    journal.pump()
    const [commit] = settle()
    expect(loggedIn(commit as PendingCommit)).toEqual(['a', 'bb=bb'])
    expect(commit?.writes).toContainEqual({ row: rowOf('a'), value: undefined })
  })
})
