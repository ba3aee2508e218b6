// A read of equal replicas causes no commit on any node (Riak's verify_no_writes_on_read).

import { describe, expect, it } from 'vitest'
import type { Done, Store } from '../../../dist/storage/store.js'
import { mustGet, mustPut, settle, startWorld, untilFlushed } from '../../lab/sim/helpers.js'

describe('a key that all replicas have', () => {
  it.each([1, 2, 3])('can be read 1,000 times with r = %i without a disk write', (r) => {
    let written = 0
    const counting = (_node: number, inner: Store): Store => ({
      commit(writes, level, done: Done) {
        written += writes.length
        inner.commit(writes, level, done)
      },
      read: (rows, done) => inner.read(rows, done),
      walk: (after, before, limit, done) => inner.walk(after, before, limit, done),
      deleteRange: (from, to, done) => inner.deleteRange(from, to, done),
      close: (done) => inner.close(done),
    })
    const world = startWorld({ seed: r, nodes: 5, antiEntropyEveryMs: 300, wrapStore: counting })
    for (let i = 0; i < 20; i++) mustPut(world, `k${i}`, 'value', { w: 3 })
    settle(world, 10_000)
    untilFlushed(world)
    const before = written
    expect(before).toBeGreaterThan(0)
    for (let i = 0; i < 1_000; i++) expect(mustGet(world, `k${i % 20}`, { r }).object).toBeDefined()
    world.pass(10_000)
    expect(written).toBe(before)
  })
})
