// Tests how the home interprets JetStream's error codes.

import { JetStreamApiError } from '@nats-io/jetstream'
import { expect, test } from 'vitest'
import { isRevisionConflict } from '../../dist/adapters/jetstream-home/stream.js'

test.each([
  [10_071, 'wrong last sequence: 7', true],
  // Newer servers return this code in a cluster.
  [10_164, 'wrong last sequence', true],
  [10_077, 'maximum bytes exceeded', false],
])('error %i (%s) is a revision conflict: %s', (err_code, description, expected) => {
  const error = new JetStreamApiError({ code: 400, err_code, description })
  expect(isRevisionConflict(error)).toBe(expected)
})
