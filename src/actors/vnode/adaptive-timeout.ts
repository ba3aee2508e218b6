// An adaptive timeout for responses that have to be read from disk, such as pages and listings. With a fixed
// timeout, a slow machine would discard every page just before it arrived. The timeout therefore follows the
// latency of the responses, including those that arrive after their request was abandoned.
//
// A timeout alone does not increase it: if the message was lost, waiting longer would only delay the retry.

import type { Millis, RequestId } from '../../base/units.js'

/** The timeout for a response that needs no disk access, and the minimum timeout for any other. */
export const responseMs: Millis = 10_000
const timeoutMsMax: Millis = 320_000
const abandonedMax = 64

export interface AdaptiveTimeout {
  timeoutMs: Millis
  /** The send times of the most recent requests that timed out. */
  abandoned: Map<RequestId, Millis> | undefined
}

export function newAdaptiveTimeout(): AdaptiveTimeout {
  return { timeoutMs: responseMs, abandoned: undefined }
}

export function noteLatency(timeout: AdaptiveTimeout, latencyMs: Millis): void {
  timeout.timeoutMs = Math.min(timeoutMsMax, Math.max(responseMs, 3 * latencyMs))
}

export function noteTimeout(timeout: AdaptiveTimeout, request: RequestId, askedAt: Millis): void {
  if (request === 0) return
  timeout.abandoned ??= new Map()
  const { abandoned } = timeout
  abandoned.set(request, askedAt)
  const [oldest = 0] = abandoned.keys()
  if (abandoned.size > abandonedMax) abandoned.delete(oldest)
}

/** Records the latency of a response that matches no pending request. */
export function noteLateResponse(timeout: AdaptiveTimeout, request: RequestId, now: Millis): void {
  const askedAt = timeout.abandoned?.get(request)
  if (askedAt === undefined) return
  timeout.abandoned?.delete(request)
  noteLatency(timeout, now - askedAt)
}
