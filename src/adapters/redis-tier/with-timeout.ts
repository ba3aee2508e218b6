// Limits how long the tier waits for Redis, and converts failures to `RingspunError`.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { within } from '../../runtime/threads/within.js'

export const tierTimeoutMsDefault: Millis = 1_000

/**
 * Runs `work` with a timeout. Rejects with `tier-failed` if it fails or times out, calling `onLate` first in
 * the latter case. Rejects with the reason of `signal` if that is aborted.
 */
export async function withTimeout<R>(
  timeout: Millis,
  work: () => Promise<R> | undefined,
  signal?: AbortSignal,
  onLate?: () => void,
): Promise<R> {
  signal?.throwIfAborted()
  const response = Promise.resolve()
    .then(work)
    .catch((error: unknown) => {
      throw typed(error)
    })
  const late = () => {
    onLate?.()
    return new RingspunError('tier-failed', `Redis did not respond within ${timeout} ms`, { timeout })
  }
  return (await within(response, { ms: timeout, late, signal })) as R
}

function typed(error: unknown): RingspunError {
  if (error instanceof RingspunError) return error
  const { message = String(error) } = (error ?? {}) as Partial<Error>
  return new RingspunError('tier-failed', `Redis: ${message}`, {}, error)
}
