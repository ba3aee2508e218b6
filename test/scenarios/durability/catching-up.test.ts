// A node that has lost writes fetches them from its peers page by page. On an overloaded machine, nodes
// alternate between slow and healthy. That must not restart the catch-up, or no replica would ever complete
// it.

import { expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { mustGet, mustPut, nodeOf, setNetwork, startWorld, takeDown } from '../../lab/sim/helpers.js'

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`)

/** Sends the supervisor the message that the machine sends when a node stops or resumes responding. */
function changePace(world: World, node: NodeId, type: 'node-slow' | 'node-responsive'): void {
  world.notifySupervisor(type === 'node-slow' ? { type, node, silentMs: 300 } : { type, node })
}

/**
 * Returns a cluster in which node 1 restarts empty, and a round trip takes longer than a node stays slow or
 * healthy.
 */
function catchingUp(seed: number): World {
  const world = startWorld({ seed, nodes: 3 })
  for (const key of keys) mustPut(world, key, `value of ${key}`, { w: 3, dw: 1, level: 'os' })
  takeDown(world, [1])
  nodeOf(world, 1).wipe()
  setNetwork(world, { delayMsMin: 20, delayMsMax: 40 })
  world.start()
  expect(world.whole).toBe(false)
  return world
}

it('a node catches up although its peers alternate between slow and healthy', () => {
  const world = catchingUp(1)
  for (let turn = 0; turn < 400 && !world.whole; turn++) {
    const node = 2 + (turn % 2)
    changePace(world, node, 'node-slow')
    world.pass(10)
    changePace(world, node, 'node-responsive')
    world.pass(10)
  }
  expect(world.whole).toBe(true)
  setNetwork(world, { delayMsMin: 0.005, delayMsMax: 0.1 })
  for (const key of keys) expect(mustGet(world, key, { r: 3 }).object?.siblings).toHaveLength(1)
})

it('a catch-up request is sent again to a peer that died and restarted', () => {
  const world = catchingUp(2)
  world.kill(2)
  world.pass(30)
  world.kill(3)
  expect(world.runUntil(() => world.whole, 60_000)).toBe(true)
})
