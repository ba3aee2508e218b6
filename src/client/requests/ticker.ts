// The one periodic timer of a thread's waits, and the clock of its pauses. The timer runs only while it has
// listeners, so it never wakes an idle process.
//
// Invariant: the pause clock expects a tick exactly while the timer runs.

import { clearInterval, now, setInterval } from '../../runtime/threads/clock.js'
import { PauseClock, tickMs } from './window/pause-clock.js'

/** `hasResumed` is true just after a pause. Responses may be waiting then, so no call should fail yet. */
export type TickListener = (hasResumed: boolean) => void

export const pauses = new PauseClock()

const listeners = new Set<TickListener>()
let timer: NodeJS.Timeout | undefined
let hasResumed = false
let references = 0

function tick(): void {
  const at = now()
  // A thread that is always busy must still fail its calls.
  hasResumed = at > pauses.tickedAt + 2 * tickMs && !hasResumed
  pauses.tick(at)
  for (const listener of [...listeners]) if (listeners.has(listener)) listener(hasResumed)
}

/** Does nothing if the listener has been started already. */
export function startTicks(listener: TickListener): void {
  listeners.add(listener)
  if (timer !== undefined) return
  pauses.tick(now())
  timer = setInterval(tick, tickMs)
  if (references === 0) timer.unref()
}

export function stopTicks(listener: TickListener): void {
  if (!listeners.delete(listener) || listeners.size > 0) return
  clearInterval(timer)
  timer = undefined
  pauses.stop(now())
}

/** Makes the timer keep the thread alive until the returned function is called. */
export function referenceTicks(): () => void {
  if (++references === 1) timer?.ref()
  return dereference
}

function dereference(): void {
  if (--references === 0) timer?.unref()
}
