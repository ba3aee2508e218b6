// A watch event waits until the reads of a transition overlap the replicas that have the write.

import { expect, test } from 'vitest'
import { overlappedQuorum } from '../../../dist/core/quorum/transition.js'

test.each([
  ['no change', 2, 3, undefined, 2],
  ['a finished change to n = 1', 1, 1, { n: 1, r: 1, isJoint: false }, 1],
  ['a transition from n = 3 to n = 1', 1, 1, { n: 3, r: 2, isJoint: true }, 2],
  ['a transition from n = 1 to n = 3', 2, 3, { n: 3, r: 3, isJoint: true }, 2],
])('the replicas that an event waits for, with %s', (_, r, copies, current, needed) => {
  expect(copies - overlappedQuorum(r, copies, current) + 1).toBe(needed)
})
