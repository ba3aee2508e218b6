// A test is retried after a timeout, and never after a wrong result.

import { describe, expect, test, vi } from 'vitest'
import { RingspunError } from '../../src/base/errors.js'
import { until } from '../runtime/threads/cluster-helpers.js'

describe('with retries allowed', { retry: 2 }, () => {
  const timeouts = {
    'expect.poll': () => expect.poll(() => 1, { timeout: 5 }).toBe(2),
    'vi.waitFor': () => vi.waitFor(() => expect(1).toBe(2), 5),
    until: () => until('never', () => false, 5),
    'a request': () => Promise.reject(new RingspunError('deadline', 'no response')),
  }
  const tries = new Map<string, number>()
  const isFirstTry = (name: string) => tries.set(name, (tries.get(name) ?? 0) + 1).get(name) === 1

  test.for(Object.entries(timeouts))('a timeout of %s is retried', async ([name, timeOut], { task }) => {
    if (isFirstTry(name)) await timeOut()
    expect(task.result?.retryCount).toBe(1)
  })

  test.fails('a failed assertion is not retried', () => {
    expect(isFirstTry('assertion')).toBe(false)
  })
})
