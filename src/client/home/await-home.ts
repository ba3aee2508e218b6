// Waits for the home to respond, with a timeout, and resumes the call afterwards.

import type { Millis } from '../../base/units.js'
import { within } from '../../runtime/threads/within.js'
import type { ClusterCore } from '../cluster/core.js'

interface HomeFailures {
  /** Creates the error for a failed wait. `why` is a clause to include in the message. */
  readonly failed: (why: string, cause?: unknown) => Error
  readonly aborted: () => Error
}

/** Resolves when all promises returned by `work` have resolved. */
export async function waitForHome(
  work: () => readonly Promise<unknown>[],
  msMax: Millis,
  signal: AbortSignal | undefined,
  { failed, aborted }: HomeFailures,
): Promise<void> {
  if (signal?.aborted) throw aborted()
  const done = Promise.all(work()).catch((error: unknown) => {
    throw failed(error instanceof Error ? error.message : String(error), error)
  })
  await within(done, { ms: msMax, late: () => failed(`no response within ${msMax} ms`), signal, aborted })
}

/** Runs the step of a call that follows its wait for the home, even if a graceful shutdown has begun. */
export function resumeCall<R>({ current: { requests, pausedReads } }: ClusterCore, step: () => R): R {
  if (!requests.refuses(undefined)) return step()
  return requests.continueCall(() => {
    const result = step()
    // A `getMany` must not stay paused while the cluster closes.
    pausedReads.finish()
    return result
  })
}
