// Last-write-wins after a restart. New writes get later timestamps than all stored ones, even if the wall
// clock has moved backwards in between. All writes in these tests are sequential.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { SimWrite } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  copyAt,
  keyLedBy,
  mustPut,
  nodeOf,
  preference,
  separate,
  settle,
  startLedWorld,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'

const latest = { conflicts: 'last-write-wins' } as const

it('a write by a restarted coordinator does not hide a later write through another coordinator', () => {
  const world = startWorld({ seed: 1, nodes: 3 })
  const key = keyLedBy(world, 1)
  const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
  mustPut(world, key, 'v0', { ...latest, w: 3 })
  world.kill(first)
  world.pass(1_000)
  // The first node loses its link to the second, and then to all others.
  separate(world, first, second)
  mustPut(world, key, 'v1', { ...latest, w: 2, coordinator: first })
  for (const other of [0, third]) separate(world, first, other)
  for (let i = 0; i < 20; i++) world.client.get(`x${i}`, { r: 3 })
  world.pass(10_000)
  // Ten seconds later, a write through the second node is acknowledged by it and the third.
  mustPut(world, key, 'v2', { ...latest, w: 2, dw: 1 })
  expect(values(world, key, { ...latest, r: 2 })).toEqual(['v2'])
})

it('a write by restarted primaries does not hide a later delete through fallbacks', () => {
  const world = startWorld({ seed: 2, nodes: 5 })
  const key = keyLedBy(world, 1)
  const owners = preference(world, key).slice(0, 3)
  mustPut(world, key, 'v0', { ...latest, w: 3 })
  for (const node of owners) world.kill(node)
  world.pass(1_000)
  mustPut(world, key, 'v1', { ...latest, w: 3 })
  world.pass(5_000)
  for (const number of owners) {
    const node = nodeOf(world, number)
    const exited = node.exitNotice('away', { failure: false })
    node.die()
    world.notifySupervisor(exited)
  }
  world.pass(1_000)
  mustPut(world, key, '', { ...latest, w: 2, change: 'delete' })
  world.pass(1_000)
  world.start()
  settle(world, 10_000)
  expect(values(world, key, { ...latest, r: 3 })).toEqual([])
})

it('a wall clock that is temporarily 200 years ahead loses no write, then or later', () => {
  const world = startWorld({ seed: 3, nodes: 3 })
  const centuries = 200 * 365 * 24 * 3_600_000
  for (const offset of [0, centuries, -centuries]) {
    world.wallOffset += offset
    for (const value of ['a', 'b']) {
      mustPut(world, 'k', `${value} ${offset}`, { ...latest, w: 3 })
      world.pass(1_000)
      expect(values(world, 'k', { ...latest, r: 3 })).toEqual([`${value} ${offset}`])
      world.crashAndRestart('process', 1)
      world.start()
    }
  }
})

describe('new timestamps stay ahead of stored ones when the wall clock moves back an hour', () => {
  const hour = 3_600_000

  /** Returns the greatest timestamp of a key on any node. */
  const stampOf = (world: World, key: string) =>
    Math.max(
      ...[1, 2, 3].flatMap((node) => copyAt(world, node, key)?.siblings.map(({ stamp }) => stamp) ?? []),
    )

  /** Sends `count` puts, and runs until all are acknowledged. */
  const putMany = (world: World, key: string, count: number, options: SimWrite) => {
    const requests = Array.from({ length: count }, (_, i) => world.client.put(key, `v${i}`, options))
    expect(world.runUntil(() => requests.every(({ response }) => response?.type === 'put-answered'))).toBe(
      true,
    )
    world.pass(1_000)
  }

  it.each([
    ['direct puts', startWorld, 1],
    ['coordinated puts', startLedWorld, 1],
    ['direct puts with dw 0', startWorld, 0],
  ] as const)('while the store is open (%s)', (_who, start, dw) => {
    const how = { ...latest, w: 3, dw }
    const world = start({ seed: 7, nodes: 3 })
    mustPut(world, 'a', 'v', how)
    world.wallOffset -= hour
    // Issue enough timestamps to pass the latest time that the clock has shown.
    putMany(world, 'a', 3_000, how)
    const stored = stampOf(world, 'a')
    world.crashAndRestart('process', 1)
    world.start()
    mustPut(world, 'b', 'after', how)
    expect(stampOf(world, 'b')).toBeGreaterThan(stored)
  })

  it('after a gateway has timestamped a put, but before its batch is stored', () => {
    const world = startWorld({ seed: 8, nodes: 3 })
    mustPut(world, 'a', 'v', { ...latest, w: 3 })
    const before = stampOf(world, 'a')
    world.wallOffset += hour
    const request = world.client.put('a', 'ahead', { ...latest, w: 3 })
    expect(world.runUntil(() => world.dispatcher.gateway.lastStamp > before)).toBe(true)
    world.wallOffset -= hour
    expect(world.runUntil(() => request.response !== undefined)).toBe(true)
    world.pass(1_000)
    const stored = stampOf(world, 'a')
    world.crashAndRestart('process', 1)
    world.start()
    mustPut(world, 'b', 'after', { ...latest, w: 3 })
    expect(stampOf(world, 'b')).toBeGreaterThan(stored)
  })

  it('and the coordinator has lost its store, so its write still wins on the other replicas', () => {
    const world = startWorld({ seed: 9, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    mustPut(world, key, 'v', { ...latest, w: 3 })
    world.wallOffset -= hour
    putMany(world, key, 3_000, { ...latest, w: 3 })
    nodeOf(world, first).wipe()
    world.crashAndRestart('process', 1)
    for (const other of [second, third]) separate(world, first, other)
    world.start()
    mustPut(world, key, 'last', { ...latest, w: 1, coordinator: first })
    world.network.healAll()
    settle(world, 10_000)
    expect(values(world, key, { ...latest, r: 3 })).toEqual(['last'])
  })
})
