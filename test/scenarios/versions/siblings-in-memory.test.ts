// Siblings in a memory-only bucket. A node may evict its replica when memory is full, while other replicas
// still hold values that it coordinated. Its next writes must not claim to replace those values.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import {
  keyLedBy,
  mustPut,
  preference,
  separate,
  settle,
  startLedWorld,
  values,
} from '../../lab/sim/helpers.js'
import { memoryAt } from '../../lab/sim/internals.js'

describe('a coordinator that has evicted its replica', () => {
  it('loses no value that others hold, however many writes it coordinates afterwards', () => {
    const world = startLedWorld({ seed: 5, nodes: 3 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    const options = { level: 'memory', coordinator: first } as const
    separate(world, first, third)
    mustPut(world, key, 'v0', { ...options, w: 2 })
    mustPut(world, key, 'v1', { ...options, w: 2 })
    const internal = internalKey(key)
    memoryAt(world, first).remove(internal, hashOf(world.ring, internal))
    separate(world, first, second)
    mustPut(world, key, 'v2', { ...options, w: 1 })
    mustPut(world, key, 'v3', { ...options, w: 1 })
    world.network.healAll()
    settle(world)
    expect(values(world, key, { r: 3 })).toEqual(['v0', 'v1', 'v2', 'v3'])
  })
})
