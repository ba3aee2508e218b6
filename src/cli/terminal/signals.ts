// The signal handler of every command that has to clean up before it exits. The first SIGINT, SIGTERM or
// SIGHUP asks the command to stop, and a second signal exits immediately.
//
// Invariant: one Ctrl+C counts once. A terminal signals the whole process group, and npm forwards its own
// copy to the command, so the same signal can arrive twice.

import type { Millis } from '../../base/units.js'

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
const repeatMs: Millis = 1_000

/**
 * Calls `stop` on the first signal, and `exit` on a later one. Returns a function that removes the handler.
 * After a signal, the handler stays, because the repeat could otherwise kill the command while it prints.
 */
export function onStopSignal(
  stop: (signal: NodeJS.Signals) => void,
  exit: () => void = () => process.exit(130),
): () => void {
  let isStopping = false
  let ignored: NodeJS.Signals | undefined
  const stopIgnoring = () => {
    ignored = undefined
  }
  const handle = (signal: NodeJS.Signals) => {
    if (signal === ignored) return
    if (isStopping) return exit()
    isStopping = true
    ignored = signal
    // If the event loop was blocked, the repeat is delivered after the timers, but before the immediates.
    setTimeout(() => setImmediate(stopIgnoring), repeatMs).unref()
    stop(signal)
  }
  for (const signal of signals) process.on(signal, handle)
  return () => {
    if (!isStopping) for (const signal of signals) process.off(signal, handle)
  }
}
