// Runs random schedules of loads and invalidations on four threads. For half of the seeds, the values are
// constantly being refreshed. RINGSPUN_RUNS=3 runs about twenty thousand schedules.

import { expect, test } from 'vitest'
import { runs, seeds } from '../../support/runs.js'
import { openSmall } from '../helpers.js'
import { race } from './races.js'

const schedules = runs(400)

test.each(seeds(1, 6))(
  'no call returns a value that was invalidated before the call started (seed %i)',
  async (seed) => {
    const { faults, loads } = await race(await openSmall(), schedules, seed, seed % 2 === 0)
    expect(faults).toEqual([])
    expect(loads).toBeGreaterThan(schedules)
  },
  600_000,
)
