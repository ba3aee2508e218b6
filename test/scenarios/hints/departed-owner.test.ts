// A dead node leaves the cluster. The other nodes hold hints for it, and deliver them to the new owners of
// its keys.

import { describe, expect, it } from 'vitest'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import type { HintedHandoffMessage } from '../../../dist/core/protocol/envelope.js'
import { placeOwners } from '../../../dist/core/ring/placement.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  hasNoHints,
  hintsOf,
  mustPut,
  nodeOf,
  sendAway,
  settle,
  startWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

const keys = Array.from({ length: 300 }, (_, index) => `k${index}`)
const members = [1, 2, 3, 4]

function tellKeepers(world: World, message: HintedHandoffMessage): void {
  for (const node of members) {
    const to = singleAddress('hinted-handoff', node)
    nodeOf(world, node).dispatcher?.receive({ to, from: to, request: 0, deadline: 0, message })
    world.wake(nodeOf(world, node))
  }
  world.pass(1)
}

/** Returns a world in which node 5 is down and has missed every write. */
function withHintsFor5(seed: number): World {
  const world = startWorld({ seed, nodes: 5, partitions: 32 })
  sendAway(world, [5])
  for (const key of keys) mustPut(world, key, key, { w: 3, dw: 3 })
  expect(hintsFor5(world)).toBeGreaterThan(0)
  return world
}

function hintsFor5(world: World): number {
  return Object.entries(hintsOf(world)).reduce((sum, [pair, n]) => sum + (pair.endsWith('>5') ? n : 0), 0)
}

function leave(world: World): void {
  const { epoch } = world.ring
  world.change(placeOwners(32, members, 3))
  expect(world.runUntil(() => world.ring.epoch > epoch && world.ring.change === undefined, 60_000)).toBe(true)
  expect(world.ring.nodes).toEqual(members)
}

/** Whether no running node holds hints, or is still searching for the hints of an earlier incarnation. */
function isDrained(world: World): boolean {
  return members.every((node) => hasNoHints(nodeOf(world, node)))
}

function expectEqualReplicas(world: World): void {
  for (const key of keys) expect(valuesAtEach(world, key), key).toEqual([[key], [key], [key]])
}

describe('hints for a node that has left the cluster', () => {
  it('are delivered, and none is left', () => {
    const world = withHintsFor5(1)
    leave(world)
    expect(world.runUntil(() => isDrained(world), 60_000)).toBe(true)
    settle(world)
    expectEqualReplicas(world)
  })

  it('are delivered even if the nodes that store them have restarted', () => {
    const world = withHintsFor5(2)
    tellKeepers(world, { type: 'pause-hints', owner: 5, paused: true })
    leave(world)
    const kept = hintsFor5(world)
    expect(kept).toBeGreaterThan(0)
    // A new incarnation knows neither about the pause nor about the departed owner.
    for (const node of members) world.kill(node)
    settle(world)
    expect(world.runUntil(() => isDrained(world), 60_000)).toBe(true)
    expectEqualReplicas(world)
  })

  it('can be paused and dropped', () => {
    const world = withHintsFor5(3)
    tellKeepers(world, { type: 'pause-hints', owner: 5, paused: true })
    leave(world)
    world.pass(10_000)
    expect(hintsFor5(world)).toBeGreaterThan(0)
    tellKeepers(world, { type: 'drop-hints', owner: 5 })
    expect(world.runUntil(() => isDrained(world), 10_000)).toBe(true)
    settle(world, 30_000)
    expectEqualReplicas(world)
  })
})
