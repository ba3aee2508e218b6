// Deleted objects of buckets with a home: their tombstones stay until the home has them, or the old values would come back from other hosts.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../src/base/units.js'
import { simBucket } from '../../../src/lab/sim/client.js'
import type { World } from '../../../src/lab/sim/world.js'
import {
  copyAt,
  expectNoTrace,
  mustPut,
  preference,
  startWorld,
  untilFlushed,
} from '../../lab/sim/helpers.js'
import { isForgetting } from '../../lab/sim/looks.js'

const latest = { conflicts: 'last-write-wins' } as const

function reapingWorld(seed: number): World {
  return startWorld({ seed, nodes: 4, reapAfterMs: 2_000, antiEntropyEveryMs: 2_000 })
}

/** Answers the stamp of the tombstone. */
function remove(world: World, key: string): number {
  mustPut(world, key, 'old', { ...latest, w: 3 })
  return mustPut(world, key, '', { ...latest, change: 'delete', w: 3 }).context.stamp
}

function hasTombstone(world: World, key: string): boolean {
  return copyAt(world, preference(world, key)[0] as NodeId, key)?.siblings[0]?.deleted === true
}

describe('a tombstone of a bucket with a home', () => {
  it('stays until the home has it, and also while nodes begin new lives', () => {
    const world = reapingWorld(1)
    world.homes.set(simBucket, true)
    const stamp = remove(world, 'a')
    world.pass(60_000)
    world.homes.keepFrom(stamp)
    for (const node of world.nodes.keys()) {
      world.kill(node)
      world.pass(20_000)
    }
    expect(hasTombstone(world, 'a')).toBe(true)
    world.homes.keepFrom(stamp + 1)
    world.pass(60_000)
    expectNoTrace(world, 'a')
  })

  it('stays after a restart until the carrier has said what the home has', () => {
    const world = reapingWorld(2)
    world.homes.set(simBucket, true)
    const stamp = remove(world, 'a')
    untilFlushed(world)
    world.homes.keepFrom(stamp + 1)
    world.crash('process')
    world.start()
    world.pass(60_000)
    expect(hasTombstone(world, 'a')).toBe(true)
    world.homes.keepFrom(stamp + 1)
    world.pass(60_000)
    expectNoTrace(world, 'a')
  })

  it('stays when the bucket gets its home after the nodes have agreed to forget it', () => {
    const world = reapingWorld(3)
    remove(world, 'a')
    expect(world.runUntil(() => isForgetting(world), 60_000)).toBe(true)
    world.homes.set(simBucket, true)
    world.pass(60_000)
    expect(hasTombstone(world, 'a')).toBe(true)
  })
})

it('a tombstone of another bucket is forgotten as ever', () => {
  const world = reapingWorld(4)
  world.homes.set('other', true)
  remove(world, 'a')
  world.pass(60_000)
  expectNoTrace(world, 'a')
})
