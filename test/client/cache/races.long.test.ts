// Runs random schedules of loads and invalidations on four threads. The values are constantly being
// refreshed, which the simulation of processes does not do. RINGSPUN_RUNS=3 runs ten thousand schedules.

import { expect, test } from 'vitest'
import { runs, seeds } from '../../support/runs.js'
import { openSmall } from '../helpers.js'
import { race } from './races.js'

const schedules = runs(400)

test.each(seeds(1, 3))(
  'no call returns a value that was invalidated before the call started (seed %i)',
  async (seed) => {
    const { faults, loads } = await race(await openSmall(), schedules, seed, true)
    expect(faults).toEqual([])
    expect(loads).toBeGreaterThan(schedules)
  },
  600_000,
)
