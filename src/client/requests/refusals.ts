// The errors with which a thread refuses a request that it has not sent.
//
// Invariant: shedding a request costs less than sending it would, or an overload would feed on itself.

import { type ErrorCode, type ErrorDetails, RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { blamingPause } from './failure.js'
import { pace } from './pace.js'
import type { Deadline } from './window/deadline.js'

export function abortOf(signal: AbortSignal | undefined): RingspunError | undefined {
  if (!signal?.aborted) return undefined
  return new RingspunError('aborted', 'the signal was aborted before the request was sent')
}

/** The error for a request that could not be sent in time (window/send-window.ts). */
export function shedError(
  deadline: Deadline,
  create: (code: ErrorCode, details: ErrorDetails, reason: string) => RingspunError,
): RingspunError {
  const reason = 'earlier requests take too long for this one to finish within its timeout'
  return withoutStack(() => blamingPause(create('overloaded', { shed: true }, reason), deadline))
}

/**
 * Whether a thread with `count` open calls accepts one more, whose key has `queued` of them. A key gets seven
 * eighths of the places that the other keys leave, so even several overloaded keys leave room for the rest.
 */
export function hasRoom(count: number, queued: number): boolean {
  return Math.min(queued, count) < 7 * (limits.requestsInFlightMax - count)
}

/** The error for a call for which `hasRoom` is false. */
export function tooManyRequests(count: number, what = 'requests'): RingspunError {
  const rest = hasRoom(count, 0) ? 'and keeps the remaining places for other keys' : 'which is the limit'
  const advice = what === 'requests' ? ', or use putMany and getMany, which send a part at a time' : ''
  const reason = `this thread has ${count} open ${what}, ${rest}: await some of them${advice}`
  const details = { limit: limits.requestsInFlightMax, shed: true }
  return withoutStack(() => new RingspunError('overloaded', reason, details))
}

/** Whether this thread refused the request because of its own backlog, which a retry would only lengthen. */
export function isShed(error: unknown): boolean {
  return error instanceof RingspunError && error.details['shed'] === true
}

/** Capturing a stack trace takes longer than a put. `Reflect.set` tolerates a frozen `Error`. */
export function withoutStack(create: () => RingspunError): RingspunError {
  const { stackTraceLimit } = Error
  Reflect.set(Error, 'stackTraceLimit', 0)
  try {
    return create()
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  }
}

/** Rejects only after yielding to the event loop, which a caller's retry loop would otherwise block. */
export function refusedLater(reason: RingspunError): Promise<never> {
  return pace.nextTurn().then(() => Promise.reject(reason))
}
