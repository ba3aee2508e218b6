// The reaper reads only the objects that are dead, so an idle cluster does not read its store at all.

import { expect, it } from 'vitest'
import { objectsOf } from '../../../dist/lab/sim/recount.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { mustPut, nodeOf, untilFlushed } from '../../lab/sim/helpers.js'
import { dropDerivedRows, meteredWorld } from '../../lab/sim/store-meter.js'

const latest = { conflicts: 'last-write-wins' } as const
const minute = 60_000
const keys = 1_500

function heldKeys(world: World): number[] {
  return [...world.nodes.keys()].map((node) => objectsOf(nodeOf(world, node)).size)
}

/** A store of keys that expire, none of which is in memory. */
function coldWorld(expiresInMs: (index: number) => number) {
  const metered = meteredWorld({ seed: 1, nodes: 3, partitions: 2, reapAfterMs: minute })
  const { world } = metered
  for (let i = 0; i < keys; i++) {
    world.client.put(`key-${i}`, 'value', { ...latest, expires: world.wall() + expiresInMs(i) })
    if (i % 100 === 0) world.pass(5)
  }
  world.pass(100)
  untilFlushed(world)
  world.crash('process')
  return metered
}

it('nothing is read from the store while no key is due, even when cache entries expire', () => {
  const { world, meter } = coldWorld(() => 100 * minute)
  world.start()
  mustPut(world, 'cached', 'value', { ...latest, level: 'memory', dw: 0, expires: world.wall() + 1_000 })
  world.pass(2 * minute)
  meter.reset()
  world.pass(10 * minute)
  expect(meter.calls).toBe(0)
})

it('a few dead keys among many that expire later are reaped without reading the others', () => {
  const { world, meter } = coldWorld((index) => (index % 300 === 0 ? 3 * minute : 100 * minute))
  world.start()
  mustPut(world, 'key-1', '', { ...latest, change: 'delete', w: 3 })
  meter.reset()
  world.pass(10 * minute)
  expect(heldKeys(world)).toEqual([keys - 6, keys - 6, keys - 6])
  expect(meter.pages).toBe(0)
  // The reaper reads each dead object once, and so does each replica for its vote.
  expect(meter.namedRows).toBeLessThanOrEqual(6 * 4)
  meter.reset()
  world.pass(10 * minute)
  expect(meter.calls).toBe(0)
})

it('a key that is renewed is not read at its first expiry', () => {
  const { world, meter } = coldWorld((index) => (index === 0 ? 3 * minute : 100 * minute))
  world.start()
  mustPut(world, 'key-0', 'renewed', { ...latest, w: 3, expires: world.wall() + 100 * minute })
  untilFlushed(world)
  world.crash('process')
  world.start()
  meter.reset()
  world.pass(10 * minute)
  expect(meter.namedRows).toBe(0)
  expect(heldKeys(world)).toEqual([keys, keys, keys])
})

it('keys that an earlier release has written are reaped too, in one round', () => {
  const { world } = coldWorld(() => minute)
  dropDerivedRows(world)
  world.start()
  world.pass(6 * minute)
  expect(heldKeys(world)).toEqual([0, 0, 0])
})
