// Waits for a promise until a timeout expires or a signal is aborted. The underlying work continues, and its
// result is then ignored.

import { onAbort } from '../../base/abort.js'
import type { Millis } from '../../base/units.js'
import { clearTimeout, setTimeout } from './clock.js'

interface Signalled {
  readonly signal?: AbortSignal | undefined
  /** Creates the error to throw when the signal is aborted. The default is the signal's reason. */
  readonly aborted?: (() => unknown) | undefined
}

interface Limited extends Signalled {
  readonly ms: Millis
  /** Creates the error to throw when the wait exceeds `ms`. Without it, the wait resolves to undefined. */
  readonly late?: (() => unknown) | undefined
}

export function within<R>(
  work: PromiseLike<R>,
  bounds: Limited & { readonly late: () => unknown },
): Promise<R>
export function within<R>(work: PromiseLike<R>, bounds: Limited): Promise<R | undefined>
export function within<R>(work: PromiseLike<R>, bounds: Signalled): Promise<R>
export function within<R>(
  work: PromiseLike<R>,
  { signal, aborted, ms, late }: Signalled & Partial<Limited>,
): Promise<R | undefined> {
  return new Promise((resolve, reject) => {
    const end = (settle: () => void) => {
      clearTimeout(timer)
      unsubscribe()
      settle()
    }
    const abort = () => end(() => reject(aborted === undefined ? signal?.reason : aborted()))
    const expire = () => end(() => (late === undefined ? resolve(undefined) : reject(late())))
    const timer = ms === undefined ? undefined : setTimeout(expire, ms)
    const unsubscribe = onAbort(signal, abort)
    work.then(
      (result) => end(() => resolve(result)),
      (error: unknown) => end(() => reject(error)),
    )
    if (signal?.aborted) abort()
  })
}
