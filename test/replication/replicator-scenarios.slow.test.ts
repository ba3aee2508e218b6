// Hosts share a misbehaving home and crash at random times. At the end, nothing is lost, nothing is
// resurrected, and all hosts agree.

import { expect, it } from 'vitest'
import { seeds } from '../support/runs.js'
import { RandomScenario } from './random-scenario.js'

it('hosts and their home converge after any sequence of faults', async () => {
  for (const seed of seeds(1, 1_500)) {
    const violations = await new RandomScenario({ seed }).run()
    expect(violations, `seed ${seed}`).toEqual([])
  }
}, 300_000)
