// Tests the checks of the random scenarios. Each planted bug must be detected by one of its expected checks.

import { expect, it } from 'vitest'
import { plant, plantedBugs } from './planted.js'
import { RandomScenario } from './random-scenario.js'

const seedsMax = 300

it.each(plantedBugs.map((bug) => [bug.name, bug] as const))('%s', async (_name, bug) => {
  const remove = plant(bug)
  const seen = new Set<string>()
  try {
    for (let tried = 0; tried < seedsMax; tried++) {
      const seed = (((bug.near ?? 1) - 1 + tried) % seedsMax) + 1
      for (const { check } of await new RandomScenario({ seed, only: bug.only }).run()) seen.add(check)
      if (!bug.found.some((check) => seen.has(check))) continue
      if (tried > 3) process.stdout.write(`found by seed ${seed}, after ${tried + 1} seeds: ${bug.name}\n`)
      return
    }
  } finally {
    remove()
  }
  expect([...seen], `one of ${bug.found.join(', ')} within ${seedsMax} seeds`).toEqual(bug.found)
})
