// A test is retried after a timeout, and never after a wrong result.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { until } from '../runtime/threads/cluster-helpers.js'

describe('with retries allowed', { retry: 2 }, () => {
  const timeOut = () => Promise.reject(new RingspunError('deadline', 'no response'))
  const wrongResults = {
    'an assertion': () => expect(1).toBe(2),
    'expect.poll': () => expect.poll(() => 1, { timeout: 5 }).toBe(2),
    'vi.waitFor': () => vi.waitFor(() => expect(1).toBe(2), 5),
    'vi.waitUntil': () => vi.waitUntil(() => false, 5),
    until: () => until('never', () => false, 5),
    'an assertion whose cleanup times out': () => {
      onTestFinished(timeOut)
      expect(1).toBe(2)
    },
  }

  test('a request that times out is retried', async ({ task }) => {
    if (!task.result?.retryCount) await timeOut()
    expect(task.result?.retryCount).toBe(1)
  })

  // A second try would pass, which `test.fails` reports as a failure.
  for (const [name, fail] of Object.entries(wrongResults)) {
    test.fails(`a wrong result in ${name} is not retried`, async ({ task }) => {
      if (!task.result?.retryCount) await fail()
    })
  }
})
