// Handoff (Dynamo 4.9) with n = 1, where no other replica can repair a loss. Everything that the old owner
// had on disk must be on the new owner's disk, and an old owner sends nothing to a node that it does not know
// yet.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import { type KeyStatsFetched, unknownKeys } from '../../../dist/core/protocol/count.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  ask,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'
import { ringAt } from '../../lab/sim/internals.js'
import { seeds } from '../../support/runs.js'

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`)

function filled(seed: number, wrapStore?: WorldOptions['wrapStore']): World {
  const world = startWorld({ seed, nodes: 3, n: 1, partitions: 8, ...(wrapStore && { wrapStore }) })
  for (const key of keys) mustPut(world, key, `of ${key}`, { w: 1, dw: 1, level: 'disk' })
  return world
}

/** Wraps a store in a plain object, so that its methods can be spread. */
function lent(store: Store): Store {
  return {
    commit: (writes, level, done) => store.commit(writes, level, done),
    deleteRange: (from, to, done) => store.deleteRange(from, to, done),
    read: (rows, done) => store.read(rows, done),
    walk: (after, before, limit, done) => store.walk(after, before, limit, done),
    close: (done) => store.close(done),
  }
}

/** Returns the owners of a ring in which `joiner` has all partitions of `leaver`. */
function inPlaceOf(world: World, leaver: NodeId, joiner: NodeId): Uint16Array {
  return Uint16Array.from(world.ring.owners, (owner) => (owner === leaver ? joiner : owner))
}

function hasMoved(world: World, partition: number): boolean {
  const { change } = world.ring
  return change === undefined || change.moved[partition] === 1
}

describe('a handoff with n = 1', () => {
  it.each(seeds(1, 5))('survives a power failure right after a partition has moved (%i)', (seed) => {
    const world = filled(seed)
    world.add(4)
    const key = keys.find((each) => preference(world, each)[0] === 1) as string
    const partition = partitionOfKey(world, key)
    world.change(inPlaceOf(world, 1, 4))
    world.runUntil(() => world.ring.change !== undefined)
    expect(world.runUntil(() => hasMoved(world, partition))).toBe(true)
    world.crashAndRestart('power', 0)
    world.start()
    world.runUntil(() => world.whole)
    expect(preference(world, key)[0]).toBe(4)
    expect(values(world, key, { r: 1 })).toEqual([`of ${key}`])
  })

  it.each(seeds(1, 5))('keeps the writes made during the transfer across a power failure (%i)', (seed) => {
    const world = filled(seed)
    world.add(4)
    const key = keys.find((each) => preference(world, each)[0] === 1) as string
    const partition = partitionOfKey(world, key)
    world.change(inPlaceOf(world, 1, 4))
    let step = 0
    let acknowledged = 0
    const next = () => {
      const request = world.client.put(key, `${++step}`, {
        w: 1,
        dw: 1,
        level: 'disk',
        conflicts: 'last-write-wins',
      })
      request.onResponse = (answer) => {
        if (answer.type === 'put-answered') acknowledged = step
        if (!hasMoved(world, partition)) next()
      }
    }
    world.runUntil(() => world.ring.change !== undefined)
    next()
    world.runUntil(() => hasMoved(world, partition))
    world.crashAndRestart('power', 0)
    world.start()
    world.runUntil(() => world.whole)
    const [value] = values(world, key, { r: 1, conflicts: 'last-write-wins' })
    expect(Number(value)).toBeGreaterThanOrEqual(acknowledged)
    expect(acknowledged).toBeGreaterThan(0)
  })

  it.each(seeds(1, 5))(
    'loses nothing when a node gets a partition back right after handing it off (%i)',
    (seed) => {
      // The node deletes the old rows and receives the new ones at the same time, and a slow disk delays the
      // listing of the old rows until the new ones are there.
      let slow: World | undefined
      const world = filled(seed, (node, store) => ({
        ...lent(store),
        walk(after, before, limit, done, backwards) {
          const walk = () => store.walk(after, before, limit, done, backwards)
          if (slow === undefined || node !== 1) walk()
          else slow.schedule(20, walk)
        },
      }))
      slow = world
      let step = 0
      const writeOn = () => {
        world.client.put(`other-${step++ % 50}`, 'x', { w: 1, conflicts: 'last-write-wins' })
        world.schedule(1, writeOn)
      }
      writeOn()
      for (const [from, to] of [
        [1, 2],
        [2, 1],
      ] as const) {
        world.pass(100)
        world.change(inPlaceOf(world, from, to))
        expect(world.runUntil(() => world.ring.change !== undefined)).toBe(true)
        expect(world.runUntil(() => world.ring.change === undefined, 60_000)).toBe(true)
      }
      world.pass(1_000)
      for (const key of keys) expect(values(world, key, { r: 1 })).toEqual([`of ${key}`])
    },
  )

  it.each(seeds(1, 5))('waits until the old owner knows the new node, and loses nothing (%i)', (seed) => {
    const world = filled(seed)
    world.network.clog(0, 1, 20_000)
    world.add(4)
    world.change(inPlaceOf(world, 1, 4))
    const key = keys.find((each) => preference(world, each)[0] === 1) as string
    world.runUntil(() => world.ring.change !== undefined)
    world.pass(10_000)
    expect(hasMoved(world, partitionOfKey(world, key))).toBe(false)
    expect(world.runUntil(() => world.ring.change === undefined, 120_000)).toBe(true)
    world.pass(60_000)
    for (const each of keys) expect(values(world, each, { r: 1 })).toEqual([`of ${each}`])
  })

  it.each(seeds(1, 5))('waits until the old owner knows of the change, and loses nothing (%i)', (seed) => {
    const world = filled(seed)
    world.add(4)
    world.network.clog(0, 1, 20_000)
    const key = keys.find((each) => preference(world, each)[0] === 1) as string
    const partition = partitionOfKey(world, key)
    world.change(inPlaceOf(world, 1, 4))
    world.runUntil(() => world.ring.change !== undefined)
    world.pass(10_000)
    expect(hasMoved(world, partition)).toBe(false)
    // Write through another node's gateway, which no replica redirects.
    mustPut(world, key, 'later', { w: 1, dw: 1, via: 2, conflicts: 'last-write-wins', timeoutMs: 60_000 })
    expect(world.runUntil(() => world.ring.change === undefined, 120_000)).toBe(true)
    world.pass(60_000)
    expect(values(world, key, { r: 1, conflicts: 'last-write-wins' })).toContain('later')
  })

  it('transfers more objects than fit in a page, and the old owner deletes them', () => {
    const world = startWorld({ seed: 9, nodes: 3, n: 1, partitions: 4, memoryBytes: 4 * 1024 * 1024 })
    const many = Array.from({ length: 3_000 }, (_, index) => `m${index}`)
    for (const key of many) world.client.put(key, key, { w: 1 })
    world.pass(1_000)
    const moved = many.filter((key) => preference(world, key)[0] === 1)
    expect(moved.length).toBeGreaterThan(600)
    world.add(4)
    world.change(inPlaceOf(world, 1, 4))
    world.runUntil(() => world.ring.change !== undefined)
    expect(world.runUntil(() => world.ring.change === undefined, 120_000)).toBe(true)
    world.pass(60_000)
    expect(nodeOf(world, 1).storage?.memory.objects).toBe(0)
    for (const key of moved) expect(values(world, key, { r: 1 })).toEqual([key])
  })
})

it('a node reports the key count of a partition as unknown after handing it off', () => {
  const world = filled(1)
  world.add(4)
  const key = keys.find((each) => preference(world, each)[0] === 1) as string
  const partition = partitionOfKey(world, key)
  const unknown = () => {
    const question = {
      type: 'fetch-accounts',
      prefix: internalKey(''),
      runs: [partition, partition + 1],
      n: 1,
    } as const
    const answer = ask(world, singleAddress('host', 1), { ...question, asOf: world.wall() })
    const { accounts } = answer as KeyStatsFetched
    const [told, count] = new Float64Array(Uint8Array.from(accounts).buffer)
    return told === partition && count === unknownKeys
  }
  expect(unknown()).toBe(false)
  world.change(inPlaceOf(world, 1, 4))
  world.runUntil(() => world.ring.change !== undefined)
  expect(world.runUntil(() => ringAt(world, 1)?.change?.moved[partition] === 1)).toBe(true)
  expect(unknown()).toBe(true)
})
