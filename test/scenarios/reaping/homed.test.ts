// In a bucket with a home, a tombstone is kept until the home has it. Otherwise the old value could come back
// from another host.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { simBucket } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  copyAt,
  expectNoTrace,
  mustPut,
  preference,
  startWorld,
  untilFlushed,
} from '../../lab/sim/helpers.js'
import { isForgetting } from '../../lab/sim/internals.js'

const latest = { conflicts: 'last-write-wins' } as const

function reapingWorld(seed: number): World {
  return startWorld({ seed, nodes: 4, reapAfterMs: 2_000, antiEntropyEveryMs: 2_000 })
}

/** Writes and then deletes the key. Returns the timestamp of the tombstone. */
function remove(world: World, key: string): number {
  mustPut(world, key, 'old', { ...latest, w: 3 })
  return mustPut(world, key, '', { ...latest, change: 'delete', w: 3 }).context.stamp
}

function hasTombstone(world: World, key: string): boolean {
  return copyAt(world, preference(world, key)[0] as NodeId, key)?.siblings[0]?.deleted === true
}

describe('a tombstone of a bucket with a home', () => {
  it('is kept until the home has it, even across node restarts', () => {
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

  it('is kept after a process restart until the replicator has reported what the home has', () => {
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

  it('is kept if the bucket gets its home after the nodes have agreed to reap it', () => {
    const world = reapingWorld(3)
    remove(world, 'a')
    expect(world.runUntil(() => isForgetting(world), 60_000)).toBe(true)
    world.homes.set(simBucket, true)
    world.pass(60_000)
    expect(hasTombstone(world, 'a')).toBe(true)
  })
})

it('a tombstone of a bucket without a home is reaped as usual', () => {
  const world = reapingWorld(4)
  world.homes.set('other', true)
  remove(world, 'a')
  world.pass(60_000)
  expectNoTrace(world, 'a')
})
