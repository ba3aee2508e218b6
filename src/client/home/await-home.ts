// Waits for the home to respond, with a timeout.

import type { Millis } from '../../base/units.js'
import { within } from '../../runtime/threads/within.js'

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
