// A restarted node must not inherit two things from its previous incarnation: responses to the old requests,
// and a false belief that its data is complete.

import { describe, expect, it } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import type { NodeId } from '../../../dist/base/units.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  copyAt,
  get,
  keyLedBy,
  mustGet,
  mustPut,
  nodeOf,
  preference,
  put,
  separate,
  startWorld,
} from '../../lab/sim/helpers.js'

const latest = { conflicts: 'last-write-wins' } as const

/** Kills the node's thread and waits for its next incarnation. */
function reborn(world: World, node: NodeId): void {
  const { startCount } = nodeOf(world, node)
  world.kill(node)
  world.runUntil(
    () => nodeOf(world, node).startCount > startCount && nodeOf(world, node).dispatcher !== undefined,
  )
  world.pass(5)
}

describe('a restarted node', () => {
  it('ignores responses to the requests of its previous incarnation', () => {
    let slowNode = 0
    let world!: World
    world = startWorld({
      seed: 3,
      nodes: 3,
      partitions: 1,
      rarely: (branch) => branch === 'put-coordinated',
      wrapStore: (node, store): Store => ({
        ...store,
        read: (rows, done) => store.read(rows, done),
        walk: (after, before, limit, done) => store.walk(after, before, limit, done),
        deleteRange: (from, to, done) => store.deleteRange(from, to, done),
        close: (done) => store.close(done),
        commit: (writes, level, done) =>
          store.commit(writes, level, (error) =>
            node === slowNode ? world.schedule(300, () => done(error)) : done(error),
          ),
      }),
    })
    const [leader, slow, third] = preference(world, 'a') as [NodeId, NodeId, NodeId]
    mustPut(world, 'a', '1', { ...latest, coordinator: leader, w: 3 })
    world.pass(1_000)
    slowNode = slow
    world.client.put('a', '2', { ...latest, coordinator: leader, w: 3, dw: 3 })
    world.pass(5)
    reborn(world, leader)
    // From here on, the puts that it coordinates reach no other node, so no other replica can have them.
    separate(world, leader, third)
    world.network.cutLink(leader, slow)
    const asked = ['x', 'y', 'z'].map((value) =>
      world.client.put('b', value, { ...latest, coordinator: leader, w: 2, dw: 2, timeoutMs: 2_000 }),
    )
    world.runUntil(() => asked.every(({ response }) => response !== undefined))
    expect(copyAt(world, slow, 'b')).toBeUndefined()
    expect(asked.map(({ response }) => response?.type)).toEqual(['put-failed', 'put-failed', 'put-failed'])
  })

  it('remembers that it had lost a version, and does not count toward r until it has caught up', () => {
    const world = startWorld({ seed: 4, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    world.network.cutLink(first, third)
    mustPut(world, key, 'FIRST-VALUE', { w: 2, coordinator: first })
    world.pass(200)
    world.network.healAll()
    // Corrupt the second node's object, and overwrite it with a write whose context does not cover it.
    const bytes = Buffer.from(nodeOf(world, second).memory as SharedArrayBuffer)
    for (let at = bytes.indexOf('FIRST-VALUE'); at >= 0; at = bytes.indexOf('FIRST-VALUE', at + 1)) {
      bytes[at] = (bytes[at] as number) ^ 1
    }
    world.network.cutLink(third, first)
    separate(world, first, second)
    mustPut(world, key, 'second', { w: 2, coordinator: third })
    reborn(world, second)
    world.network.cutLink(first, 0)
    expect(get(world, key, { r: 2, timeoutMs: 1_000 })).toMatchObject({ type: 'get-failed' })
    world.network.healAll()
    const isWhole = () => nodeOf(world, second).dispatcher?.catchingUp === false
    expect(world.runUntil(isWhole, 60_000)).toBe(true)
    expect(copyAt(world, second, key)?.siblings).toHaveLength(2)
  })

  it('is incomplete after a wipe, even if the first incarnation after the wipe died while starting', () => {
    const world = startWorld({ seed: 5, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    mustPut(world, key, 'there', { w: 3 })
    for (const node of [first, second]) {
      const each = nodeOf(world, node)
      const { startCount } = each
      world.kill(node)
      each.wipe()
      // Kill the empty incarnation while it is starting.
      expect(world.runUntil(() => each.startCount > startCount && each.memory !== undefined)).toBe(true)
      expect(each.dispatcher).toBeUndefined()
      world.kill(node)
      expect(world.runUntil(() => each.dispatcher !== undefined)).toBe(true)
      expect(each.dispatcher?.catchingUp).toBe(true)
    }
    world.network.cutLink(third, 0)
    expect(get(world, key, { r: 2, timeoutMs: 20 })).toMatchObject({ type: 'get-failed' })
    expect(put(world, key, 'again', { w: 2 })).toMatchObject({ type: 'put-answered' })
  })

  it('does not wait for a permanently failed peer if only the last few seconds may be missing', () => {
    const world = startWorld({ seed: 6, nodes: 3 })
    for (let i = 0; i < 50; i++) mustPut(world, `k${i}`, 'there', { w: 3, dw: 1 })
    // Wait for a flush, so that only new writes can be missing.
    world.pass(30_000)
    world.crashAndRestart('process', 1)
    const third = nodeOf(world, 3)
    const isAlive = () => third.dispatcher !== undefined
    for (let i = 0; i <= limits.restartsMax; i++) {
      expect(world.runUntil(isAlive)).toBe(true)
      world.kill(3)
    }
    world.pass(10_000)
    expect(isAlive()).toBe(false)
    expect(mustGet(world, 'k7', { r: 2 }).object?.siblings).toHaveLength(1)
    expect([1, 2].map((node) => nodeOf(world, node).dispatcher?.catchingUp)).toEqual([false, false])
  })
})
