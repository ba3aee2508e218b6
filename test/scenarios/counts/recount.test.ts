// Each node tracks the number of live keys per bucket and partition. These tests compare those statistics
// with a recount of the node's memory and disk: after crashes, in stores that are larger than memory, and
// while keys expire.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import type { NodeId } from '../../../dist/base/units.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import { wrongKeyStats } from '../../../dist/lab/sim/recount.js'
import { World } from '../../../dist/lab/sim/world.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  answerOf,
  keyLedBy,
  mustPut,
  partitionOfKey,
  preference,
  sendAway,
  separate,
  settle,
  startWorld,
  untilFlushed,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { dropDerivedRows } from '../../lab/sim/store-meter.js'
import { runs } from '../../support/runs.js'

function expectRight(world: World): void {
  for (const node of world.nodes.values()) expect(wrongKeyStats(node, world.ring)).toBeUndefined()
}

function count(world: World): { readonly keys: number; readonly unknown: readonly number[] } {
  const answer = answerOf(world, world.client.countKeys(internalKey(''), 2))
  if (answer.type !== 'tally-answered') throw new Error(answer.type)
  return answer
}

/**
 * Wraps a store so that each page takes a few milliseconds, which lets clients write while a partition is
 * being counted.
 */
function withSlowWalks(store: Store, world: () => World): Store {
  return {
    commit: (...all) => store.commit(...all),
    read: (...all) => store.read(...all),
    deleteRange: (...all) => store.deleteRange(...all),
    close: (done) => store.close(done),
    walk: (after, before, limit, done, backwards) =>
      store.walk(
        after,
        before,
        limit,
        (error, rows) => world().schedule(4, () => done(error, rows)),
        backwards,
      ),
  }
}

const isCounted = (world: World) => () =>
  [...world.nodes.values()].every(({ dispatcher: host }) => host?.engine.keyStats.prefixes() !== undefined)

describe('the key count of a bucket', () => {
  it('is correct while a node is down, and after it returns', () => {
    const world = startWorld({ seed: 1, nodes: 3 })
    for (let i = 0; i < 50; i++) mustPut(world, `key-${i}`, 'a')
    expect(count(world)).toMatchObject({ keys: 50, unknown: [] })
    sendAway(world, [2])
    for (let i = 50; i < 80; i++) mustPut(world, `key-${i}`, 'a')
    expect(count(world)).toMatchObject({ keys: 80, unknown: [] })
    world.start()
    expect(count(world)).toMatchObject({ keys: 80, unknown: [] })
    expectRight(world)
  })

  it('excludes expired keys at every moment', () => {
    const world = startWorld({ seed: 2, nodes: 3 })
    const begun = world.wall()
    for (let i = 1; i <= 40; i++) mustPut(world, `key-${i}`, 'a', { expires: begun + 1_000 * i })
    for (let second = 1; second <= 40; second += 3) {
      world.pass(begun + 1_000 * second + 0.5 - world.wall())
      expect(count(world)).toMatchObject({ keys: 40 - second, unknown: [] })
    }
  })

  it('does not miss a key that two replicas have yet to receive as hints', () => {
    const world = startWorld({ seed: 4, nodes: 6 })
    const key = keyLedBy(world, 1)
    const [, second, third, ...keepers] = preference(world, key) as [NodeId, NodeId, NodeId]
    sendAway(world, [second, third])
    mustPut(world, key, 'a', { w: 3, dw: 3 })
    for (const keeper of keepers) for (const owner of [second, third]) separate(world, keeper, owner)
    world.start()
    world.pass(100)
    expect(valuesAtEach(world, key)).toEqual([['a'], [], []])
    const { keys, unknown } = count(world)
    expect(keys === 1 || unknown.includes(partitionOfKey(world, key))).toBe(true)
    const scan = { partition: partitionOfKey(world, key), prefix: internalKey(''), after: '', limit: 10 }
    const page = answerOf(
      world,
      world.client.scan({ ...scan, begunAt: world.now(), conflicts: 'siblings', r: 2 }),
    )
    expect(page).toMatchObject({ type: 'scan-answered', count: 1 })
  })

  it('needs a walk only when the clock has moved backwards past an expiry', () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    for (let i = 0; i < 20; i++) mustPut(world, `key-${i}`, 'a', { expires: world.wall() + 1_000 })
    world.pass(2_000)
    expect(count(world)).toMatchObject({ keys: 0, unknown: [] })
    world.wallOffset -= 5_000
    expect(count(world).unknown.length).toBeGreaterThan(0)
    world.pass(5_000)
    expect(count(world)).toMatchObject({ keys: 0, unknown: [] })
  })
})

describe('a node that starts with stored rows', () => {
  it.each(Array.from({ length: runs(8) }, (_, seed) => seed + 1))(
    'counts them while clients write (seed %i)',
    (seed) => {
      // A page has about 60 rows, and half of the objects fit in memory.
      const world: World = new World({
        seed,
        nodes: 2,
        partitions: 2,
        memoryBytes: 1024 * 1024,
        wrapStore: (_node, store) => withSlowWalks(store, () => world),
      })
      world.start()
      const random = seededRandom(seed, 9)
      const value = 'v'.repeat(8_000)
      const write = () => {
        const expires = random() < 0.3 ? world.wall() + 10 ** (1 + 4 * random()) : 0
        const change = random() < 0.2 ? 'delete' : 'value'
        const key = `key-${Math.floor(random() * 250)}`
        world.client.put(key, change === 'delete' ? '' : value, {
          change,
          expires: change === 'delete' ? 0 : expires,
          conflicts: 'last-write-wins',
        })
      }
      for (let i = 0; i < 400; i++) {
        write()
        world.pass(2)
      }
      settle(world)
      expectRight(world)
      world.crash('process')
      dropDerivedRows(world)
      world.start()
      let seen = 0
      for (let step = 0; step < 300; step++) {
        if (random() < 0.5) write()
        world.pass(random() < 0.1 ? 20 : 0.3)
        if (step % 4 === 0) expectRight(world)
        if (!isCounted(world)()) seen++
      }
      expect(seen).toBeGreaterThan(3)
      expect(world.runUntil(isCounted(world), 20_000)).toBe(true)
      expectRight(world)
    },
  )
})

it('a partition whose keys expire outside memory has an unknown count, until it is recounted later', () => {
  const world = startWorld({ seed: 6, nodes: 3, warms: false })
  const expires = world.wall() + 200_000
  for (let i = 0; i < 60; i++)
    mustPut(world, `key-${i}`, 'a', i % 2 === 0 ? { expires: i < 30 ? expires : expires + 3_600_000 } : {})
  untilFlushed(world)
  world.crash('process')
  world.start()
  settle(world)
  expect(world.runUntil(isCounted(world), 10_000)).toBe(true)
  expect(count(world)).toMatchObject({ keys: 60, unknown: [] })
  world.pass(expires + 1_000 - world.wall())
  expect(count(world).unknown.length).toBeGreaterThan(3)
  world.pass(600_000)
  expect(count(world).unknown.length).toBeGreaterThan(3)
  world.pass(5_000)
  expect(count(world)).toMatchObject({ keys: 45, unknown: [] })
  expectRight(world)
})
