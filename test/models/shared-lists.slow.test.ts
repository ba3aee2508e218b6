// Searches the model of a range's read from shared memory, with all of its rules and without each one.

import { expect, it } from 'vitest'
import { rules, search } from './shared-lists.js'

it('a page from shared memory is intact and current in every interleaving with changes and a restart', () => {
  const found = search()
  expect(found.violation).toBeUndefined()
  // Reads return each position, so the rules do not reject every read.
  expect(found.results).toEqual(new Set([1, 2, 3]))
})

it.each(rules)('the model finds a violation without the rule that %s', (rule) => {
  expect(search(rule).violation).toBeDefined()
})
