// How long a vnode waits for an answer that has to be read from a disk, such as a page or a listing. With a
// fixed timeout, a slow machine would discard every page just before it arrives. So the timeout follows the
// latency of the answers, including those that arrive after their request was given up.
//
// A timeout alone does not lengthen it: if the message was lost, a longer wait would only delay the retry.

import type { Millis, RequestId } from '../../base/units.js'

/** The timeout of an answer that needs no disk, and the shortest timeout of any other. */
export const answerMs: Millis = 10_000
const timeoutMsMax: Millis = 320_000
const abandonedMax = 64

export interface Patience {
  timeoutMs: Millis
  /** When each of the last requests that timed out was sent. */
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

/** Call it for an answer that no open request waits for. */
export function noteLateAnswer(patience: Patience, request: RequestId, now: Millis): void {
  const askedAt = patience.abandoned?.get(request)
  if (askedAt === undefined) return
  patience.abandoned?.delete(request)
  noteLatency(patience, now - askedAt)
}
