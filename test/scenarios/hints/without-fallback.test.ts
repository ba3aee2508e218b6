// A primary is up but unresponsive (slow or suspected), and there is no fallback for it. The coordinator then
// stores the hint next to its own replica (docs/internals/hints.md). That hint does not count toward the
// quorum, but the primary gets the write as soon as it is back.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import {
  hintsOf,
  keyLedBy,
  mustPut,
  preference,
  separate,
  settle,
  startWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

describe('a suspected primary without a fallback', () => {
  it('gets the writes that were acknowledged while it was isolated, in the default cluster of three nodes', () => {
    const world = startWorld({ seed: 1, nodes: 3 })
    const key = keyLedBy(world, 1)
    mustPut(world, key, 'v0', { w: 3, conflicts: 'last-write-wins' })
    for (const other of [0, 2, 3]) separate(world, 1, other)
    // Send requests until all nodes detect the failure.
    for (let i = 0; i < 20; i++) world.client.get(`x${i}`, { r: 3 })
    for (const via of [2, 3]) for (let i = 0; i < 20; i++) world.client.get(`x${i}`, { r: 3, via })
    world.pass(2_000)
    const seen = [2, 3].map(
      (node) => world.nodes.get(node)?.dispatcher?.cluster.seen?.nodes.find((v) => v.node === 1)?.state,
    )
    expect(seen).toEqual(['suspected', 'suspected'])
    for (let i = 1; i <= 5; i++) mustPut(world, key, `v${i}`, { w: 2, dw: 1, conflicts: 'last-write-wins' })
    world.pass(10_000)
    world.network.healAll()
    settle(world, 60_000)
    expect(hintsOf(world)).toEqual({})
    expect(valuesAtEach(world, key)).toEqual([['v5'], ['v5'], ['v5']])
  })

  it('gets the writes from the other side of a network partition once it heals, with five nodes', () => {
    const world = startWorld({ seed: 2, nodes: 5 })
    for (const a of [1, 2]) for (const b of [3, 4, 5]) separate(world, a, b)
    for (const via of [1, 2, 3, 4, 5]) for (let i = 0; i < 20; i++) world.client.get(`x${i}`, { r: 3, via })
    world.pass(6_000)
    const keys = Array.from({ length: 40 }, (_, i) => `k${i}`)
    for (const key of keys) mustPut(world, key, key, { w: 2, dw: 1, via: 1, conflicts: 'last-write-wins' })
    world.pass(10_000)
    world.network.healAll()
    settle(world, 60_000)
    const lacking = keys.filter((key) => valuesAtEach(world, key).some((values) => values[0] !== key))
    expect(lacking).toEqual([])
  })

  it('gets a put although it is slow for longer than the timeout and is then killed, with three nodes', () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [, , third] = preference(world, key) as [NodeId, NodeId, NodeId]
    // Block its event loop, so that it takes no more turns.
    world.threads.awake.add(third)
    world.pass(300)
    world.notifySupervisor({ type: 'node-slow', node: third, silentMs: 300 })
    world.pass(5)
    mustPut(world, key, 'v', { w: 2, dw: 2, timeoutMs: 1_000 })
    world.pass(5_000)
    world.kill(third)
    world.threads.awake.delete(third)
    world.pass(5_000)
    settle(world, 60_000)
    expect(valuesAtEach(world, key)).toEqual([['v'], ['v'], ['v']])
  })

  it('gets a put whose timeout is shorter than failure detection, although it is then killed, with five nodes', () => {
    const world = startWorld({ seed: 4, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [, , third] = preference(world, key) as [NodeId, NodeId, NodeId]
    world.threads.awake.add(third)
    mustPut(world, key, 'v', { w: 2, dw: 2, timeoutMs: 150 })
    world.pass(300)
    world.notifySupervisor({ type: 'node-slow', node: third, silentMs: 300 })
    world.pass(1_000)
    world.kill(third)
    world.threads.awake.delete(third)
    world.pass(5_000)
    settle(world, 60_000)
    expect(valuesAtEach(world, key)).toEqual([['v'], ['v'], ['v']])
  })
})
