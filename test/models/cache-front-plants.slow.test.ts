// Checks that the model of the cache front finds a planted bug in each rule.

import { expect, test } from 'vitest'
import { FrontModel } from './cache-front.js'
import { plants } from './cache-front-plants.js'

test.each(Object.entries(plants))(
  'the model finds this bug: %s',
  { timeout: 120_000 },
  (_name, [rates, plant]) => {
    plant()
    let fault: string | undefined
    for (let seed = 1; seed <= 1_000 && fault === undefined; seed++)
      fault = new FrontModel(seed, rates).run().fault
    expect(fault).toMatch(/^a (hit|set) /)
  },
)
