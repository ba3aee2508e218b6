// The messages of failed requests, as a call that consists of several requests quotes them.

import { expect, test } from 'vitest'
import { afterEffect, withoutOutcome } from '../../../dist/base/errors.js'
import { keyFailure } from '../../../dist/client/requests/failure.js'

test.each([
  ['expired', {}],
  ['deadline', {}],
  ['quorum-lost', { needed: 2, got: 1 }],
])('a quoted failure with the code %s does not state its own outcome', (code, details) => {
  const { message } = keyFailure('put', 'b\0k', code, details)
  expect(message).toMatch(/(no effect|may have happened)\)$/)
  expect(withoutOutcome(message)).toMatch(/^put "k" in b: /)
  expect(withoutOutcome(message)).not.toMatch(/no effect|may have happened|\(\)/)
})

test('a refusal after an effect does not claim to have had none, whatever other notes it has', () => {
  const refusal = keyFailure('put', 'b\0k', 'expired', {}, 'too late')
  refusal.message = refusal.message.replace('(no effect)', '(node 2, no effect)')
  expect(afterEffect(refusal).message).toBe('put "k" in b: too late (node 2)')
})

test("a failure names the user's key, but not the binary key of a commit record", () => {
  expect(keyFailure('put', '@commits\0\x01\x02', 'expired').message).toMatch(/^put a record in @commits: /)
})
