// What the answers of JetStream mean for a home.

import { JetStreamApiError } from '@nats-io/jetstream'
import { expect, test } from 'vitest'
import { isRevisionConflict } from '../../src/adapters/jetstream-home/stream.js'

test.each([
  [10_071, 'wrong last sequence: 7', true],
  // Of newer servers, in a cluster.
  [10_164, 'wrong last sequence', true],
  [10_077, 'maximum bytes exceeded', false],
])('the error %i, %s: another message has come first, %s', (err_code, description, expected) => {
  const error = new JetStreamApiError({ code: 400, err_code, description })
  expect(isRevisionConflict(error)).toBe(expected)
})
