// Server-driven coordination (Dynamo 6.4): the client sends its requests to the nodes' gateways in
// round-robin order. A request to an unreachable node uses up its whole timeout, so the client skips a node
// that has not responded until it gets a message from it again. A put without a response is indeterminate,
// and the client does not retry it.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { mustPut, separate, startLedWorld, values } from '../../lab/sim/helpers.js'

const inTurn = { via: 'turn', w: 2, conflicts: 'last-write-wins' } as const

/**
 * Sends a put, and runs until it gets a response or the client gives up. The client waits a little longer
 * than its gateway.
 */
function ask(world: World, key: string, value: string, timeoutMs = 5_000): void {
  const request = world.client.put(key, value, { ...inTurn, timeoutMs })
  world.runUntil(() => request.response !== undefined || world.now() > request.deadline + 200, 10_000)
  world.client.giveUp(request)
}

/** Returns the durations of `count` sequential puts. */
function durations(world: World, name: string, count: number): number[] {
  return Array.from({ length: count }, (_, i) => {
    const begun = world.now()
    ask(world, `${name}-${i % 20}`, `${i}`)
    return world.now() - begun
  })
}

/** The nodes to which the client sent requests. */
function ledBy(world: World, during: () => void): Set<NodeId> {
  const nodes = new Set<NodeId>()
  world.watch = ({ to, message }) => {
    if (to.kind === 'gateway' && message.type === 'put') nodes.add(to.node)
  }
  during()
  world.watch = undefined
  return nodes
}

function isolate(world: World, node: NodeId): void {
  separate(world, 0, node)
  for (const other of world.nodes.keys()) if (other !== node) separate(world, other, node)
}

describe.each([3, 5])('an isolated node among %i', (nodes) => {
  it('delays a few requests, and then none', () => {
    const world = startLedWorld({ seed: 1, nodes })
    expect(durations(world, 'before', 30).every((ms) => ms < 20)).toBe(true)
    isolate(world, 2)
    const took = durations(world, 'during', 300)
    // The client detects the failure once, and so does each gateway that chooses the node as coordinator.
    const slow = took.flatMap((ms, i) => (ms > 1_000 ? [i] : []))
    expect(slow.length).toBeGreaterThan(0)
    expect(slow.length).toBeLessThanOrEqual(nodes)
    expect(Math.max(...slow)).toBeLessThan(30)
    // Later the client still skips the node, and sends it probes but no requests.
    world.pass(60_000)
    expect(durations(world, 'later', 300).every((ms) => ms < 20)).toBe(true)
  })

  it('gets requests again once it responds to a probe', () => {
    const world = startLedWorld({ seed: 2, nodes })
    isolate(world, 2)
    durations(world, 'during', 30)
    world.network.healAll()
    world.pass(3_000)
    expect(ledBy(world, () => durations(world, 'after', 30))).toContain(2)
  })
})

it('a node that only the client can reach is skipped for longer and longer periods', () => {
  const world = startLedWorld({ seed: 5, nodes: 3 })
  for (const other of [1, 3]) separate(world, other, 2)
  const isSlow = (ms: number) => ms > 1_000
  expect(durations(world, 'at first', 100).filter(isSlow).length).toBeLessThanOrEqual(2)
  let slow = 0
  for (let second = 0; second < 600; second++) {
    slow += durations(world, `${second}`, 5).filter(isSlow).length
    world.pass(1_000)
  }
  expect(slow).toBeLessThan(15)
  world.network.healAll()
  world.pass(60_000)
  expect(ledBy(world, () => durations(world, 'after', 15))).toContain(2)
})

it('a dead node is skipped, and used again after its restart', () => {
  const world = startLedWorld({ seed: 3, nodes: 5 })
  world.kill(4)
  expect(durations(world, 'during', 15).every((ms) => ms < 20)).toBe(true)
  world.pass(2_000)
  expect(ledBy(world, () => durations(world, 'after', 15))).toContain(4)
})

it('a client that got no response from any node recovers once the links are repaired', () => {
  const world = startLedWorld({ seed: 4, nodes: 3 })
  for (const node of [1, 2, 3]) separate(world, 0, node)
  for (let i = 0; i < 4; i++) ask(world, 'k', 'lost', 1_000)
  world.network.healAll()
  world.pass(3_000)
  mustPut(world, 'k', 'here', inTurn)
  expect(values(world, 'k', { via: 'turn', conflicts: 'last-write-wins' })).toEqual(['here'])
})
