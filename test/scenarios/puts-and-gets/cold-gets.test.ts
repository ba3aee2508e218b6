// A get of a key that is not in memory reads two stores, and the third only if those do not settle it.

import { expect, test } from 'vitest'
import { hashOf } from '../../../dist/core/ring/ring.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { createFaultyStore, type Fault } from '../../../dist/storage/faulty-store.js'
import {
  askVnode,
  copyAt,
  mustPut,
  preference,
  startWorld,
  untilFlushed,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

const keys = Array.from({ length: 128 }, (_, at) => `key-${at}`)

/** Each key's value equals the key. `faults` apply to the store of the first replica. */
function coldWorld(faults: readonly Fault[] = [], prepare: (world: World) => void = () => {}) {
  let isFaulty = false
  const world: World = startWorld({
    seed: 1,
    nodes: 3,
    partitions: 1,
    warms: false,
    wrapStore(node, store) {
      const after = (delay: number, task: () => void) => world.schedule(delay, task)
      const faulty = createFaultyStore(store, faults, { random: () => 0, after })
      const read: typeof store.read = (...call) =>
        (isFaulty && node === preference(world, 'any')[0] ? faulty : store).read(...call)
      return Object.assign(createFaultyStore(store, [], { random: () => 0, after }), { read })
    },
  })
  for (const key of keys) mustPut(world, key, key, { w: 3 })
  prepare(world)
  untilFlushed(world)
  for (const { storage } of world.nodes.values()) storage?.memory.dropFlushed()
  // The first get shows the gateway that the keys are cold.
  values(world, 'absent')
  world.pass(10)
  isFaulty = true
  const counts = { fetches: 0 }
  world.watch = ({ message }) => {
    if (message.type === 'fetch') counts.fetches++
  }
  return { world, counts }
}

/** Stores a key at all replicas except the one in this slot. */
function storeExceptAt(world: World, slot: number, key: string): void {
  const [internal, source] = [internalKey(key), keys[0] as string]
  const hash = hashOf(world.ring, internal)
  const object = encodeObject({ ...(copyAt(world, 1, source) as StoredObject), encoded: undefined }, hash)
  for (const node of preference(world, key).toSpliced(slot, 1))
    askVnode(world, node, key, { type: 'replicate', key: internal, hash, object, level: 'disk' })
}

test('cold gets ask two replicas, and one in 64 asks all three', () => {
  const { world, counts } = coldWorld()
  for (const key of keys) expect(values(world, key)).toEqual([key])
  world.pass(500)
  expect(counts.fetches).toBe(2 * keys.length + 2)
})

test.each([0, 1, 2])('gets of a cold key repair the replica in slot %i', (slot) => {
  const { world } = coldWorld([], (world) => storeExceptAt(world, slot, 'partial'))
  // The spare replica is compared once the key is in memory.
  for (let gets = slot === 2 ? 2 : 1; gets > 0; gets--) expect(values(world, 'partial')).toEqual(['key-0'])
  world.pass(500)
  expect(valuesAtEach(world, 'partial')).toEqual([['key-0'], ['key-0'], ['key-0']])
})

test('a slow disk delays only the first cold get, and only until the hedged read', () => {
  const { world } = coldWorld([{ type: 'delay', call: 'read', when: { chance: 1 }, delay: 200 }])
  const [first, ...others] = keys.map((key) => {
    const startedAt = world.now()
    expect(values(world, key)).toEqual([key])
    const simulatedMs = world.now() - startedAt
    world.pass(10)
    return simulatedMs
  })
  expect(first).toBeLessThan(50)
  expect(Math.max(...others)).toBeLessThan(10)
})

test('a cold get with a short timeout does not depend on the hedged read', () => {
  const { world } = coldWorld([{ type: 'delay', call: 'read', when: { chance: 1 }, delay: 200 }])
  expect(values(world, 'key-1', { timeoutMs: 10 })).toEqual(['key-1'])
})

test('an unreadable row makes a cold get ask the spare replica at once', () => {
  const { world } = coldWorld([{ type: 'unreadable', rows: 'o', chance: 1 }])
  const startedAt = world.now()
  expect(values(world, 'key-1')).toEqual(['key-1'])
  expect(world.now() - startedAt).toBeLessThan(10)
})
