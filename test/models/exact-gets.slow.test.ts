// Searches the model of exact gets from shared memory, with all of its rules and without each one.

import { expect, it } from 'vitest'
import { some } from '../support/runs.js'
import { rules, search } from './exact-gets.js'

it('an exact get from shared memory is linearizable in every interleaving of the model', () => {
  const { violation, results } = search()
  expect(violation).toBeUndefined()
  // Gets return both the initial version and the written one, so the rules do not simply reject every get.
  expect([...results]).toEqual([1, 2])
})

it.each(some(rules, 1))('the model finds a violation without the rule that %s', (rule) => {
  expect(search(rule).violation).toBeDefined()
})
