// An actor's clock entry covers all its events up to that counter. A coordinator that loses an object without
// restarting no longer holds all its own events, so it continues under a new actor ID.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { createFaultyStore } from '../../../dist/storage/faulty-store.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  copyAt,
  fetchFrom,
  keyLedBy,
  mustGet,
  mustPut,
  partitionOfKey,
  preference,
  separate,
  startWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { memoryAt } from '../../lab/sim/internals.js'

describe('a coordinator that lost its replica of a key without a restart', () => {
  it('through a failed disk read loses no acknowledged write with its next blind write', () => {
    let plan: Store | undefined
    let isRotten = false
    let world!: World
    let row = ''
    world = startWorld({
      seed: 3,
      nodes: 3,
      wrapStore: (node, store) => {
        if (node !== 1) return store
        const rotten = createFaultyStore(store, [{ type: 'unreadable', rows: 'o', chance: 1 }], {
          random: () => 0,
          after: (delay, task) => world.schedule(delay, task),
        })
        plan = {
          ...store,
          commit: (writes, level, done) => store.commit(writes, level, done),
          read: (rows, done) =>
            isRotten && rows.includes(row) ? rotten.read(rows, done) : store.read(rows, done),
          walk: (after, before, limit, done) => store.walk(after, before, limit, done),
          deleteRange: (from, to, done) => store.deleteRange(from, to, done),
          close: (done) => store.close(done),
        }
        return plan
      },
    })
    const key = keyLedBy(world, 1)
    row = objectRow(partitionOfKey(world, key), internalKey(key))
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    // The first node does not restart in this test. It coordinates 'a', which the third node misses.
    separate(world, first, third)
    mustPut(world, key, 'a', { w: 2, dw: 2, coordinator: first })
    world.pass(10_000)
    world.network.healAll()
    world.pass(10_000)
    // Fill its memory with other objects, so that the key is only on disk.
    const memory = memoryAt(world, first)
    let i = 0
    while (memory.hasAllRows) {
      for (let batch = 0; batch < 20; batch++) world.client.put(`fill ${i++}`, 'x'.repeat(4_000), { w: 1 })
      world.pass(50)
    }
    for (let more = 0; more < 600; more++) {
      world.client.put(`fill ${i++}`, 'x'.repeat(4_000), { w: 1 })
      if (more % 20 === 0) world.pass(50)
    }
    world.pass(5_000)
    // Make one read hit a bad block.
    isRotten = true
    // A write that the third node coordinates replaces the unreadable object.
    mustPut(world, key, 'b', { w: 3, coordinator: third })
    isRotten = false
    expect(valuesAtEach(world, key)[0]).toContain('b')
    // The clock of 'b' does not cover 'a', so a repair would bring 'a' back. The first node coordinates a
    // blind write before that happens.
    mustPut(world, key, 'c', { w: 3, coordinator: first })
    const { object } = mustGet(world, key, { r: 3 })
    const texts = object?.siblings.map(({ value }) => `${Buffer.from(value)}`).sort()
    expect(texts).toEqual(['a', 'b', 'c'])
    expect(copyAt(world, second, key)).toBeDefined()
  })

  it('through eviction replaces nothing at the other replicas with its next blind write', () => {
    const world = startWorld({ seed: 4, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    mustPut(world, key, 'a', { w: 3, level: 'memory', coordinator: first })
    // Fill the first node's buffer with keys that the second node does not store.
    let i = 0
    for (let filled = 0; filled < 2_000; i++) {
      const other = `fill ${i}`
      const owners = preference(world, other).slice(0, 3)
      if (!owners.includes(first) || owners.includes(second)) continue
      filled++
      world.client.put(other, 'x'.repeat(4_000), { w: 3, level: 'memory' })
      if (filled % 20 === 0) world.pass(20)
    }
    world.pass(5_000)
    expect(fetchFrom(world, first, key)).toMatchObject({ type: 'fetched', object: undefined })
    expect(valuesAtEach(world, key)[1]).toEqual(['a'])
    mustPut(world, key, 'b', { w: 3, level: 'memory', coordinator: first })
    // A blind write becomes a sibling of the versions that it does not cover.
    expect(valuesAtEach(world, key)[1]).toEqual(['a', 'b'])
    expect(third).toBeDefined()
  })
})
