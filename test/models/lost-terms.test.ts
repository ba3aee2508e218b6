// Searches the model of a write whose decider is replaced, with all of its rules and without each one.

import { expect, it } from 'vitest'
import { rules, search } from './lost-terms.js'

it("the outcome of a former decider's write is final in every interleaving of the model", () => {
  const { violation, outcomes } = search()
  expect(violation).toBeUndefined()
  expect([...outcomes].sort()).toEqual(['hidden', 'lost', 'never started', 'won'])
})

it.each(rules)('the model finds a violation without the rule that %s', (rule) => {
  expect(search(rule).violation).toBeDefined()
})
