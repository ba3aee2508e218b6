// The dw writers are the replicas that the coordinator asks to make a write durable. It chooses them once, in
// ring order. If one of them does not respond, no other replica takes over its role, except a new fallback.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import {
  diskAt,
  keyLedBy,
  preference,
  put,
  sendAway,
  separate,
  startWorld,
  untilFlushed,
} from '../../lab/sim/helpers.js'

describe('a put with dw 2', () => {
  it('succeeds on three nodes while one is slow', () => {
    const world = startWorld({ seed: 1, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [, second] = preference(world, key) as [NodeId, NodeId, NodeId]
    world.threads.awake.add(second)
    world.notifySupervisor({ type: 'node-slow', node: second, silentMs: 300 })
    world.pass(10)
    expect(put(world, key, 'v', { w: 2, dw: 2 })).toMatchObject({ type: 'put-answered', durable: 2 })
  })

  it('succeeds on three nodes while one is suspected', () => {
    const world = startWorld({ seed: 2, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [first, second] = preference(world, key) as [NodeId, NodeId, NodeId]
    separate(world, first, second)
    for (let i = 0; i < 20; i++) world.client.get(`x${i}`, { r: 3, via: first })
    world.pass(2_000)
    expect(put(world, key, 'v', { w: 2, dw: 2 })).toMatchObject({ type: 'put-answered', durable: 2 })
  })

  it('succeeds on three nodes when one dies during the write', () => {
    const world = startWorld({ seed: 3, nodes: 3, network: { delayMsMin: 1, delayMsMax: 1.5 } })
    const key = keyLedBy(world, 1)
    const [first, second] = preference(world, key) as [NodeId, NodeId, NodeId]
    const begun = world.now()
    const request = world.client.put(key, 'v', { w: 2, dw: 2, coordinator: first })
    world.pass(2.2)
    world.kill(second)
    world.runUntil(() => request.response !== undefined)
    expect(request.response).toMatchObject({ type: 'put-answered', durable: 2 })
    expect(world.now() - begun).toBeLessThan(1_000)
  })

  it('and pw 2 is made durable on primaries, not on fallbacks', () => {
    const world = startWorld({ seed: 4, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    sendAway(world, [first])
    expect(put(world, key, 'v', { w: 2, dw: 2, pw: 2 })).toMatchObject({ type: 'put-answered', durable: 2 })
    untilFlushed(world)
    for (const node of [second, third]) expect(diskAt(world, node, key), `disk of node ${node}`).toBeDefined()
    sendAway(world, [second])
    expect(put(world, key, 'w', { w: 2, dw: 2, pw: 1 })).toMatchObject({ code: 'unavailable' })
  })
})
