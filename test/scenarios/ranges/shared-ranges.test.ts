// A range reads the nodes' lists in shared memory under the conditions of a get.

import { describe, expect, it, vi } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { ListReader } from '../../../dist/core/indexing/list-reader.js'
import { keyOfEntry } from '../../../dist/core/indexing/terms.js'
import type { Range, TryRange } from '../../../dist/core/protocol/range.js'
import { simBucket } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { unkept } from '../../../dist/runtime/shared/shared-ranges.js'
import {
  keyLedBy,
  nodeOf,
  preference,
  sendAway,
  separate,
  settle,
  startWorld,
  untilFlushed,
} from '../../lab/sim/helpers.js'
import { ask, byPlace, keys, place, questionOf } from './helpers.js'

type Asked = Partial<Range> | Partial<TryRange>

const forAll = { isForAll: true }
const listing = { type: 'try-range', ifMissing: 'build' } as const

function read(world: World, asked: Asked = {}, w = 3) {
  return world.shared.ranges.read(questionOf(world, asked), w, world.wall())
}

/** Returns the keys of a page from shared memory, or the reason why there is none. */
function sharedKeys(world: World, asked: Asked = {}, w = 3) {
  const page = read(world, asked, w)
  if (typeof page !== 'object') return page
  return page.entries.map((entry) => keyOfEntry(entry, asked.fields?.length ?? 0))
}

function listedWorld(seed: number, nodes = 3): World {
  const world = startWorld({ seed, nodes })
  expect(sharedKeys(world)).toBe(unkept)
  expect(keys(world, forAll)).toEqual([])
  for (const key of ['a', 'b', 'c']) place(world, key, 1, { w: 3 })
  return world
}

/** Runs `act` once, after the first replica has been read. */
function afterFirstReplica(act: () => void): void {
  const spy = vi.spyOn(ListReader.prototype, 'read').mockImplementation(function (
    this: ListReader,
    ...given
  ) {
    spy.mockRestore()
    const page = this.read(...given)
    act()
    return page
  })
}

describe('a range from shared memory', () => {
  it.each([3, 7])('returns pages and counts of the unexpired entries on %i nodes', (nodes) => {
    const world = listedWorld(1, nodes)
    place(world, 'd', 1, { w: 3, expires: world.wall() + 1_000 })
    expect(sharedKeys(world, { from: 'b', limit: 2, isReverse: true })).toEqual(['d', 'c'])
    expect(read(world, { isSkipped: true, limit: 3 })).toMatchObject({ isCut: true, isCertain: true })
    expect(read(world, { limit: 0 })).toMatchObject({ count: 4 })
    expect(read(world, { ...listing, limit: 3 })).toMatchObject({ isCut: true })
    world.pass(1_000)
    expect(read(world, { limit: 0 })).toMatchObject({ count: 3 })
  })

  it('is not certain, and does not count, while its replicas differ', () => {
    const world = listedWorld(2)
    nodeOf(world, 1).dispatcher?.engine.indexes.all[0]?.sorted.move(undefined, { entry: 'x', ends: Infinity })
    expect(read(world, { isSkipped: true, r: 3 })).toMatchObject({ entries: [...'abcx'], isCertain: false })
    expect(read(world, { limit: 0, r: 3 })).toBeUndefined()
  })

  it('reads enough replicas to overlap a write, even if r does not', () => {
    const world = listedWorld(3)
    for (const node of world.nodes.values()) {
      const { sorted } = node.dispatcher?.engine.indexes.all[0] ?? {}
      sorted?.move(undefined, { entry: `only on ${node.node}`, ends: Infinity })
    }
    expect([3, 1].map((w) => (sharedKeys(world, { r: 1, from: 'o' }, w) as string[]).length)).toEqual([1, 3])
  })

  it.each([1, 2, 3])('uses the other replicas while node %i is dead or incomplete', (node) => {
    const world = listedWorld(4)
    sendAway(world, [node])
    place(world, 'd', 1)
    expect([sharedKeys(world), sharedKeys(world, { r: 3 })]).toEqual([[...'abcd'], undefined])
    world.start()
    settle(world)
    keys(world, { ...forAll, r: 3 })
    expect(sharedKeys(world, { r: 3 })).toEqual([...'abcd'])
  })

  it('does not count replicas for which other nodes store hints', () => {
    const world = listedWorld(5, 6)
    const key = keyLedBy(world, 1)
    const [, second, third, ...keepers] = preference(world, key) as [NodeId, NodeId, NodeId]
    sendAway(world, [second, third])
    place(world, key, 1, { w: 3, dw: 3 })
    for (const keeper of keepers) for (const owner of [second, third]) separate(world, keeper, owner)
    world.start()
    world.pass(100)
    expect(sharedKeys(world)).toBeUndefined()
  })

  it('is discarded if the bucket is cleared, or a node dies, during the read', () => {
    const world = listedWorld(6)
    afterFirstReplica(() => world.kill(1))
    expect(sharedKeys(world, { r: 1 })).toBeUndefined()
    settle(world)
    keys(world, { ...forAll, r: 3 })
    expect(sharedKeys(world)).toEqual([...'abc'])
    afterFirstReplica(() => world.generations.set(simBucket, 1))
    expect(sharedKeys(world)).toBeUndefined()
  })

  it('leaves the loading of entries to a request', () => {
    const world = listedWorld(7)
    untilFlushed(world)
    world.crash('process')
    world.start()
    settle(world)
    expect(sharedKeys(world)).toBeUndefined()
    expect(keys(world)).toEqual([...'abc'])
    expect(sharedKeys(world)).toEqual([...'abc'])
  })

  it.each([
    ['an automatic key list', listing],
    ['an index that is not declared', byPlace],
  ])('keeps %s alive on every node, with one request in ten seconds', (_name, asked) => {
    const world = startWorld({ seed: 8, nodes: 3 })
    const all = [...world.nodes.values()].flatMap(({ dispatcher }) => dispatcher?.engine.indexes ?? [])
    for (const indexes of all) indexes.declare([])
    ask(world, { ...asked, ...forAll })
    const lists = all.map((indexes) => indexes.all[0])
    let requests = 0
    for (let seconds = 0; seconds < 720; seconds += 4) {
      world.pass(4_000)
      if (read(world, asked) !== unkept) continue
      requests++
      ask(world, { ...asked, ...forAll })
    }
    expect(requests).toBe(60)
    expect(all.map((indexes, at) => indexes.all[0] === lists[at])).toEqual([true, true, true])
  })

  it('asks the nodes to make an automatic key list permanent', () => {
    const world = startWorld({ seed: 9, nodes: 3 })
    ask(world, listing)
    expect([sharedKeys(world, listing), sharedKeys(world)]).toEqual([[], unkept])
    keys(world, forAll)
    world.pass(700_000)
    expect([sharedKeys(world, listing), sharedKeys(world)]).toEqual([[], []])
  })

  it('is not certain in a last-write-wins bucket that has had a shadowed value', () => {
    const world = listedWorld(10)
    place(world, 's', 1, { conflicts: 'siblings', w: 3 })
    place(world, 's', 2, { conflicts: 'siblings', w: 3, expires: world.wall() + 1_000 })
    const isCertain = (conflicts: Range['conflicts']) => read(world, { isSkipped: true, conflicts })
    expect([isCertain('siblings'), isCertain('last-write-wins')]).toMatchObject([
      { isCertain: true },
      { isCertain: false },
    ])
  })
})

it('ranges fail with index-too-large while the memory of the lists cannot grow, and writes continue', () => {
  const world = startWorld({ seed: 11, nodes: 1 })
  const alone = { r: 1, n: 1, limit: 1 }
  expect(keys(world, alone)).toEqual([])
  const grow = vi.spyOn(nodeOf(world, 1).listMemory as SharedArrayBuffer, 'grow').mockImplementation(() => {
    throw new RangeError('out of memory')
  })
  const padding = '.'.repeat(2_000)
  for (let at = 0; at < 50; at++) place(world, `${at}${padding}`, at, { w: 1, dw: 0 })
  expect([sharedKeys(world, alone), keys(world, alone)]).toEqual([unkept, 'index-too-large'])
  grow.mockRestore()
  world.pass(60_000)
  expect([keys(world, alone), sharedKeys(world, alone)]).toEqual([[`0${padding}`], [`0${padding}`]])
})
