// A few whole runs of the simulator, with random faults and every check. simulate.slow.test.ts runs the first
// seeds, and `ringspun sim` any others.

import { expect, it } from 'vitest'
import { planOf } from '../../../dist/lab/sim/plan.js'
import { runPlan } from '../../../dist/lab/sim/run.js'

const pinned = [
  // A write replaces a row that was corrupt in one read, which must not spoil the statistics.
  757_972_008,
  // A key expires on disk and is deleted, and then the clock moves back to before its expiry.
  9_200_349,
  // The pages of a range and its count come from different replicas, after a write with w = 1.
  8_940_678,
  // An addition with an id is retried after another addition.
  9_250_042,
]

it.each([9, 10, 11, ...pinned])(
  'a simulated cluster keeps its guarantees under the faults of seed %i',
  (seed) => {
    const { violations, faults } = runPlan(planOf(seed))
    expect(violations).toEqual([])
    expect(faults.size).toBeGreaterThan(0)
  },
)

it('uses the default kind of bucket in at least a third of its seeds', () => {
  const plans = Array.from({ length: 24 }, (_, at) => planOf(at + 1))
  expect(plans.filter(({ exact }) => exact !== undefined).length).toBeGreaterThanOrEqual(8)
})
