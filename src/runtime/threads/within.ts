// Waits for a promise until a timeout expires on this thread's clock, or a signal is aborted.

import { type Limited, type Signalled, withinOn } from '../../base/retry.js'
import { threadClock } from './clock.js'

export function within<R>(
  work: PromiseLike<R>,
  bounds: Limited & { readonly late: () => unknown },
): Promise<R>
export function within<R>(work: PromiseLike<R>, bounds: Limited): Promise<R | undefined>
export function within<R>(work: PromiseLike<R>, bounds: Signalled): Promise<R>
export function within<R>(work: PromiseLike<R>, bounds: Signalled): Promise<R | undefined> {
  return withinOn(threadClock, work, bounds)
}
