// Queues stay correct when processes are delayed, crash or lose messages at any point, and after the restore
// of a live backup (simulation.ts). `RINGSPUN_RUNS=50` runs 2,000 seeds.

import { expect, test } from 'vitest'
import { bullmq } from '../../../dist/adapters/bullmq.js'
import { freshSeeds } from '../../support/rotation.js'
import { seeds } from '../../support/runs.js'
import { simulate } from './simulation.js'

/**
 * Regression seeds. races.test.ts pins their interleavings, since a change to the backend can shift what a
 * seed does.
 */
const pinned = [80, 100, 103, 196, 201, 409]

test.each([...new Set([...seeds(1, 40), ...pinned, ...freshSeeds(25)])])(
  'no invariant of the queues is violated with seed %i',
  async (seed) => {
    expect(await simulate(bullmq, seed)).toEqual([])
  },
)

// Seed 15 reuses a custom id, and seed 30 loses the acknowledgement of a flow's commit. Seed 65213039
// restores a child's result together with the child, but without its own children. In seed 357334041, a
// restored parent is taken just after its child has failed.
test.each([...new Set([...seeds(1, 40), 15, 30, 65213039, 357334041, ...freshSeeds(50).slice(25)])])(
  'the invariants hold if an outage follows each lost acknowledgement, with seed %i',
  async (seed) => {
    expect(await simulate(bullmq, seed, true)).toEqual([])
  },
)
