// The replicator's clock, and its limit on the home's response time.

import { type Clock, sleep, withinOn } from '../base/retry.js'
import type { Millis } from '../base/units.js'

export interface ReplicatorClock extends Clock {
  /** The wall clock, which can jump by any amount in either direction. */
  wall(): Millis
  /** Returns a function that cancels the timer. The timer does not keep the process running. */
  after(ms: Millis, run: () => void): () => void
}

/** How long the home may take to respond. */
export const responseMsMax: Millis = 5_000

/** Rejects if the call does not complete in time. A late response is ignored. */
export function withTimeout<T>(
  clock: ReplicatorClock,
  what: string,
  call: () => Promise<T>,
  ms: Millis = responseMsMax,
): Promise<T> {
  const late = () => new Error(`the home did not respond to ${what} within ${ms} ms`)
  try {
    return withinOn(clock, call(), { ms, late }) as Promise<T>
  } catch (error) {
    return Promise.reject(error)
  }
}

/** Sleeps that all end immediately when the replicator is closed. */
export class Pauses {
  isOver = false
  private readonly closing = new AbortController()

  constructor(private readonly clock: ReplicatorClock) {}

  for(ms: Millis): Promise<void> {
    return sleep(this.clock, ms, this.closing.signal)
  }

  end(): void {
    this.isOver = true
    this.closing.abort()
  }
}
