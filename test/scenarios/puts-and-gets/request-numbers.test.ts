// Request numbers have 32 bits. After the last one, a node wraps around to 1.

import { describe, expect, it } from 'vitest'
import { settle, startWorld } from '../../lab/sim/helpers.js'
import { firstAfterWrap, wrapSoon } from '../../lab/sim/request-numbers.js'
import { Workload } from '../../lab/sim/workload.js'

describe('request numbers', () => {
  it.each([1, 2, 3])(
    'wrap around under load, and no response is matched to the wrong request (seed %i)',
    (seed) => {
      const world = startWorld({ seed, nodes: 4, partitions: 4, antiEntropyEveryMs: 500, reapAfterMs: 2_000 })
      wrapSoon(world, 20)
      const write = { w: 2, dw: 1, timeoutMs: 2_000 }
      const workload = new Workload(world, {
        steps: 300,
        keys: 4,
        write,
        r: 2,
        regular: true,
        nemesis: (_world, random) => {
          if (random() < 0.02) world.kill(1 + Math.floor(random() * 4))
        },
      })
      workload.run()
      settle(world)
      world.pass(30_000)
      expect(workload.finish().lost).toEqual([])
      expect(firstAfterWrap(world)).toBe(true)
    },
  )
})
