// Searches the model of exact gets from shared memory, with all of its rules and without each one.

import { expect, it } from 'vitest'
import { some } from '../support/runs.js'
import { initial, leftover, rules, scenarioOf, search } from './exact-gets.js'

const written = initial + 1

it.each([
  ['crash', [initial, written]],
  ['overwrite', [initial, written]],
  ['restart', [leftover]],
] as const)(
  'an exact get from shared memory is linearizable in every interleaving of a %s',
  (scenario, older) => {
    const found = search(scenario)
    expect(found.violation).toBeUndefined()
    // Gets return the written version and versions of earlier terms, so the rules do not reject every get.
    expect(found.results).toContain(written)
    expect(found.older).toEqual(new Set(older))
  },
)

it.each(some(rules, 1))('the model finds a violation without the rule that %s', (rule) => {
  expect(search(scenarioOf[rule], rule).violation).toBeDefined()
})
