// Envelopes that are corrupted in transit. The receiver drops a frame with a wrong checksum, and the decoder
// reports any corruption as malformed input. An object in a response has its own checksum, which the reader
// verifies.

import { describe, expect, it } from 'vitest'
import { setNetwork, settle, startWorld } from '../../lab/sim/helpers.js'
import { Workload } from '../../lab/sim/workload.js'

describe('a network that corrupts messages', () => {
  it.each([1, 2, 3, 4])(
    'loses no acknowledged write, and no read returns a corrupt value (seed %i)',
    (seed) => {
      const world = startWorld({
        seed,
        nodes: 4,
        partitions: 8,
        antiEntropyEveryMs: 500,
        reapAfterMs: 2_000,
        gossipEveryMs: 500,
        network: { damage: 0.1, gathers: seed % 2 === 0, duplication: 0.1 },
        ...(seed === 3 && { hash: 'md5' as const }),
      })
      const write = { w: 2, dw: 1, timeoutMs: 1_000 }
      const workload = new Workload(world, { steps: 250, keys: 3, write, r: 2, regular: true })
      workload.run()
      setNetwork(world, { damage: 0, duplication: 0 })
      settle(world, 30_000)
      const { lost, acknowledged } = workload.finish()
      expect(lost).toEqual([])
      expect(acknowledged).toBeGreaterThan(20)
    },
  )
})
