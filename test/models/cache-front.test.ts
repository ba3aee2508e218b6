// Runs the model of the cache front (cache-front.ts).

import { expect, test } from 'vitest'
import { freshSeeds } from '../support/rotation.js'
import { seeds } from '../support/runs.js'
import { FrontModel } from './cache-front.js'
import { mixtures } from './cache-front-plants.js'

test.each(Object.entries({ ...mixtures, everything: {} }))(
  'no read is stale, wrong or lost in the mixture "%s"',
  { timeout: 600_000 },
  (_name, rates) => {
    let hits = 0
    for (const seed of [...seeds(1, 300), ...freshSeeds(10)]) {
      const model = new FrontModel(seed, rates).run()
      expect(model.fault, `seed ${seed}`).toBeUndefined()
      hits += model.hits
    }
    expect(hits).toBeGreaterThan(30)
  },
)
