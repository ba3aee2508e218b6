// Deleted objects stay deleted. The paper does not cover this, and Riak and Cassandra have had such bugs. A
// tombstone is reaped when all its replicas hold it and nothing can bring back the values that it replaced:
// no replica that is down, no hint, and no message in flight. The passage of time alone is never enough.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { sign } from '../../../dist/core/merkle/signature.js'
import { singleAddress, vnodeAddress } from '../../../dist/core/protocol/address.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey, textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  copyAt,
  diskAt,
  drainHints,
  expectNoTrace,
  hintsOf,
  keyLedBy,
  mustGet,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  sendAway,
  separate,
  settle,
  startWorld,
  untilFlushed,
  values,
} from '../../lab/sim/helpers.js'
import { runs } from '../../support/runs.js'

const hour = 3_600_000
/** Far longer than any tombstone or message lives in these tests. It is an hour in the long test run. */
const ages = Math.max(hour / 10, runs(hour))
const latest = { conflicts: 'last-write-wins' } as const

/**
 * Returns a world that keeps tombstones for at least two seconds, the longest time that a replicated write
 * can be in flight.
 */
function reapingWorld(seed: number, nodes = 5): World {
  return startWorld({ seed, nodes, reapAfterMs: 2_000, antiEntropyEveryMs: 2_000 })
}

function reaped(world: World): number {
  return [...world.nodes.values()].reduce(
    (sum, { dispatcher: host }) => sum + (host?.actors.reaper.reaped ?? 0),
    0,
  )
}

/** Reads the key, and deletes the versions that it found. */
function remove(world: World, key: string, w = 2): void {
  const read = mustGet(world, key, latest)
  const clock = read.object?.clock ?? []
  const stamp = Math.max(0, ...(read.object?.siblings ?? []).map((each) => each.stamp))
  mustPut(world, key, '', { ...latest, change: 'delete', context: { clock, stamp }, w })
}

function isTombstone(world: World, node: NodeId, key: string): boolean {
  return copyAt(world, node, key)?.siblings.every(({ deleted }) => deleted) === true
}

/** Reaps by time alone: every node drops the tombstone, whatever the others hold. */
function forgetByTime(world: World, key: string): void {
  const internal = internalKey(key)
  const hash = hashOf(world.ring, internal)
  for (const { node, dispatcher: host } of world.nodes.values()) {
    const copy = host === undefined ? undefined : copyAt(world, node, key)
    if (copy === undefined) continue
    const signature = { high: 0, low: 0 }
    sign(encodeObject(copy, hash), hash, signature)
    const to = vnodeAddress(node, partitionOfKey(world, key))
    const message = { type: 'reap', key: internal, hash, ...signature } as const
    nodeOf(world, node).dispatcher?.receive({ to, from: to, request: 0, deadline: 0, message })
    world.wake(nodeOf(world, node))
  }
  world.pass(100)
}

function pauseHints(world: World, keeper: NodeId, owner: NodeId, paused: boolean): void {
  const to = singleAddress('hinted-handoff', keeper)
  const message = { type: 'pause-hints', owner, paused } as const
  nodeOf(world, keeper).dispatcher?.receive({ to, from: to, request: 0, deadline: 0, message })
  world.wake(nodeOf(world, keeper))
  world.pass(1)
}

describe('a deleted object', () => {
  it('is reaped at every node, in memory and on disk, and a value that is written later stays', () => {
    const world = reapingWorld(1)
    mustPut(world, 'a', 'old', { ...latest, w: 3 })
    mustPut(world, 'b', 'kept', { ...latest, w: 3 })
    remove(world, 'a')
    expect(preference(world, 'a').filter((node) => isTombstone(world, node, 'a'))).toHaveLength(3)
    world.pass(60_000)
    expectNoTrace(world, 'a')
    expect(reaped(world)).toBe(1)
    expect(values(world, 'b', latest)).toEqual(['kept'])
    mustPut(world, 'a', 'new', { ...latest, w: 3 })
    world.pass(ages)
    expect(values(world, 'a', { ...latest, r: 3 })).toEqual(['new'])
  })

  it('in a bucket with siblings is also reaped, unless a sibling survived the delete', () => {
    const world = reapingWorld(2)
    const first = mustPut(world, 'a', 'seen', { w: 3 })
    mustPut(world, 'b', 'seen', { w: 3 })
    mustPut(world, 'b', 'unseen', { w: 3 })
    const b = mustGet(world, 'b').object?.siblings.find(
      ({ value }) => Buffer.from(value).toString() === 'seen',
    )
    const seen = { clock: [{ ...(b?.dot ?? { actor: 1, counter: 1 }), time: 0 }], stamp: b?.stamp ?? 0 }
    mustPut(world, 'a', '', { change: 'delete', context: first.context, w: 3 })
    mustPut(world, 'b', '', { change: 'delete', context: seen, w: 3 })
    world.pass(60_000)
    expectNoTrace(world, 'a')
    expect(values(world, 'b', { r: 3 })).toEqual(['unseen'])
  })

  it('is kept for the configured time, and forever without that option', () => {
    const world = startWorld({ seed: 3, nodes: 4, reapAfterMs: ages })
    mustPut(world, 'a', 'old', { ...latest, w: 3 })
    remove(world, 'a', 3)
    world.pass(ages - 60_000)
    expect(isTombstone(world, preference(world, 'a')[0] as NodeId, 'a')).toBe(true)
    world.pass(ages)
    expectNoTrace(world, 'a')

    const forEver = startWorld({ seed: 3, nodes: 4 })
    mustPut(forEver, 'a', 'old', { ...latest, w: 3 })
    remove(forEver, 'a', 3)
    forEver.pass(ages)
    expect(isTombstone(forEver, preference(forEver, 'a')[0] as NodeId, 'a')).toBe(true)
  })

  it('is reaped by the new owner of its partition, although that reaper has already scanned the partition', () => {
    const world = startWorld({ seed: 6, nodes: 5, reapAfterMs: 120_000, antiEntropyEveryMs: 2_000 })
    mustPut(world, 'a', 'old', { ...latest, w: 3 })
    remove(world, 'a', 3)
    world.pass(100_000)
    const owners = Uint16Array.from(world.ring.owners)
    owners[partitionOfKey(world, 'a')] = preference(world, 'a')[1] as NodeId
    world.change(owners)
    expect(world.runUntil(() => world.ring.change === undefined, 60_000)).toBe(true)
    expect(isTombstone(world, preference(world, 'a')[0] as NodeId, 'a')).toBe(true)
    world.pass(ages)
    expectNoTrace(world, 'a')
  })

  it('of a bucket with a smaller n is reaped when those n replicas hold it', () => {
    const world = reapingWorld(4)
    mustPut(world, 'a', 'old', { ...latest, n: 2, w: 2 })
    mustPut(world, 'a', '', { ...latest, change: 'delete', n: 2, w: 2 })
    world.pass(60_000)
    expectNoTrace(world, 'a')
    expect(reaped(world)).toBe(1)
  })
})

describe('an expired object', () => {
  it('is reaped like a deleted one, and not before', () => {
    const world = reapingWorld(5)
    mustPut(world, 'a', 'for a minute', { ...latest, w: 3, expires: world.wall() + 60_000 })
    world.pass(50_000)
    expect(values(world, 'a', latest)).toEqual(['for a minute'])
    world.pass(60_000)
    expectNoTrace(world, 'a')
  })

  it('comes back if only a wrong clock made it expire, once the clock is corrected', () => {
    const world = startWorld({ seed: 6, nodes: 4, reapAfterMs: 60_000 })
    mustPut(world, 'a', 'for an hour', { ...latest, w: 3, expires: world.wall() + hour })
    world.pass(130_000)
    world.wallOffset += 24 * hour
    world.pass(50_000)
    world.wallOffset -= 24 * hour
    world.pass(300_000)
    expect(values(world, 'a', { ...latest, r: 3 })).toEqual(['for an hour'])
  })
})

describe('a tombstone is not reaped', () => {
  it('while one of its replicas is down with the old value, however long that lasts', () => {
    const world = reapingWorld(7)
    const [first, second, third] = preference(world, 'a') as [NodeId, NodeId, NodeId]
    mustPut(world, 'a', 'old', { ...latest, w: 3 })
    untilFlushed(world)
    sendAway(world, [third])
    remove(world, 'a')
    world.pass(ages)
    for (const node of [first, second]) expect(isTombstone(world, node, 'a'), `node ${node}`).toBe(true)
    expect(textsOf(diskAt(world, third, 'a'))).toEqual(['old'])
    world.start()
    drainHints(world)
    expect(values(world, 'a', latest)).toEqual([])
    world.pass(60_000)
    expectNoTrace(world, 'a')
  })

  it('by connected nodes, while a replica is cut off from them', () => {
    const world = reapingWorld(8)
    const [first, second, third] = preference(world, 'a') as [NodeId, NodeId, NodeId]
    mustPut(world, 'a', 'old', { ...latest, w: 3 })
    for (const node of [0, 1, 2, 3, 4, 5]) if (node !== third) separate(world, node, third)
    remove(world, 'a')
    world.pass(ages)
    for (const node of [first, second]) expect(isTombstone(world, node, 'a'), `node ${node}`).toBe(true)
    world.network.healAll()
    world.pass(120_000)
    expectNoTrace(world, 'a')
  })

  it('while a node holds a possibly older hint, which would resurrect the value if reaping went by time alone', () => {
    const story = (byTime: boolean) => {
      const world = reapingWorld(9)
      const key = keyLedBy(world, 1)
      const [, , third, fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
      sendAway(world, [third])
      // The fallback's hint has the old value, and an operator has paused its delivery.
      mustPut(world, key, 'zombie', { ...latest, w: 3 })
      pauseHints(world, fourth, third, true)
      world.start()
      world.pass(5_000)
      remove(world, key)
      world.pass(ages)
      expect(hintsOf(world)).toEqual({ [`${fourth}->${third}`]: 1 })
      expect(isTombstone(world, third, key)).toBe(true)
      if (byTime) forgetByTime(world, key)
      pauseHints(world, fourth, third, false)
      drainHints(world)
      world.pass(60_000)
      return { world, key }
    }
    const { world, key } = story(false)
    expectNoTrace(world, key)
    const other = story(true)
    expect(values(other.world, other.key, { ...latest, r: 3 })).toEqual(['zombie'])
  })

  it('while it is in a hint, and a value written before the delivery survives it', () => {
    const world = reapingWorld(10)
    const key = keyLedBy(world, 2)
    const [, , third, fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    mustPut(world, key, 'old', { ...latest, w: 3 })
    sendAway(world, [third])
    remove(world, key, 3)
    pauseHints(world, fourth, third, true)
    world.start()
    world.pass(ages)
    mustPut(world, key, 'new', { ...latest, w: 3 })
    pauseHints(world, fourth, third, false)
    drainHints(world)
    world.pass(60_000)
    expect(values(world, key, { ...latest, r: 3 })).toEqual(['new'])
  })
})

describe('late messages', () => {
  it('a replicated write of the old value is refused if it was in flight for too long', () => {
    const world = reapingWorld(11)
    const [first] = preference(world, 'a') as [NodeId]
    mustPut(world, 'a', 'old', { ...latest, w: 3 })
    const internal = internalKey('a')
    const hash = hashOf(world.ring, internal)
    const object = encodeObject(copyAt(world, first, 'a') as never, hash)
    const to = vnodeAddress(first, partitionOfKey(world, 'a'))
    const message = { type: 'replicate', key: internal, hash, object, level: 'memory' } as const
    const late = { to, from: to, request: 0, deadline: world.now() + 2_000, message }
    remove(world, 'a', 3)
    world.pass(60_000)
    expectNoTrace(world, 'a')
    nodeOf(world, first).dispatcher?.receive(late)
    world.wake(nodeOf(world, first))
    world.pass(10)
    expectNoTrace(world, 'a')
  })

  it('a write with an earlier timestamp does not lose to a tombstone that has been reaped', () => {
    const world = reapingWorld(12)
    const [first, second] = preference(world, 'a') as [NodeId, NodeId]
    world.wallOffset += 5_000
    mustPut(world, 'a', 'old', { ...latest, w: 3 })
    remove(world, 'a', 3)
    world.wallOffset -= 5_000
    world.pass(120_000)
    expectNoTrace(world, 'a')
    mustPut(world, 'a', 'new', { ...latest, w: 3, coordinator: second })
    settle(world)
    expect(textsOf(copyAt(world, first, 'a'))).toEqual(['new'])
  })
})
