// A restore sends each object straight to all replicas, which merge it. A coordinator steps in only if one of
// them cannot.

import { expect, it } from 'vitest'
import { hashOf } from '../../dist/core/ring/ring.js'
import type { StoredObject } from '../../dist/core/versions/object.js'
import { encodeObject } from '../../dist/core/versions/object-codec.js'
import { internalKey } from '../../dist/lab/sim/client.js'
import type { World } from '../../dist/lab/sim/world.js'
import { copyAt, diskAt, mustPut, put, startWorld, untilFlushed, valuesAtEach } from '../lab/sim/helpers.js'

const options = { seed: 1, nodes: 3 }
const bulk = { change: 'merge', w: 3, dw: 0, level: 'memory' } as const
const modes = ['siblings', 'last-write-wins'] as const

/** Returns a key's object from another cluster with the same ring. */
function backedUp(conflicts: (typeof modes)[number], level: 'disk' | 'memory' = 'disk'): Uint8Array {
  const world = startWorld(options)
  mustPut(world, 'key', 'saved', { conflicts, level, w: 3 })
  return encodeObject(copyAt(world, 1, 'key') as StoredObject, hashOf(world.ring, internalKey('key')))
}

const coordinatedPuts = (world: World) =>
  [...world.nodes.values()].reduce((sum, { dispatcher }) => sum + (dispatcher?.counters.puts ?? 0), 0)

it.each(modes)('a restored %s object reaches every disk unchanged, without a coordinator', (conflicts) => {
  const [world, object] = [startWorld(options), backedUp(conflicts)]
  mustPut(world, 'key', object, { ...bulk, conflicts })
  expect(coordinatedPuts(world)).toBe(0)
  untilFlushed(world)
  for (const node of world.nodes.keys())
    expect(Buffer.compare(diskAt(world, node, 'key')?.encoded as Uint8Array, object)).toBe(0)
})

it('a restored object does not replace a later version', () => {
  const conflicts = 'last-write-wins'
  const world = startWorld(options)
  world.pass(1_000)
  mustPut(world, 'key', 'later', { conflicts, w: 3 })
  mustPut(world, 'key', backedUp(conflicts), { ...bulk, conflicts })
  expect(valuesAtEach(world, 'key')).toEqual([['later'], ['later'], ['later']])
})

it('any other merge has a coordinator, which also refuses a corrupt object', () => {
  const conflicts = 'last-write-wins'
  const [world, object] = [startWorld(options), backedUp(conflicts)]
  mustPut(world, 'key', backedUp(conflicts, 'memory'), { ...bulk, conflicts })
  mustPut(world, 'key', object, { ...bulk, conflicts, w: 2 })
  mustPut(world, 'key', object, { ...bulk, conflicts, level: 'disk' })
  expect(coordinatedPuts(world)).toBe(3)
  const response = put(world, 'key', object.subarray(1), { ...bulk, conflicts })
  expect(response).toMatchObject({ code: 'value-invalid' })
})
