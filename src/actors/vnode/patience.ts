// An adaptive timeout for responses that have to be read from disk, such as pages and listings. With a fixed
// timeout, a slow machine would discard every page just before it arrived. The timeout therefore follows the
// latency of the responses, including those that arrive after their request was abandoned.
//
// A timeout alone does not increase it: if the message was lost, waiting longer would only delay the retry.

import type { Millis, RequestId } from '../../base/units.js'

/** The timeout for a response that needs no disk access, and the minimum timeout for any other. */
export const answerMs: Millis = 10_000
const timeoutMsMax: Millis = 320_000
const abandonedMax = 64

export interface Patience {
  timeoutMs: Millis
  /** The send times of the most recent requests that timed out. */
  abandoned: Map<RequestId, Millis> | undefined
}

export function newPatience(): Patience {
  return { timeoutMs: answerMs, abandoned: undefined }
}

export function noteLatency(patience: Patience, latencyMs: Millis): void {
  patience.timeoutMs = Math.min(timeoutMsMax, Math.max(answerMs, 3 * latencyMs))
}

export function noteTimeout(patience: Patience, request: RequestId, askedAt: Millis): void {
  if (request === 0) return
  patience.abandoned ??= new Map()
  const { abandoned } = patience
  abandoned.set(request, askedAt)
  const [oldest = 0] = abandoned.keys()
  if (abandoned.size > abandonedMax) abandoned.delete(oldest)
}

/** Records the latency of a response that matches no pending request. */
export function noteLateAnswer(patience: Patience, request: RequestId, now: Millis): void {
  const askedAt = patience.abandoned?.get(request)
  if (askedAt === undefined) return
  patience.abandoned?.delete(request)
  noteLatency(patience, now - askedAt)
}
