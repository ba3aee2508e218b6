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
  for (let failures = 0; ; failures++) {
    try {
      return await step(indeterminate !== undefined)
    } catch (error) {
      const pauseMs = backOff(failures, pauseMsMin, pauseMsMax)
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

/**
 * Returns a pause that doubles with each failure, up to `msMax`. `random` adds jitter, so that hosts that
 * fail together do not retry together.
 */
export function backOff(failures: number, msMin: Millis, msMax: Millis, random?: () => number): Millis {
  return Math.min(msMax, msMin * 2 ** Math.min(failures, 30)) * (random ? 0.5 + random() / 2 : 1)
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

export interface Signalled {
  readonly signal?: AbortSignal | undefined
  /** Creates the error to throw when the signal is aborted. The default is the signal's reason. */
  readonly aborted?: (() => unknown) | undefined
}

export interface Limited extends Signalled {
  readonly ms: Millis
  /** Creates the error to throw when the wait exceeds `ms`. Without it, the wait resolves to undefined. */
  readonly late?: (() => unknown) | undefined
}

/** Waits for a promise until a timeout or an abort. The work continues, and its result is then ignored. */
export function withinOn<R>(
  clock: Clock,
  work: PromiseLike<R>,
  { signal, aborted, ms, late }: Signalled & Partial<Limited>,
): Promise<R | undefined> {
  return new Promise((resolve, reject) => {
    const end = (settle: () => void) => {
      if (typeof cancel === 'function') cancel()
      unsubscribe()
      settle()
    }
    const abort = () => end(() => reject(aborted === undefined ? signal?.reason : aborted()))
    const expire = () => end(() => (late === undefined ? resolve(undefined) : reject(late())))
    const cancel = ms === undefined ? undefined : clock.after(ms, expire)
    const unsubscribe = onAbort(signal, abort)
    work.then(
      (result) => end(() => resolve(result)),
      (error: unknown) => end(() => reject(error)),
    )
    if (signal?.aborted) abort()
  })
}
