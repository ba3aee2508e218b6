// The retry policy of every client-side operation: exponential backoff after temporary errors, until a
// deadline or an abort. The clock is injected, so that the simulator runs the same code in virtual time.
//
// Invariant: a write is never reported as refused if one of its attempts may have taken effect.

import { onAbort } from './abort.js'
import { isTemporary, RingspunError } from './errors.js'
import type { Millis } from './units.js'

export interface Clock {
  /** The monotonic time, to which deadlines refer. */
  now(): Millis
  /** Starts a timer. If the result is a function, it cancels the timer. */
  after(ms: Millis, run: () => void): unknown
}

export interface RetryPolicy {
  /** No pause extends beyond this time. The first attempt is always made. */
  readonly deadline: Millis
  /** Ends the retries. The step itself must pass the signal on to its requests. */
  readonly signal?: AbortSignal | undefined
  /** The first pause, which doubles after each failure up to `pauseMsMax`. */
  readonly pauseMsMin?: Millis
  readonly pauseMsMax?: Millis
  /** Reports an earlier indeterminate error in place of a final refusal. */
  readonly isWrite?: boolean
  /** Replaces `isTemporary`, for steps that also lose races or that fail with errors of other libraries. */
  readonly isRetryable?: (error: unknown) => boolean
}

/**
 * Repeats an idempotent step after temporary failures. At the deadline, it throws the last failure. The
 * step's argument is true once an earlier attempt has failed with an indeterminate error.
 */
export async function retry<R>(
  clock: Clock,
  policy: RetryPolicy,
  step: (mayHaveApplied: boolean) => Promise<R>,
): Promise<R> {
  const { deadline, signal, pauseMsMin = 2, pauseMsMax = 200, isWrite, isRetryable = isTemporary } = policy
  let indeterminate: RingspunError | undefined
  for (let pauseMs = pauseMsMin; ; pauseMs = Math.min(2 * pauseMs, pauseMsMax)) {
    try {
      return await step(indeterminate !== undefined)
    } catch (error) {
      const isOwn = error instanceof RingspunError
      if (isOwn && error.outcome === 'indeterminate') indeterminate = error
      const isInDoubt = isWrite === true && indeterminate !== undefined
      if (!isRetryable(error) || clock.now() + pauseMs >= deadline)
        throw isOwn && isInDoubt ? indeterminate : error
      await sleep(clock, pauseMs, signal)
      if (signal?.aborted) {
        const code = isInDoubt ? 'aborted-in-flight' : 'aborted'
        throw new RingspunError(code, 'the call was aborted before it could be retried', {}, error)
      }
    }
  }
}

/** Resolves after `ms`, or as soon as the signal is aborted. It never rejects. */
export function sleep(clock: Clock, ms: Millis, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve()
    const unsubscribe = onAbort(signal, () => {
      if (typeof cancel === 'function') cancel()
      wake()
    })
    const wake = () => {
      unsubscribe()
      resolve()
    }
    const cancel = clock.after(ms, wake)
  })
}

/** Returns the time until the deadline as a valid `timeout`: an integer of at least 1. */
export function timeLeft(clock: Clock, deadline: Millis): Millis {
  return Math.max(1, Math.ceil(deadline - clock.now()))
}
