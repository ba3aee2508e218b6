// Subscribes to an AbortSignal that belongs to the application. Applications share one signal between
// thousands of calls, for example for shutdown, and Node.js warns of a leak from the eleventh listener on.
//
// Invariant: a signal has one listener of this module while it has subscribers, and none afterwards.

interface Subscribers {
  readonly callbacks: Set<() => void>
  readonly listener: () => void
}

const bySignal = new WeakMap<AbortSignal, Subscribers>()
const nothing = () => {}

/**
 * Calls `callback` when the signal is aborted, and returns a function that unsubscribes. As with
 * `addEventListener`, a signal that is already aborted calls nothing, and a function is subscribed only once.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return nothing
  const { callbacks, listener } = bySignal.get(signal) ?? listenTo(signal)
  callbacks.add(callback)
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return
    signal.removeEventListener('abort', listener)
    bySignal.delete(signal)
  }
}

function listenTo(signal: AbortSignal): Subscribers {
  const callbacks = new Set<() => void>()
  const listener = () => {
    for (const callback of callbacks) callback()
  }
  signal.addEventListener('abort', listener, { once: true })
  const subscribers = { callbacks, listener }
  bySignal.set(signal, subscribers)
  return subscribers
}
