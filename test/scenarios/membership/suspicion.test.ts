// Links fail while the nodes are healthy. The supervisor sees nothing, and each node detects the peers that
// it cannot reach (Dynamo 4.8.3). Only that node routes around them. No node is restarted and no partition
// moves.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  hintsOf,
  keyLedBy,
  mustPut,
  nodeOf,
  preference,
  separate,
  settle,
  startLedWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

/** The state of `other` as `node` sees it (0: the client). It decides whether `node` uses a fallback. */
function stateSeen(world: World, node: NodeId, other: NodeId): string | undefined {
  const host = node === 0 ? world.dispatcher : nodeOf(world, node).dispatcher
  return host?.cluster.seen?.nodes.find((view) => view.node === other)?.state
}

describe('when a link between two nodes is cut', () => {
  it('the sender suspects its peer, routes around it, and trusts it again once the link is back', () => {
    const world = startLedWorld({ seed: 1, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, , fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    separate(world, first, second)
    // The failure is not detected yet: the write waits for the third node, and the second misses it.
    mustPut(world, key, 'v0', { w: 2, conflicts: 'last-write-wins' })
    world.pass(1_000)
    expect(stateSeen(world, first, second)).toBe('suspected')
    expect(stateSeen(world, 0, second)).toBe('up')
    for (const other of [3, 4, 5]) expect(stateSeen(world, other, second)).toBe('up')
    // From here on, the coordinator fills all three slots immediately.
    const begun = world.now()
    mustPut(world, key, 'v1', { w: 3, conflicts: 'last-write-wins' })
    expect(world.now() - begun).toBeLessThan(10)
    expect(hintsOf(world)).toEqual({ [`${fourth}->${second}`]: 1 })
    // The fourth node reaches the second, so it delivers its hint at once.
    world.pass(1_000)
    expect(valuesAtEach(world, key)).toEqual([['v1'], ['v1'], ['v1']])
    world.network.healAll()
    world.pass(3_000)
    expect(stateSeen(world, first, second)).toBe('up')
    expect([...world.nodes.values()].map(({ startCount }) => startCount)).toEqual([1, 1, 1, 1, 1])
  })

  it('a get that waits for a suspected replica responds as soon as that replica dies', () => {
    const world = startLedWorld({ seed: 1, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [first, second] = preference(world, key) as [NodeId, NodeId]
    separate(world, first, second)
    mustPut(world, key, 'v', { w: 2 })
    world.pass(1_000)
    expect(stateSeen(world, first, second)).toBe('suspected')
    const request = world.client.get(key, { r: 3, via: first, timeoutMs: 5_000 })
    world.pass(100)
    expect(request.response).toBeUndefined()
    world.kill(second)
    world.pass(500)
    expect(request.response).toMatchObject({ type: 'get-failed', code: 'unavailable' })
  })

  it('permanently in one direction, keys stay available and no node is restarted', () => {
    for (const [from, to] of [
      [1, 2],
      [2, 1],
    ] as const) {
      const world = startLedWorld({ seed: 2, nodes: 5 })
      world.network.cutLink(from, to)
      const keys = Array.from({ length: 60 }, (_, i) => `k${i}`)
      for (const key of keys) mustPut(world, key, 'a', { w: 2, conflicts: 'last-write-wins' })
      world.pass(2_000)
      const begun = world.now()
      for (const key of keys)
        mustPut(world, key, 'b', { w: 3, conflicts: 'last-write-wins', timeoutMs: 2_000 })
      for (const key of keys)
        expect(values(world, key, { r: 2, conflicts: 'last-write-wins' })).toEqual(['b'])
      // Only the first puts wait for the suspicion, so all of them take less than the timeout of one.
      expect(world.now() - begun).toBeLessThan(2_000)
      world.pass(60_000)
      const lives = [...world.nodes.values()].map(({ startCount, alive }) => ({ startCount, alive }))
      for (const life of lives) expect(life).toEqual({ startCount: 1, alive: true })
    }
  })
})

it('a client that cannot reach two of a key’s three nodes writes and reads through the others', () => {
  const world = startLedWorld({ seed: 3, nodes: 5 })
  const key = keyLedBy(world, 1)
  const [first, second] = preference(world, key) as [NodeId, NodeId]
  mustPut(world, key, 'before', { w: 3, conflicts: 'last-write-wins' })
  separate(world, 0, first)
  separate(world, 0, second)
  // The client detects the failure through its first request that gets no response.
  world.client.get(key, { r: 2 })
  world.pass(1_000)
  for (let i = 0; i < 10; i++) mustPut(world, key, `v${i}`, { w: 2, conflicts: 'last-write-wins' })
  expect(values(world, key, { r: 1, conflicts: 'last-write-wins' })).toEqual(['v9'])
  world.network.healAll()
  settle(world)
  expect(stateSeen(world, 0, first)).toBe('up')
  expect(valuesAtEach(world, key)).toEqual([['v9'], ['v9'], ['v9']])
})

it('no probe is sent while all nodes respond, or while the cluster is idle', () => {
  const world = startLedWorld({ seed: 4, nodes: 5 })
  for (let i = 0; i < 100; i++) mustPut(world, `k${i}`, 'v', { w: 3, dw: 3 })
  world.pass(600_000)
  expect(world.transcript.lines.filter((line) => line.includes('probe'))).toEqual([])
})
