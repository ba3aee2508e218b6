// The memory that a node uses for a bucket of level `memory` is bounded by the objects that its buffer holds.

import { describe, expect, it } from 'vitest'
import { startWorld } from '../../lab/sim/helpers.js'
import { keysListedAt, memoryAt } from '../../lab/sim/internals.js'

describe('a memory-only bucket that is used as a cache', () => {
  it('tracks at most three times as many keys as it holds, after most of 20,000 were evicted', () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    for (let i = 0; i < 20_000; i++) {
      world.client.put(`some key ${i}`, 'x'.repeat(500), {
        w: 1,
        level: 'memory',
        conflicts: 'last-write-wins',
      })
      if (i % 50 === 0) world.pass(20)
    }
    world.pass(5_000)
    const listed = keysListedAt(world, 1)
    expect(listed).toBeGreaterThan(0)
    expect(listed).toBeLessThanOrEqual(3 * memoryAt(world, 1).objects)
  })
})
