// The retry policy, on a clock that advances only when it is asked to wait.

import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { type ErrorCode, RingspunError } from '../../dist/base/errors.js'
import { type RetryPolicy, retry, sleep, timeLeft } from '../../dist/base/retry.js'

/** Runs a step that fails with these codes in turn, and then succeeds. */
async function run(policy: RetryPolicy, ...codes: ErrorCode[]) {
  const pauses: number[] = []
  const doubts: boolean[] = []
  const clock = {
    now: () => pauses.reduce((sum, ms) => sum + ms, 0),
    after(ms: number, wake: () => void) {
      pauses.push(ms)
      queueMicrotask(wake)
    },
  }
  const result = await retry(clock, policy, async (mayHaveApplied) => {
    const code = codes[doubts.push(mayHaveApplied) - 1]
    if (code !== undefined) throw new RingspunError(code, code)
    return 'done'
  }).catch((error: RingspunError) => error.code)
  return { result, pauses, doubts }
}

test('retry backs off after temporary errors, and tells the step when an attempt may have applied', async () => {
  expect(await run({ deadline: 100, pauseMsMax: 5 }, 'recovering', 'deadline', 'overloaded')).toEqual({
    result: 'done',
    pauses: [2, 4, 5],
    doubts: [false, false, true, true],
  })
})

test('retry throws a permanent error at once, and the last temporary error at the deadline', async () => {
  expect(await run({ deadline: 100 }, 'closed')).toMatchObject({ result: 'closed', pauses: [] })
  expect(await run({ deadline: 5 }, 'deadline', 'expired')).toMatchObject({ result: 'expired', pauses: [2] })
})

test('retry never reports a write as refused after an indeterminate attempt', async () => {
  const write = { deadline: 5, isWrite: true }
  const signal = AbortSignal.abort()
  expect((await run(write, 'quorum-lost', 'unavailable')).result).toBe('quorum-lost')
  expect((await run(write, 'quorum-lost', 'closed')).result).toBe('quorum-lost')
  expect((await run({ ...write, signal }, 'quorum-lost')).result).toBe('aborted-in-flight')
  expect((await run({ ...write, signal }, 'unavailable')).result).toBe('aborted')
})

test('an abort ends a sleep, and leaves neither its timer nor its listener behind', async () => {
  let cancelled = 0
  const stop = new AbortController()
  const sleeping = sleep({ now: () => 0, after: () => () => cancelled++ }, 1_000, stop.signal)
  stop.abort()
  await sleeping
  expect([cancelled, getEventListeners(stop.signal, 'abort')]).toEqual([1, []])
})

test('timeLeft is a valid timeout before and after the deadline', () => {
  const clock = { now: () => 10.5, after: () => {} }
  expect([timeLeft(clock, 20), timeLeft(clock, 5)]).toEqual([10, 1])
})
