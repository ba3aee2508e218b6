// When the n of a bucket is raised, existing values are copied to the additional nodes in the background, and
// stay there.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { replicaCountOf } from '../../../dist/core/versions/mode.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  copyAt,
  expectNoTrace,
  mustPut,
  nodeOf,
  preference,
  sendAway,
  settle,
  startWorld,
  takeDown,
  untilFlushed,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { expectTrueTrees } from '../../lab/sim/trees.js'
import { runs, seeds } from '../../support/runs.js'

const keys = Array.from({ length: Math.max(100, runs(300)) }, (_, index) => `k${index}`)
const one = { n: 1, w: 1 } as const

function filled(seed: number, options: object = {}): World {
  const world = startWorld({ seed, nodes: 4, n: 1, antiEntropyEveryMs: 20, ...options })
  for (const key of keys) mustPut(world, key, `value of ${key}`, one)
  return world
}

/**
 * Returns the replica count that the key's object records at each of its first n nodes, or undefined where
 * the object is missing.
 */
function toldAt(world: World, key: string, n: number): (number | undefined)[] {
  const nodes = preference(world, key).slice(0, n)
  return nodes.map((node) => {
    const copy = copyAt(world, node, key)
    return copy && replicaCountOf(copy)
  })
}

function expectRaised(world: World, n: number): void {
  const isRaised = () => keys.every((key) => toldAt(world, key, n).every((copies) => copies === n))
  for (let tries = 0; tries < 60 && !isRaised(); tries++) world.pass(2_000)
  for (const key of keys) expect(toldAt(world, key, n), key).toEqual(Array(n).fill(n))
}

describe('values of a bucket whose n is raised', () => {
  it.each([
    ['siblings', 'disk'],
    ['last-write-wins', 'disk'],
    ['last-write-wins', 'memory'],
  ] as const)('survive the loss of the nodes that first held them (%s, %s)', (conflicts, level) => {
    const world = startWorld({ seed: 3, nodes: 4, n: 1, antiEntropyEveryMs: 20 })
    for (const key of keys) mustPut(world, key, `value of ${key}`, { ...one, conflicts, level })
    world.setReplicaCount(3)
    expectRaised(world, 3)
    expectTrueTrees(world)
    takeDown(world, [2])
    for (const key of keys) expect(values(world, key, { n: 3, r: 1, conflicts })).toEqual([`value of ${key}`])
    takeDown(world, [3])
    for (const key of keys) expect(values(world, key, { n: 3, r: 1, conflicts })).toEqual([`value of ${key}`])
  })

  it('keep their versions, so an older context still replaces them, and no sibling comes back', () => {
    const world = filled(4)
    const before = mustPut(world, 'k1', 'another', one)
    const { context } = before
    world.setReplicaCount(3)
    expectRaised(world, 3)
    expect(values(world, 'k1', { n: 3, r: 3 })).toEqual(['another', 'value of k1'])
    mustPut(world, 'k1', 'the last', { n: 3, w: 3, context })
    settle(world)
    expect(valuesAtEach(world, 'k1', 3)).toEqual(Array(3).fill(['the last', 'value of k1']))
  })

  it('reach their new replicas despite a power failure partway through, with one node down', () => {
    const world = filled(5)
    untilFlushed(world)
    sendAway(world, [4])
    world.setReplicaCount(2)
    world.pass(60)
    world.crashAndRestart('power', 0)
    settle(world)
    expectRaised(world, 2)
  })

  it('reach their new replicas even if they are written late with the old n, to a node that has just restarted', () => {
    const world = startWorld({ seed: 7, nodes: 4, n: 1, antiEntropyEveryMs: 20 })
    world.setReplicaCount(3)
    world.kill(preference(world, 'late')[0] as number)
    world.pass(3_000)
    mustPut(world, 'late', 'value', one)
    world.pass(30_000)
    expect(toldAt(world, 'late', 3)).toEqual([3, 3, 3])
  })

  it('stay on their new replicas, and the background work then stops', () => {
    const world = filled(6)
    world.setReplicaCount(2)
    expectRaised(world, 2)
    // By this time, surplus replicas would have been dropped.
    world.pass(200_000)
    expectRaised(world, 2)
    for (const { node } of world.nodes.values())
      expect(nodeOf(world, node).dispatcher?.actors.antiEntropy.scan, `node ${node}`).toMatchObject({
        walk: { parts: [], request: 0 },
        timerAt: undefined,
      })
  })

  it.each(seeds(1, 2))('stay correct while clients write and delete, and nodes die (seed %i)', (seed) => {
    const world = filled(seed, { reapAfterMs: 5_000, network: { duplication: 0.05, reordering: true } })
    const random = seededRandom(seed, 1)
    const pick = (count: number) => Math.floor(random() * count)
    const last = new Map<string, string[]>()
    const write = (n: number) => {
      const key = `w${pick(60)}`
      const isDeleted = random() < 0.4
      const value = isDeleted ? '' : `${world.now()}`
      const change = isDeleted ? 'delete' : 'value'
      mustPut(world, key, value, { n, w: n, change, conflicts: 'last-write-wins' })
      last.set(key, isDeleted ? [] : [value])
    }
    for (let i = 0; i < 200; i++) write(1)
    for (const n of [2, 3]) {
      world.setReplicaCount(n)
      for (let i = 0; i < 100; i++) {
        // Some threads of the application do not have the new n yet.
        write(random() < 0.1 ? 1 : n)
        if (random() < 0.03) world.kill(1 + pick(4))
        world.pass(pick(30))
      }
    }
    settle(world, 60_000)
    expectRaised(world, 3)
    for (const [key, expected] of last)
      expect(valuesAtEach(world, key, 3), key).toEqual([expected, expected, expected])
    // Deleted objects are eventually reaped, and no replica brings them back.
    world.pass(200_000)
    for (const [key, expected] of last) if (expected.length === 0) expectNoTrace(world, key)
    expectTrueTrees(world)
  })
})
