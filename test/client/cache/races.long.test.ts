// Schedules of loads and invalidations on four threads, half of them with values that are refreshed all the time. RINGSPUN_RUNS=3 makes
// twenty thousand of them.

import { expect, test } from 'vitest'
import { runs, seeds } from '../../support/runs.js'
import { openSmall } from '../helpers.js'
import { race } from './races.js'

const schedules = runs(400)

test.each(seeds(1, 6))(
  'no call gets a value that was invalidated before it (seed %i)',
  async (seed) => {
    const { faults, loads } = await race(await openSmall(), schedules, seed, seed % 2 === 0)
    expect(faults).toEqual([])
    expect(loads).toBeGreaterThan(schedules)
  },
  600_000,
)
