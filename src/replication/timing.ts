// The replicator's clock, timeouts and backoff.

import type { Millis } from '../base/units.js'

export interface ReplicatorClock {
  /** The monotonic clock. */
  now(): Millis
  /** The wall clock, which can jump by any amount in either direction. */
  wall(): Millis
  /** The timer does not keep the process running. */
  after(ms: Millis, run: () => void): { cancel(): void }
}

/**
 * Returns a delay that doubles with each failure, up to `msMax`. It has jitter, so that hosts that fail
 * together do not retry together.
 */
export function backOff(failures: number, msMin: Millis, msMax: Millis, random: () => number): Millis {
  return Math.min(msMax, msMin * 2 ** Math.min(failures, 30)) * (0.5 + random() / 2)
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
  return new Promise((resolve, reject) => {
    const timer = clock.after(ms, () =>
      reject(new Error(`the home did not respond to ${what} within ${ms} ms`)),
    )
    call().then(
      (value) => {
        timer.cancel()
        resolve(value)
      },
      (error: unknown) => {
        timer.cancel()
        reject(error)
      },
    )
  })
}

/** Sleeps that all end immediately when the replicator is closed. */
export class Pauses {
  isOver = false
  private readonly open = new Set<() => void>()

  constructor(private readonly clock: ReplicatorClock) {}

  for(ms: Millis): Promise<void> {
    if (this.isOver) return Promise.resolve()
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel()
        this.open.delete(end)
        resolve()
      }
      const timer = this.clock.after(ms, end)
      this.open.add(end)
    })
  }

  end(): void {
    this.isOver = true
    for (const end of this.open) end()
  }
}
