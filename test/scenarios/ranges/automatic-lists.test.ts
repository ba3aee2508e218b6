// A key list that only listings asked for never makes them wait, lapses when it is unused, and gives way to
// the indexes that ranges need.

import { describe, expect, it } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import type { NodeId } from '../../../dist/base/units.js'
import { textsIn } from '../../../dist/core/protocol/key-list.js'
import type { RangeResponse, TryRange } from '../../../dist/core/protocol/range.js'
import { simBucket } from '../../../dist/lab/sim/client.js'
import { placeField } from '../../../dist/lab/sim/oracle.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { slicesMin } from '../../../dist/runtime/background/admission.js'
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
import { ask, byPlace, expectRight, keys, limitLists, place } from './helpers.js'

const build = { ifMissing: 'build' } as const
const listsOf = (world: World) =>
  [...world.nodes.values()].flatMap(({ dispatcher }) => dispatcher?.engine.indexes ?? [])
const automaticOf = (world: World) => listsOf(world).map((lists) => lists.report().listsAutomatic)

/** Returns the keys of a listing, and checks that the gateway did not pause for a retry. */
function list(world: World, asked: Partial<TryRange> = {}): string[] | 'declined' {
  const start = world.now()
  const response = ask(world, { type: 'try-range', ifMissing: 'decline', ...asked }) as RangeResponse
  expect(response.type).toBe('range-answered')
  expect(world.now() - start).toBeLessThan(50)
  return response.isCut ? 'declined' : textsIn(response.entries)
}

function listedWorld(seed: number): World {
  const world = startWorld({ seed, nodes: 3 })
  for (const key of ['a', 'b']) place(world, key, 1, { w: 3 })
  untilFlushed(world)
  expect(list(world)).toBe('declined')
  expect(automaticOf(world)).toEqual([0, 0, 0])
  expect(list(world, build)).toBe('declined')
  world.pass(1_000)
  expect(list(world)).toEqual(['a', 'b'])
  return world
}

function reopenAfter(world: World, minutes: number): number[] {
  world.pass(100)
  world.wallOffset += minutes * 60_000
  world.crash('process')
  world.start()
  settle(world)
  for (const lists of listsOf(world)) lists.declare([])
  world.pass(100)
  return listsOf(world).map(({ all }) => all.length)
}

function limitAutomatic(world: World, bytes: number): void {
  for (const lists of listsOf(world)) Object.defineProperty(lists, 'automaticBytesMax', { value: bytes })
}

describe('an automatic key list', () => {
  it('survives crashes, and is deleted after ten minutes in which it served no listing', () => {
    const world = listedWorld(1)
    expect(reopenAfter(world, 6)).toEqual([1, 1, 1])
    expect(list(world)).toEqual(['a', 'b'])
    expect(reopenAfter(world, 6)).toEqual([1, 1, 1])
    expect(list(world, { limit: 1 })).toBe('declined')
    world.pass(5 * 60_000)
    expect(automaticOf(world)).toEqual([0, 0, 0])
    // Only the owner row is left.
    expect(nodeOf(world, 1).disk.rowsWithin('x', 'y')).toHaveLength(1)
  })

  it('is built in slices while requests are late, although listings keep asking for it', () => {
    const lateness = { lateUntil: Number.POSITIVE_INFINITY, declareLate: () => {} }
    const world = startWorld({ seed: 9, nodes: 3, lateness })
    for (let at = 0; at < 100; at++) place(world, `k${at}`, at, { w: 3 })
    untilFlushed(world)
    const start = world.now()
    while (list(world, build) === 'declined' && world.now() - start < 30_000) world.pass(20)
    // Each partition takes at least one slice, and a node grants `slicesMin` per second.
    expect(world.now() - start).toBeGreaterThan((world.ring.partitions / 2 / slicesMin) * 1000)
    expect(list(world)).toHaveLength(100)
  })

  it('becomes permanent once a range uses it, and still serves listings', () => {
    const world = listedWorld(2)
    expect(keys(world, { r: 3 })).toEqual(['a', 'b'])
    expect(list(world, build)).toEqual(['a', 'b'])
    expect(reopenAfter(world, 60)).toEqual([1, 1, 1])
    expect(automaticOf(world)).toEqual([0, 0, 0])
  })

  it('declines while too few replicas are up, or while their hints are pending', () => {
    const world = startWorld({ seed: 4, nodes: 6 })
    const key = keyLedBy(world, 1)
    expect(list(world, build)).toEqual([])
    world.pass(100)
    const [, second, third, ...keepers] = preference(world, key) as [NodeId, NodeId, NodeId]
    sendAway(world, [second, third])
    place(world, key, 1, { w: 3, dw: 3 })
    expect(list(world, build)).toBe('declined')
    for (const keeper of keepers) for (const owner of [second, third]) separate(world, keeper, owner)
    world.start()
    world.pass(100)
    expect(list(world, build)).toBe('declined')
  })

  it('is dropped beyond its memory limit, which does not apply to a range', () => {
    const world = listedWorld(5)
    limitAutomatic(world, 10_000)
    for (let at = 0; at < 200; at++) place(world, `k${at}`, at, { level: 'memory' })
    expect(list(world, build)).toBe('declined')
    expect(automaticOf(world)).toEqual([0, 0, 0])
    world.pass(61_000)
    expect(list(world, build)).toBe('declined')
    world.pass(1_000)
    expect(automaticOf(world)).toEqual([0, 0, 0])
    expect(keys(world)).toHaveLength(202)
  })

  it('stays within its memory limit by flushing and unloading durable keys', () => {
    const world = listedWorld(6)
    limitAutomatic(world, 40_000)
    for (let at = 0; at < 1_000; at++) place(world, `k${at}`, at)
    world.pass(1_000)
    for (const lists of listsOf(world)) expect(lists.report().listBytes).toBeLessThan(60_000)
    expect(list(world, { from: 'k99', to: 'k99\u0100' })).toHaveLength(11)
    expectRight(world)
  })

  it('gives way to a larger declared index', () => {
    const world = listedWorld(7)
    for (const lists of listsOf(world)) lists.declare([[simBucket, [placeField]]])
    limitLists(world, { pinnedBytesMax: 50_000 })
    for (let at = 0; at < 200; at++) place(world, `k${at}`, at, { level: 'memory' })
    expect(automaticOf(world)).toEqual([0, 0, 0])
    expect(keys(world, byPlace)).toHaveLength(202)
  })

  it('is created for a limited number of buckets', () => {
    const world = startWorld({ seed: 8, nodes: 3 })
    for (let at = 0; at < limits.automaticListsMax; at++)
      expect(list(world, { ...build, prefix: `b${at}\0` })).toEqual([])
    expect(list(world, build)).toBe('declined')
  })
})
