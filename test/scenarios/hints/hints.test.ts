// Hinted handoff (Dynamo 4.6): a write goes to the first N healthy nodes. Fallbacks store the writes that a
// node misses while it is down, separately from their own objects, and deliver them when it is up again. The
// nodes in these tests die but keep their memory, so only hints can bring them the missed writes.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { hintKey } from '../../../dist/core/protocol/hint.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import {
  copyAt,
  drainHints,
  get,
  hasNoHints,
  hintsOf,
  keyLedBy,
  mustGet,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  put,
  sendAway,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { fillHintsFor } from '../../lab/sim/internals.js'
import { Workload } from '../../lab/sim/workload.js'
import { seeds } from '../../support/runs.js'

it('a primary that is back does not count in reads while a fallback keeps a hint for it', () => {
  const world = startWorld({ seed: 1, nodes: 4 })
  const key = keyLedBy(world, 1)
  const [first, second, third, fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
  mustPut(world, key, 'old', { w: 3, conflicts: 'last-write-wins' })
  sendAway(world, [first])
  // Delay the write to the third node and the hint's delivery to the first. The second and the fourth node
  // have the write, which makes a quorum.
  world.network.clog(second, third, 500)
  world.network.clog(fourth, first, 500)
  mustPut(world, key, 'new', { w: 2, conflicts: 'last-write-wins', coordinator: second })
  world.start()
  expect(world.runUntil(() => nodeOf(world, first).dispatcher !== undefined)).toBe(true)
  world.pass(20)
  // The replicas with the old value respond first.
  world.network.clog(second, 0, 20)
  expect(values(world, key, { r: 2, conflicts: 'last-write-wins' })).toEqual(['new'])
})

describe('when two of the three primaries are down', () => {
  it('every put succeeds, each fallback stores the hints for one primary, and the replicas converge later', () => {
    const world = startWorld({ seed: 1, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, third, fourth, fifth] = preference(world, key) as [
      NodeId,
      NodeId,
      NodeId,
      NodeId,
      NodeId,
    ]
    mustPut(world, key, 'before', { w: 3, conflicts: 'last-write-wins' })
    sendAway(world, [first, second])
    for (let i = 0; i < 20; i++) mustPut(world, key, `v${i}`, { w: 2, conflicts: 'last-write-wins' })
    for (let i = 0; i < 20; i++) mustPut(world, key, `w${i}`, { w: 3, conflicts: 'last-write-wins' })
    expect(hintsOf(world)).toEqual({ [`${fourth}->${first}`]: 1, [`${fifth}->${second}`]: 1 })
    // A hint is not one of the fallback's objects: it is neither stored under the key nor listed.
    expect(copyAt(world, fourth, key)).toBeUndefined()
    expect(copyAt(world, fifth, key)).toBeUndefined()
    expect(values(world, key, { r: 3, conflicts: 'last-write-wins' })).toEqual(['w19'])
    expect(valuesAtEach(world, key, 0)).toEqual([])

    world.start()
    drainHints(world)
    expect(valuesAtEach(world, key)).toEqual([['w19'], ['w19'], ['w19']])
    expect(copyAt(world, fourth, key)).toBeUndefined()
    expect(hasNoHints(nodeOf(world, third))).toBe(true)
  })

  it('puts with pw 2 are refused without effect, because they rule out a sloppy quorum', () => {
    const world = startWorld({ seed: 2, nodes: 5 })
    const key = keyLedBy(world, 1)
    sendAway(world, preference(world, key).slice(0, 2))
    for (let i = 0; i < 5; i++) {
      expect(put(world, key, 'never', { w: 2, pw: 2 })).toMatchObject({
        type: 'put-failed',
        code: 'unavailable',
        details: { needed: 2, pw: 2, atHome: 1, of: 3 },
      })
    }
    expect(hintsOf(world)).toEqual({})
    expect(values(world, key, { r: 1 })).toEqual([])
    expect(get(world, key, { r: 2, pr: 2 })).toMatchObject({ type: 'get-failed', code: 'unavailable' })
  })

  it('a restarted fallback recounts its hints, so that the limits still hold', () => {
    const world = startWorld({ seed: 13, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, , , fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    sendAway(world, [first])
    for (let i = 0; i < 300; i++) mustPut(world, `many-${i}`, 'x', { w: 3, conflicts: 'last-write-wins' })
    mustPut(world, key, 'x', { w: 3, conflicts: 'last-write-wins' })
    world.pass(3_000)
    const before = hintsOf(world)[`${fourth}->${first}`]
    expect(before).toBeGreaterThan(0)
    world.kill(fourth)
    world.runUntil(() => nodeOf(world, fourth).dispatcher !== undefined)
    world.pass(1_000)
    expect(hintsOf(world)[`${fourth}->${first}`]).toBe(before)
  })

  it('with pw 3 a put waits for a slow primary, and uses no fallback', () => {
    const world = startWorld({ seed: 12, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    for (const node of [second, third]) world.notifySupervisor({ type: 'node-slow', node, silentMs: 500 })
    world.pass(5)
    expect(
      nodeOf(world, first).dispatcher?.cluster.seen?.nodes.filter(({ state }) => state === 'slow'),
    ).toHaveLength(2)
    for (let i = 0; i < 5; i++) {
      expect(put(world, key, `v${i}`, { w: 3, pw: 3, conflicts: 'last-write-wins' })).toMatchObject({
        type: 'put-answered',
        stored: 3,
      })
    }
    expect(valuesAtEach(world, key)).toEqual([['v4'], ['v4'], ['v4']])
    // Without pw, fallbacks take the writes of slow primaries, unless the put needs those for a majority.
    mustPut(world, key, 'sloppy', { w: 1, conflicts: 'last-write-wins' })
    world.pass(5)
    expect(Object.keys(hintsOf(world)).length).toBe(2)
  })

  it('reads see hints immediately, from every thread', () => {
    const world = startWorld({ seed: 3, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    mustPut(world, key, 'a', { w: 3 })
    sendAway(world, [first, second])
    const { context } = mustPut(world, key, 'b', { w: 2 })
    expect(values(world, key, { r: 2 })).toEqual(['a', 'b'])
    mustPut(world, key, 'c', { w: 2, context, via: third })
    for (const via of [third, ...preference(world, key).slice(3)]) {
      expect(values(world, key, { r: 2, via })).toEqual(['a', 'c'])
    }
    // There is no hint for a key that was not written during the outage, so a read asks only the remaining
    // replicas.
    const other = keyLedBy(world, 1, 'other')
    expect(values(world, other, { r: 3 })).toEqual([])
  })
})

describe('when only one node of five is up', () => {
  it('all puts with w 1 succeed, and reach all replicas once the others return', () => {
    for (let alive = 1; alive <= 5; alive++) {
      const world = startWorld({ seed: 10 + alive, nodes: 5 })
      sendAway(
        world,
        [1, 2, 3, 4, 5].filter((node) => node !== alive),
      )
      const keys = Array.from({ length: 40 }, (_, i) => `k${i}`)
      for (const key of keys) mustPut(world, key, key, { w: 1, dw: 1 })
      for (const key of keys) expect(values(world, key, { r: 1 }), key).toEqual([key])
      world.start()
      drainHints(world)
      for (const key of keys) expect(valuesAtEach(world, key), key).toEqual([[key], [key], [key]])
    }
  })
})

describe('a hint', () => {
  it('is kept until the primary confirms it, so nothing is lost if the fallback dies during delivery', () => {
    for (const seed of seeds(20, 39)) {
      const world = startWorld({ seed, nodes: 5 })
      const keys = Array.from({ length: 300 }, (_, i) => `k${i}`).filter(
        (key) => preference(world, key)[0] === 1,
      )
      const keepers = new Set(keys.map((key) => preference(world, key)[3] as NodeId))
      sendAway(world, [1])
      for (const key of keys) mustPut(world, key, key, { w: 3 })
      world.start()
      // Stop a few turns into the delivery, at a different point for each seed.
      world.pass(190 + (seed - 20))
      for (const keeper of keepers) world.kill(keeper)
      world.pass(500)
      drainHints(world)
      settle(world)
      for (const key of keys)
        expect(valuesAtEach(world, key), `${key} in seed ${seed}`).toEqual([[key], [key], [key]])
    }
  })

  it('is as durable as an object, and is delivered after a power failure', () => {
    const world = startWorld({ seed: 41, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second] = preference(world, key) as [NodeId, NodeId]
    sendAway(world, [first, second])
    mustPut(world, key, 'v', { w: 3, dw: 3, level: 'disk' })
    world.crash('power')
    world.start()
    settle(world)
    drainHints(world)
    expect(valuesAtEach(world, key)).toEqual([['v'], ['v'], ['v']])
  })

  it('preserves siblings and deletions', () => {
    const world = startWorld({ seed: 42, nodes: 5 })
    const [kept, gone] = [keyLedBy(world, 1, 'kept'), keyLedBy(world, 1, 'gone')]
    mustPut(world, kept, 'a', { w: 3 })
    const { context } = mustPut(world, gone, 'a', { w: 3 })
    sendAway(world, [1])
    mustPut(world, kept, 'b', { w: 3 })
    mustPut(world, kept, 'c', { w: 3 })
    mustPut(world, gone, '', { w: 3, change: 'delete', context })
    world.start()
    drainHints(world)
    const all = ['a', 'b', 'c']
    expect(valuesAtEach(world, kept)).toEqual([all, all, all])
    expect(valuesAtEach(world, gone)).toEqual([[], [], []])
    expect(copyAt(world, 1, gone)?.siblings).toMatchObject([{ deleted: true }])
  })

  it('of a memory-only bucket is delivered without ever being written to disk', () => {
    const world = startWorld({ seed: 43, nodes: 5 })
    const key = keyLedBy(world, 1)
    const keeper = preference(world, key)[3] as NodeId
    sendAway(world, [1])
    mustPut(world, key, 'v', { w: 3, level: 'memory' })
    expect(hintsOf(world)).toEqual({ [`${keeper}->1`]: 1 })
    world.pass(5_000)
    expect(nodeOf(world, keeper).dispatcher?.engine.journal.counters.flushed).toBe(0)
    world.start()
    drainHints(world)
    expect(valuesAtEach(world, key)).toEqual([['v'], ['v'], ['v']])
  })

  it('that is corrupt on disk is deleted, and does not delay other hints', () => {
    const world = startWorld({ seed: 44, nodes: 5 })
    const keys = Array.from({ length: 200 }, (_, i) => `k${i}`).filter(
      (key) => preference(world, key)[0] === 1,
    )
    sendAway(world, [1])
    for (const key of keys) mustPut(world, key, key, { w: 3, dw: 3, level: 'disk' })
    world.crash('process')
    const damaged = keys[0] as string
    const row = objectRow(partitionOfKey(world, damaged), hintKey(1, internalKey(damaged)))
    const { disk } = nodeOf(world, preference(world, damaged)[3] as NodeId)
    disk.commit([{ row, value: Buffer.from('nonsense that is no object') }], 'disk', () => {})
    world.pass(10)
    world.start()
    settle(world)
    drainHints(world)
    for (const key of keys) {
      const [first, ...others] = valuesAtEach(world, key)
      expect(others, key).toEqual([[key], [key]])
      if (key !== damaged) expect(first, key).toEqual([key])
    }
  })

  it('is stored outside the key range of its bucket', () => {
    expect(hintKey(3, internalKey('k')).startsWith(internalKey(''))).toBe(false)
  })
})

describe('a fallback without room for more hints', () => {
  function fullWorld(seed: number) {
    const world = startWorld({ seed, nodes: 5 })
    const key = keyLedBy(world, 1)
    sendAway(world, [1])
    mustPut(world, key, 'v0', { w: 3, conflicts: 'last-write-wins' })
    fillHintsFor(world, 1)
    return { world, key }
  }

  it('refuses the hint, and the write succeeds with the primaries that are up', () => {
    const { world, key } = fullWorld(50)
    for (let i = 1; i < 10; i++) mustPut(world, key, `v${i}`, { w: 2, conflicts: 'last-write-wins' })
    expect(values(world, key, { r: 2, conflicts: 'last-write-wins' })).toEqual(['v9'])
  })

  it('still stores the hint if the write would otherwise fail', () => {
    const { world, key } = fullWorld(51)
    const { stored } = mustPut(world, key, 'v1', { w: 3, conflicts: 'last-write-wins' })
    expect(stored).toBe(3)
  })
})

describe('when nodes go down and return at any moment', () => {
  it('no acknowledged write is lost, and all hints are eventually delivered', () => {
    for (const seed of seeds(1, 60)) {
      const world = startWorld({ seed: 6_000 + seed, nodes: 5 })
      const away = new Set<NodeId>()
      const workload = new Workload(world, {
        steps: 80,
        keys: 4,
        write: { w: 1 + (seed % 3), dw: seed % 2, timeoutMs: 2_000 },
        r: 2,
        nemesis: (each, random) => {
          const chance = random()
          const node = 1 + Math.floor(random() * 5)
          if (chance < 0.06 && nodeOf(each, node).dispatcher !== undefined) {
            sendAway(each, [node])
            away.add(node)
          } else if (chance < 0.12 && away.delete(node)) each.spawn(node)
          else if (chance > 0.97 && nodeOf(each, node).dispatcher !== undefined) each.kill(node)
        },
      })
      workload.run()
      // The supervisor restarts killed nodes; the test restarts the others.
      world.pass(6_000)
      world.start()
      settle(world)
      drainHints(world)
      expect(workload.finish().lost, `seed ${seed}`).toEqual([])
    }
  })

  it('a write during which a replica dies continues with the next node', () => {
    for (const seed of seeds(70, 89)) {
      const world = startWorld({ seed, nodes: 5, network: { delayMsMin: 1, delayMsMax: 3 } })
      const key = keyLedBy(world, 1)
      const [, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
      const request = world.client.put(key, 'v', { w: 3, coordinator: 1 })
      world.pass((seed - 70) / 2)
      sendAway(world, [second, third])
      world.runUntil(() => request.response !== undefined)
      expect(request.response, `seed ${seed}`).toMatchObject({ type: 'put-answered', stored: 3 })
      expect(values(world, key, { r: 2 })).toEqual(['v'])
      world.start()
      drainHints(world)
      expect(valuesAtEach(world, key)).toEqual([['v'], ['v'], ['v']])
      expect(mustGet(world, key, { r: 3, pr: 3 }).object?.siblings).toHaveLength(1)
    }
  })
})
