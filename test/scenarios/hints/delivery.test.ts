// Delivery of hints: every hint is delivered, without endless rounds or growing numbers of timers.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import {
  hintsOf,
  keyLedBy,
  mustPut,
  nodeOf,
  preference,
  put,
  sendAway,
  separate,
  settle,
  startLedWorld,
  startWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { holdsHint, refuseCopies, timersOf } from '../../lab/sim/internals.js'
import { seeds } from '../../support/runs.js'

describe('a hint of a memory-only bucket', () => {
  /**
   * Runs the scenario. `lastAt` is the start time of a final put. Without it, the scenario runs until the
   * hint is delivered.
   */
  function story(seed: number, lastAt?: number) {
    const world = startLedWorld({ seed, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, , fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    const options = { level: 'memory', coordinator: first, conflicts: 'last-write-wins' } as const
    // The coordinator cannot reach the second node. The fourth node stores a hint for it, and soon delivers
    // it.
    separate(world, first, second)
    world.client.put(key, 'v0', { ...options, w: 2 })
    world.pass(1_500)
    mustPut(world, key, 'v1', { ...options, w: 3 })
    expect(holdsHint(world, fourth, second, key)).toBe(true)
    if (lastAt !== undefined) {
      world.pass(lastAt - world.now())
      mustPut(world, key, 'v2', { ...options, w: 3 })
    } else world.runUntil(() => !holdsHint(world, fourth, second, key))
    return { world, key, keeper: fourth, owner: second }
  }

  it('is not lost when it is overwritten just after its delivery', () => {
    const stranded: string[] = []
    for (const seed of seeds(1, 20)) {
      const deliveredAt = story(seed).world.now()
      for (const before of [0.05, 0.1, 0.15, 0.2, 0.25, 0.3]) {
        const { world, key, keeper, owner } = story(seed, deliveredAt - before)
        world.network.healAll()
        // All nodes are up and all links work, so all hints must be delivered.
        settle(world, 60_000)
        const each = valuesAtEach(world, key).map(([value]) => value)
        if (each.some((value) => value !== 'v2') || holdsHint(world, keeper, owner, key))
          stranded.push(
            `seed ${seed}, ${before} ms: ${each}, still kept: ${holdsHint(world, keeper, owner, key)}`,
          )
      }
    }
    expect(stranded).toEqual([])
  })
})

describe('hint delivery timers', () => {
  it('do not multiply with every change of node state', () => {
    const world = startWorld({ seed: 2, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [, second, , fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    sendAway(world, [second])
    mustPut(world, key, 'v', { w: 3, conflicts: 'last-write-wins' })
    // The primary is up, but refuses the hint, for example because too much of its buffer is unflushed.
    world.spawn(second)
    world.runUntil(() => nodeOf(world, second).dispatcher !== undefined)
    refuseCopies(world, second)
    const other = [1, 2, 3, 4, 5].find((node) => node !== second && node !== fourth) as NodeId
    world.pass(1_000)
    expect(hintsOf(world)).toEqual({ [`${fourth}->${second}`]: 1 })
    // Another node is slow now and then.
    for (let i = 0; i < 200; i++) {
      world.notifySupervisor({ type: 'node-slow', node: other, silentMs: 300 })
      world.pass(300)
      world.notifySupervisor({ type: 'node-responsive', node: other })
      world.pass(300)
    }
    world.pass(1_000)
    expect(timersOf(world, fourth, 'hints-due')).toBeLessThanOrEqual(2)
  })
})

describe('a fallback whose memory is full', () => {
  it('is not retried over and over until the deadline', () => {
    const world = startWorld({ seed: 3, nodes: 4 })
    const key = keyLedBy(world, 1)
    const [, second, , fourth] = preference(world, key) as [NodeId, NodeId, NodeId, NodeId]
    sendAway(world, [second])
    refuseCopies(world, fourth)
    const before = world.transcript.lines.length
    const response = put(world, key, 'v', { w: 3, conflicts: 'last-write-wins', timeoutMs: 5_000 })
    const asked = world.transcript.lines.slice(before).filter((line) => line.includes('store-hint')).length
    expect({ response, asked }).toMatchObject({ response: { type: 'put-failed' } })
    expect(asked).toBeLessThanOrEqual(3)
  })
})
