// A range query proposes every key that a get would find: while nodes are down, restart or are missing
// writes, after expiries, evictions and clears, and while lists are being built. The tests also compare each
// node's lists with its objects.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import type { NodeId } from '../../../dist/base/units.js'
import { termsOf } from '../../../dist/core/indexing/terms.js'
import type { Range } from '../../../dist/core/protocol/range.js'
import { internalKey, keyIn, simBucket } from '../../../dist/lab/sim/client.js'
import { placedValue } from '../../../dist/lab/sim/oracle.js'
import { World } from '../../../dist/lab/sim/world.js'
import {
  keyLedBy,
  mustPut,
  preference,
  sendAway,
  separate,
  settle,
  startWorld,
} from '../../lab/sim/helpers.js'
import { runs } from '../../support/runs.js'
import { ask, byPlace, expectRight, keys, latest, limitLists, place } from './helpers.js'

describe('a range', () => {
  it('returns keys in order, by key or by a field, between bounds and in both directions', () => {
    const world = startWorld({ seed: 1, nodes: 5 })
    for (let i = 0; i < 40; i++) place(world, `key-${10 + i}`, 99 - i)
    mustPut(world, 'text', 'has no fields', latest)
    expect(keys(world, { from: 'key-12', to: 'key-15' })).toEqual(['key-12', 'key-13', 'key-14'])
    expect(keys(world, { isReverse: true, limit: 2 })).toEqual(['text', 'key-49'])
    expect(keys(world, { ...byPlace, limit: 2 })).toEqual(['key-49', 'key-48'])
    const bounds = { from: termsOf([70]) as string, to: termsOf([72]) as string }
    expect(keys(world, { ...byPlace, ...bounds, isReverse: true })).toEqual(['key-38', 'key-39'])
    place(world, 'key-49', 1)
    mustPut(world, 'key-48', '', { ...latest, change: 'delete', w: 3 })
    expect(keys(world, { ...byPlace, limit: 2 })).toEqual(['key-49', 'key-47'])
    expectRight(world)
  })

  it('works while a node is down, and while it catches up on the writes that it missed', () => {
    const world = startWorld({ seed: 2, nodes: 3 })
    place(world, 'a', 1)
    expect(keys(world, byPlace)).toEqual(['a'])
    sendAway(world, [2])
    place(world, 'b', 2)
    place(world, 'a', 3)
    expect(keys(world, byPlace)).toEqual(expect.arrayContaining(['a', 'b']))
    world.start()
    // Query at every stage of the catch-up.
    for (let step = 0; step < 30; step++) {
      expect(keys(world, { ...byPlace, from: termsOf([2]) as string })).toEqual(['b', 'a'])
      world.pass(5)
    }
    settle(world)
    expectRight(world)
  })

  it('fails when too few replicas are up, and waits for replicas that have hints pending', () => {
    const world = startWorld({ seed: 4, nodes: 6 })
    const key = keyLedBy(world, 1)
    expect(keys(world)).toEqual([])
    const [, second, third, ...keepers] = preference(world, key) as [NodeId, NodeId, NodeId]
    sendAway(world, [second, third])
    place(world, key, 1, { w: 3, dw: 3 })
    expect(keys(world)).toBe('unavailable')
    for (const keeper of keepers) for (const owner of [second, third]) separate(world, keeper, owner)
    world.start()
    world.pass(100)
    // Two of the three replicas are up and have nothing.
    expect(keys(world, {}, 1_000)).toBe('deadline')
    for (const keeper of keepers)
      for (const owner of [second, third]) {
        world.network.repairLink(keeper, owner)
        world.network.repairLink(owner, keeper)
      }
    expect(keys(world, {}, 30_000)).toEqual([key])
  })

  it('omits expired keys, and returns them again if the clock moves backwards', () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    expect(keys(world, byPlace)).toEqual([])
    for (let i = 0; i < 20; i++) place(world, `key-${i}`, i, { expires: world.wall() + 500 * (1 + (i % 2)) })
    place(world, 'lasting', 50)
    expect(keys(world, byPlace)).toHaveLength(21)
    world.pass(2_000)
    expect(keys(world, byPlace)).toEqual(['lasting'])
    expectRight(world)
    world.wallOffset -= 5_000
    expect(keys(world, byPlace)).toHaveLength(21)
  })

  it('returns no key from before a clear, and every key written since', () => {
    const world = startWorld({ seed: 5, nodes: 3 })
    for (let i = 0; i < 9; i++) place(world, `key-${i}`, i)
    expect(keys(world, byPlace)).toHaveLength(9)
    world.clear()
    world.pass(10)
    expect(keys(world, byPlace)).toEqual([])
    place(world, keyIn(world.generations.of(simBucket), 'key-7'), 7)
    expect(keys(world, byPlace)).toEqual(['key-7'])
    world.pass(1_000)
    for (const { dispatcher: host } of world.nodes.values())
      expect(host?.engine.indexes.all.length).toBeLessThanOrEqual(1)
  })
})

describe('a count', () => {
  const count = (world: World, asked: Partial<Range> = {}) => {
    const response = ask(world, { ...asked, limit: 0 })
    return response.type === 'range-answered' ? response.count : response
  }

  it.each([3, 6])('is computed from the lists of %i nodes when they agree', (nodes) => {
    const world = startWorld({ seed: 8, nodes })
    for (let i = 0; i < 60; i++) place(world, `key-${i}`, i, { w: 3 })
    const bounds = { ...byPlace, from: termsOf([10]) as string, to: termsOf([30]) as string }
    expect([count(world), count(world, bounds)]).toEqual([60, 20])
    mustPut(world, 'key-12', '', { ...latest, change: 'delete', w: 3 })
    place(world, 'key-50', 11, { w: 3 })
    place(world, 'key-11', 99, { w: 3 })
    expect([count(world), count(world, bounds)]).toEqual([59, 19])
    sendAway(world, [2])
    // With more nodes than replicas, the remaining nodes hold some keys twice and others three times.
    expect(count(world, bounds)).toBe(nodes === 3 ? 19 : -1)
  })

  it('is left to the client while keys expire', () => {
    const world = startWorld({ seed: 9, nodes: 3 })
    place(world, 'a', 1, { expires: world.wall() + 1_000 })
    expect(count(world, byPlace)).toBe(-1)
  })
})

describe('a list', () => {
  it('that is not declared is dropped after ten minutes without a range, and built again', () => {
    const world = startWorld({ seed: 6, nodes: 3 })
    place(world, 'a', 1)
    expect(keys(world, byPlace)).toEqual(['a'])
    const lists = () =>
      [...world.nodes.values()].reduce(
        (sum, { dispatcher: host }) => sum + (host?.engine.indexes.all.length ?? 0),
        0,
      )
    world.pass(590_000)
    expect(lists()).toBeGreaterThan(1)
    world.pass(20_000)
    expect(lists()).toBe(0)
    expect(keys(world, byPlace)).toEqual(['a'])
  })

  it('keeps evicted keys that are on disk, and drops evicted memory-only keys', () => {
    const world = startWorld({ seed: 7, nodes: 2, memoryBytes: 1024 * 1024 })
    expect(keys(world)).toEqual([])
    const value = 'v'.repeat(9_000)
    for (let i = 0; i < 300; i++)
      mustPut(world, `${i % 2 === 0 ? 'kept' : 'lost'}-${i}`, value, {
        ...latest,
        level: i % 2 === 0 ? 'disk' : 'memory',
      })
    settle(world)
    expectRight(world)
    const found = keys(world) as string[]
    expect(found.filter((key) => key.startsWith('kept'))).toHaveLength(150)
    expect(found.length).toBeLessThan(300)
  })

  it.each(Array.from({ length: runs(8) }, (_, seed) => seed + 1))(
    'is built from rows while clients write (seed %i)',
    (seed) => {
      // Half of the objects fit in memory.
      const world = new World({ seed, nodes: 2, partitions: 2, memoryBytes: 1024 * 1024 }).start()
      const random = seededRandom(seed, 9)
      const text = 'v'.repeat(8_000)
      const write = () => {
        const change = random() < 0.2 ? 'delete' : 'value'
        const value = change === 'delete' ? '' : placedValue(Math.floor(random() * 100), text)
        const expires = change === 'value' && random() < 0.2 ? world.wall() + 10 ** (1 + 4 * random()) : 0
        world.client.put(`key-${Math.floor(random() * 250)}`, value, {
          ...latest,
          encoding: 2,
          change,
          expires,
        })
      }
      for (let i = 0; i < 400; i++) {
        write()
        world.pass(2)
      }
      settle(world)
      world.crash('process')
      world.start()
      const request = world.client.send({
        type: 'range',
        prefix: internalKey(''),
        ...byPlace,
        from: '',
        to: '\u0100',
        limit: 1_000,
        isReverse: false,
        n: 2,
        r: 2,
      })
      while (request.response === undefined) {
        write()
        world.pass(0.3)
      }
      expect(request.response.type).toBe('range-answered')
      settle(world)
      expect(keys(world, byPlace)).not.toEqual([])
      expectRight(world)
    },
  )
})

it('memory-only lists that exceed their limit are dropped, largest first, and writes continue', () => {
  const world = startWorld({ seed: 10, nodes: 1 })
  limitLists(world, { pinnedBytesMax: 90_000 })
  const alone = { r: 1, limit: 1 }
  for (const fields of [{}, byPlace]) expect(keys(world, { ...fields, ...alone })).toEqual([])
  for (let i = 0; i < 350; i++) place(world, `key-${i}`, i, { level: 'memory', w: 1, dw: 0 })
  expect(keys(world, { ...byPlace, ...alone })).toBe('index-too-large')
  expect(keys(world, alone)).toEqual(['key-0'])
  limitLists(world, { pinnedBytesMax: 1_000_000 })
  world.pass(60_000)
  expect(keys(world, { ...byPlace, ...alone })).toEqual(['key-0'])
})
