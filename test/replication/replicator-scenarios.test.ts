// Hosts share a home that does bad things, and die at any moment. In the end nothing is lost, nothing is back, and all are equal.

import { expect, it } from 'vitest'
import { seeds } from '../support/runs.js'
import { Story } from './story.js'

it('hosts and their home converge, whatever has happened', async () => {
  for (const seed of seeds(1, 1_500)) {
    const violations = await new Story({ seed }).run()
    expect(violations, `seed ${seed}`).toEqual([])
  }
}, 300_000)
